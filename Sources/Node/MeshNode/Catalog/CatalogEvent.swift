package import Primitives
package import Wire

/// An action that follows from a decision about a node's models, such as downloading a piece or
/// loading layers. They are applied in the order in which `ModelCatalog` returns them.
package enum CatalogEvent: Hashable, Sendable {
    /// The events that `Hosting` handles.
    package enum Layers: Hashable, Sendable {
        /// The node now serves a model, so layer placement should choose layers of it to hold.
        case serve(ModelManifest)
        /// Says for each layer of a model whether its piece is on disk.
        case onDisk(model: Digest, [Bool])
        /// The pieces of the layers that the node chose to hold could not be downloaded or stored.
        case unavailable(model: Digest)
        /// The layers that were chosen are on disk.
        case load(model: Digest, LayerRange)
        /// `layerMicroseconds` is the time per layer and token, or nil if loading failed.
        case loadFinished(model: Digest, LayerRange, layerMicroseconds: Int?)
        case unload(model: Digest)
    }

    case layers(Layers)
    /// The layers, pieces or request load that this node gossips for its models may have changed.
    case changed
    case log(NodeLogEntry)

    // MARK: piece transfer

    /// Let peers download a model's manifest from this node.
    case offerManifest(SignedManifest)
    /// Let peers download a model piece from this node.
    case offerPiece(PieceEntry)
    case withdrawPiece(PieceEntry)
    /// Download a model piece from peers, skipping the chunks that are already on disk.
    case fetchPiece(model: Digest, index: Int, PieceEntry, PieceStatus)
    case cancelFetch(PieceEntry)
    /// Cancel any downloads of the given model pieces. If there were some, check again which chunks
    /// are on disk.
    case abandonFetches([PieceEntry], SignedManifest)

    // MARK: driver

    /// Check which chunks of a model's pieces are on disk, so that they are not downloaded again.
    case rescan(SignedManifest)
    case removePiece(PieceEntry)
    /// A piece that the driver requested is on disk.
    case pieceReady(model: Digest, index: Int)
    /// A piece that the driver requested could not be downloaded or stored.
    case pieceFailed(model: Digest, index: Int)
}
