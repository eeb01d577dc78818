public import Identity
public import Pieces
public import Pipelines
public import Primitives
public import Trust
public import Wire

/// A command from a sans-I/O node to its driver, such as reading from disk or running layers. The
/// runtime and the simulator each perform these commands in their own way.
public enum NodeEffect: Sendable {
    // Disk.

    /// Store a manifest, then call `Node.manifestStored`.
    case storeManifest(SignedManifest)
    case readChunk(ReadToken, PieceEntry, index: Int)
    case readChunkList(ReadToken, PieceEntry)
    case storeChunkList(PieceEntry, [Digest])
    /// Store a chunk that was verified against its piece's chunk list.
    case storeChunk(PieceEntry, index: Int, bytes: [UInt8])
    /// All chunks of a piece have been delivered. Finalize it, then call `Node.pieceStored`.
    case completePiece(model: Digest, pieceIndex: Int, PieceEntry)
    /// Evict a piece that is unused here and that peers hold.
    case removePiece(PieceEntry)
    /// Persist the peers' reputation for later runs.
    case keepReputation(Reputation)
    /// Persist proof that a node signed a wrong result.
    case keepEvidence(Evidence)
    case keepRevocations(Revocations)

    // Layers.

    /// Load layers, replacing any loaded layers of the model, then call `Node.layersLoaded`.
    case load(model: Digest, layers: LayerRange)
    case unload(model: Digest)

    /// Do a stage's work for a request, then call `Node.finish`.
    case stage(StageWork)

    // Results.

    /// Pass an event on to the driver's caller. Events share the queue of the I/O commands, so that
    /// the order of both is kept.
    case event(NodeEvent)
}
