package import Primitives
package import Wire

/// A consequence of a `ModelCatalog` decision. `Node` applies events in the order returned.
package enum CatalogEvent: Hashable, Sendable {
    /// The holdings or demand that this node gossips may have changed.
    case changed
    case log(NodeLogEntry)

    // MARK: piece transfer

    /// Peers may download this manifest.
    case offerManifest(SignedManifest)
    /// Peers may download this piece.
    case offerPiece(PieceEntry)
    case withdrawPiece(PieceEntry)
    /// Download a piece, skipping the chunks that its status lists as present.
    case fetchPiece(model: Digest, index: Int, PieceEntry, PieceStatus)
    case cancelFetch(PieceEntry)
    /// Cancel any downloads of these pieces, and rescan the disk if there were some.
    case abandonFetches([PieceEntry], SignedManifest)

    // MARK: placement

    /// The model is now served, so placement should choose layers of it.
    case serve(ModelManifest)
    /// For each layer, whether its piece is on disk.
    case layersOnDisk(model: Digest, [Bool])
    /// The pieces of the chosen layers could not be downloaded or stored.
    case layersUnavailable(model: Digest)
    /// A load has ended. `layerMicroseconds` is nil if it failed.
    case loadFinished(model: Digest, LayerRange, layerMicroseconds: Int?)

    // MARK: driver

    /// Check which chunks are on disk, so that they are not downloaded again.
    case rescan(SignedManifest)
    case removePiece(PieceEntry)
    case load(model: Digest, LayerRange)
    case unload(model: Digest)
    /// A piece that the driver requested is on disk.
    case pieceReady(model: Digest, index: Int)
    /// A piece that the driver requested could not be downloaded or stored.
    case pieceFailed(model: Digest, index: Int)
}
