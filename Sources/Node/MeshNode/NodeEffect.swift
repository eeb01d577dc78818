public import Identity
public import Pieces
public import Pipelines
public import Primitives
public import Trust
public import Wire

/// A command or result for the node's driver. The runtime and the simulator each interpret these.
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
    /// Persist peer records to bootstrap from after a restart.
    case keepSeeds([NodeRecord])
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

    // This node's own requests.

    case manifestFound(SignedManifest)
    /// Nearby nodes serve models, but neither they nor the DHT know this one.
    case manifestMissing(ManifestQuery)
    /// A piece requested with `Node.fetch` is on disk.
    case pieceReady(model: Digest, pieceIndex: Int)
    case pieceFailed(model: Digest, pieceIndex: Int)
    case requestOpened(RequestID, [StageAssignment])
    /// A request is waiting for layers, because no reachable node holds them or all holders are at
    /// capacity. `Node.obstacle` says which.
    case requestWaiting(RequestID, missing: [LayerRange])
    /// Lost stages were replaced. The driver need not do anything.
    case requestRepaired(RequestID, [StageAssignment])
    /// The driver must resend all steps from position 0. Steps in flight will not return.
    case requestRewound(RequestID)
    case stepDone(Step)
    case requestFailed(RequestID, RequestEnd)
    case receiptArrived(StageReceipt)
    /// A hop's measurements, which precede the receipt of the stage that sent on that hop.
    case hopMeasured(HopReport)
    /// A peer replied to a request for node states. They are now in `Node.knownStates`.
    case statesArrived(from: NodeID, count: Int)

    /// Write a log entry.
    case note(NodeLogEntry)
}

/// The reason why a request failed, or why it is waiting.
public enum RequestEnd: Hashable, Sendable {
    /// No reachable node holds these layers.
    case layersMissing([LayerRange])
    /// The nodes that serve the model lack the memory to hold all of it.
    case modelTooLarge(ModelShortage)
    /// Nodes are downloading or loading the missing layers.
    case layersLoading([LayerRange], nodeCount: Int)
    /// This node is loading the missing layers itself.
    case loadingHere([LayerRange])
    /// Nodes have the model but are not idle. The presence is that of one of them.
    case holdersNotIdle([LayerRange], nodeCount: Int, Presence)
    /// The pipeline failed.
    case failed(RequestFailure)
    /// The model's manifest is unknown. Call `Node.findModel` first.
    case unknownModel
    /// The node has reached its limit of concurrent requests.
    case tooMany
    /// The holders of these layers are in another region, not trusted with them, or banned.
    case holdersNotAllowed([LayerRange])
    /// The holders of these layers don't support the activation format, or use different
    /// arithmetic.
    case holdersIncompatible([LayerRange], ActivationFormat)
    /// The request had to run twice, but no second chain is available.
    case unconfirmed
    /// Two chains disagree, and no third is available to break the tie.
    case disputed
    /// No node holds the model, but nearby nodes serve a different model with the same name.
    case namesake(pinned: Digest, served: Digest)
}

/// An event for the node's log.
public enum NodeLogEntry: Hashable, Sendable {
    case met(NodeID, PeerAddress)
    case lost(NodeID)
    case bootstrapSilent(PeerAddress)
    case chosen(model: String, LayerRange)
    case fetching(model: String, pieceCount: Int)
    case ready(model: String, LayerRange)
    /// The pieces were unreadable or held no valid layer. Loading will be retried.
    case loadFailed(model: String, LayerRange)
    /// A disk failure affected loaded layers, which will be chosen and verified again.
    case layersLost(model: String)
    case released(model: String)
    /// The request is omitted so that the log never identifies a client.
    case stageOpened(LayerRange)
    case stageClosed
    case addressLearned(PeerAddress)
    case chunkRefused(root: Digest)
    case evicted(model: String, pieceCount: Int)
    /// The chosen layers don't fit in the disk space for pieces.
    case diskFull(model: String)
    /// A stage of one of this node's requests moved its KV cache to another node.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// The node's presence changed.
    case presence(Presence)
}
