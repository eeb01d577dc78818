public import Identity
public import Pieces
public import Pipelines
public import Primitives
public import Trust
public import Wire

/// What a node wants its shell to do. Each kind has one interpreter in the runtime and one in the
/// simulator.
public enum NodeEffect: Sendable {
    // Disk.

    /// Keep a manifest; answer with `Node.manifestStored`.
    case storeManifest(SignedManifest)
    case readChunk(ReadToken, PieceEntry, index: Int)
    case readChunkList(ReadToken, PieceEntry)
    case storeChunkList(PieceEntry, [Digest])
    /// A chunk that was checked against its piece's list.
    case storeChunk(PieceEntry, index: Int, bytes: [UInt8])
    /// Every chunk of a piece was handed out to be stored. Answer with `Node.pieceStored`.
    case completePiece(model: Digest, pieceIndex: Int, PieceEntry)
    /// Make room: others hold this piece, and it is not needed here now.
    case removePiece(PieceEntry)
    /// Good records to begin with after a restart.
    case keepSeeds([NodeRecord])
    /// What is known of peers now, for later runs.
    case keepReputation(Reputation)
    /// A node has signed a wrong result.
    case keepEvidence(Evidence)
    case keepRevocations(Revocations)

    // Layers.

    /// Bring layers into memory, in place of what was loaded of the model before. Answer with
    /// `Node.layersLoaded`.
    case load(model: Digest, layers: LayerRange)
    case unload(model: Digest)

    /// A stage's part in a request; answer with `Node.finish`.
    case stage(StageWork)

    // This node's own requests.

    case manifestFound(SignedManifest)
    /// The nodes around serve models, and neither they nor the DHT know this one.
    case manifestMissing(ManifestQuery)
    /// A piece the shell asked for with `Node.fetch` is on disk.
    case pieceReady(model: Digest, pieceIndex: Int)
    case pieceFailed(model: Digest, pieceIndex: Int)
    case requestOpened(RequestID, [StageAssignment])
    /// A request waits for these layers: nobody within reach holds them, or every holder has as
    /// many requests as it takes. `Node.obstacle` says which.
    case requestWaiting(RequestID, missing: [LayerRange])
    /// Others have taken the place of lost stages. Nothing is asked of the shell.
    case requestRepaired(RequestID, [StageAssignment])
    /// All positions must be run anew, from 0: steps under way will not come back.
    case requestRewound(RequestID)
    case stepDone(Step)
    case requestFailed(RequestID, RequestEnd)
    case receiptArrived(StageReceipt)
    /// Comes before the receipt of the stage that sent on this hop.
    case hopMeasured(HopReport)
    /// Peers answered an observer's question: `Node.knownStates` has the rest.
    case statesArrived(from: NodeID, count: Int)

    /// Worth a line in the log.
    case note(NodeLogEntry)
}

/// Why a request ended without its answer.
public enum RequestEnd: Hashable, Sendable {
    /// Nobody within reach holds these layers.
    case layersMissing([LayerRange])
    /// The nodes that serve the model have no room for all of it.
    case modelTooLarge(ModelShortage)
    /// Nodes are fetching or loading layers that are missing.
    case layersLoading([LayerRange], nodeCount: Int)
    /// This node is loading them itself.
    case loadingHere([LayerRange])
    /// Nodes have the model, but work for others only while they are idle; the presence is that of
    /// one of them.
    case holdersNotIdle([LayerRange], nodeCount: Int, Presence)
    /// A stage ended it.
    case failed(RequestFailure)
    /// No manifest of the model is here: find it first.
    case unknownModel
    /// As many requests as the node serves at once are under way.
    case tooMany
    /// Those who hold these layers are in another region, not trusted with them, or have lied.
    case holdersNotAllowed([LayerRange])
    /// The holders of these layers do not support the activation format, or use another arithmetic.
    case holdersIncompatible([LayerRange], ActivationFormat)
    /// It was to be computed twice, and there is no second chain.
    case unconfirmed
    /// Two chains have different results, and there is no third.
    case disputed
    /// Nobody holds the model, and nodes around serve another one of its name.
    case namesake(pinned: Digest, served: Digest)
}

/// What a person who watches a node wants to read.
public enum NodeLogEntry: Hashable, Sendable {
    case met(NodeID, PeerAddress)
    case lost(NodeID)
    case bootstrapSilent(PeerAddress)
    case chosen(model: String, LayerRange)
    case fetching(model: String, pieceCount: Int)
    case ready(model: String, LayerRange)
    /// Pieces could not be read, or what is in them is no layer; it is tried again.
    case loadFailed(model: String, LayerRange)
    /// The disk has failed under layers that were loaded; they are chosen and checked anew.
    case layersLost(model: String)
    case released(model: String)
    /// Without the request: a log says nothing of who asked.
    case stageOpened(LayerRange)
    case stageClosed
    case addressLearned(PeerAddress)
    case chunkRefused(root: Digest)
    case evicted(model: String, pieceCount: Int)
    /// What was chosen does not fit the disk lent for pieces.
    case diskFull(model: String)
    /// A stage of a request of this node gave its cache to another node.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// The owner is back, or gone.
    case presence(Presence)
}
