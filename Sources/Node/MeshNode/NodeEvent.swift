public import Identity
public import Pieces
public import Pipelines
public import Primitives
public import Wire

/// A result that a node reports to the program that runs it, such as the progress of a request. The
/// node expects no reply, so a program can ignore the events that it has no use for.
public enum NodeEvent: Sendable {
    // Models.

    case manifestFound(SignedManifest)
    /// Nearby nodes serve models, but neither they nor the DHT know the model that was requested.
    case manifestMissing(ManifestQuery)
    /// A model piece requested with `Node.fetch` has been downloaded and is on disk.
    case pieceReady(model: Digest, pieceIndex: Int)
    case pieceFailed(model: Digest, pieceIndex: Int)
    /// A node of the circle has stored or refused a piece that was passed to `Node.handOff`.
    case pieceHandedOff(root: Digest, to: NodeID, isKept: Bool)
    /// A node's `inventories` may list other models than before.
    case inventoriesChanged
    /// The user has had a model unloaded, so a client should let go of its output head too.
    case modelUnloaded(Digest)

    // This node's own requests.

    case requestOpened(RequestID, [StageAssignment])
    /// A request is waiting for layers, because no reachable node holds them or all holders are at
    /// capacity. `Node.obstacle` says which.
    case requestWaiting(RequestID, missing: [LayerRange])
    /// The lost stages of a request's chain were replaced. The caller need not do anything.
    case requestRepaired(RequestID, [StageAssignment])
    /// A request's chain has lost its KV caches, so the caller must resend all steps from position
    /// 0. Steps in flight will not return.
    case requestRewound(RequestID)
    /// A request's stages have so many of its positions, after which its first step starts.
    case prefixRestored(RequestID, count: Int)
    case stepDone(Step)
    /// A request's stage has come further with the order that it was given by `Node.place`.
    case generated(RequestID, GenerationProgress)
    case requestFailed(RequestID, RequestEnd)
    case receiptArrived(StageReceipt)
    /// A stage's measurements of the network link on which it sent a request's activations. They
    /// arrive before that stage's receipt.
    case hopMeasured(HopReport)
    /// The helpers of a request's stage or of this client, reported before a receipt.
    case groupReported(RequestID, stage: NodeID, GroupStatus)

    // Peers.

    /// A peer replied to a request for node states. They are now in `Node.knownStates`.
    case statesArrived(from: NodeID, count: Int)
    /// The records of peers to bootstrap from after a restart. A long-running node saves them.
    case keepSeeds([NodeRecord])
    /// A node of the fleet has sent a page of its ledger to the client that collects vouchers.
    case vouchersArrived(VoucherPage, from: NodeID)

    /// A node has erased its prefix cache, as `Node.eraseCaches` asked.
    case cachesErased(by: NodeID)

    // The log.

    /// An entry for the node's log, which the caller may format and write.
    case note(NodeLogEntry)
}
