public import Identity
public import Primitives

/// An event or a work item that the state machine for pipeline-parallel inference hands to its
/// node.
public enum PipelineEvent: Sendable {
    // Client events.

    /// All stages of a new request's chain have accepted it, so the entry can start sending steps.
    case opened(RequestID)
    /// A request's step is late, and the entry is querying its stages. One of them may be lost
    /// soon.
    case overdue(RequestID)
    /// A request has lost stages of its chain. The node must assign replacements for each gap
    /// (`gaps(of:)`, `replace`) or cancel the request.
    case broken(RequestID, [StageLoss])
    /// A request's chain is connected again after a failover, and its steps resume automatically.
    case repaired(RequestID)
    /// A request's chain is connected again after a failover, but its KV caches are empty, so the
    /// entry must rerun all tokens from position 0.
    case rewound(RequestID)
    /// All stages have restored so many positions, after which the request's first step starts.
    case restored(RequestID, count: Int)
    /// A stage is about to leave a request. If the entry knows another node for its layers, it
    /// calls `migrate` to move the KV cache there.
    case leaving(RequestID, NodeID, LayerRange)
    /// The node chosen to take over a leaving stage has failed. If there is time to try another, a
    /// `leaving` event follows.
    case successorLost(RequestID, NodeID, LossCause)
    /// A stage has migrated: another node has received its KV cache and replaced it in the chain.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// The last stage of a chain returned a step's output activations to the entry.
    case stepDone(Step)
    /// A request's stage has come further with its order.
    case generated(RequestID, GenerationProgress)
    /// Steps have passed through a request's whole chain. Cached ones were so at its first stage.
    case delivered(RequestID, [CountedStep])
    /// The entry has closed or canceled a request's chain, for whatever reason.
    case ended(RequestID)
    /// An inference request ended without completing, for the given reason.
    case failed(RequestID, RequestFailure)
    /// A stage sent its signed summary of the work that it did for a request, after the request
    /// closed.
    case receipt(StageReceipt)
    /// Measurements of the network path between two nodes of a request's chain, reported after the
    /// request closed.
    case hopReport(HopReport)
    /// A stage sent a signed statement of the activations that it received and produced for a
    /// request. The signature has not been verified.
    case testimony(Attestation, from: NodeID)

    // Server events.

    /// Work that a stage asks the driver to do, such as running layers or allocating a KV cache.
    /// The driver reports the result with `finish`.
    case stage(StageWork)
    /// A stage has finished steps or a replay, by computing them or from its prefix cache.
    case computed(RequestID, [CountedStep])
    /// A stage is about to send activations or its KV cache to this peer, so the node should
    /// connect ahead of time.
    case meet(NodeRecord)
    /// Another node asks this one to load layers, because its running request has lost all known
    /// holders of them.
    case layersWanted(model: Digest, layers: LayerRange)
}

/// The reason why a request's chain lost one of its stages.
public enum LossCause: Hashable, Sendable {
    /// A stage is lost because its node refused the entry's offer to run the layers.
    case refused(RefusalReason)
    /// A stage is lost because it reported that it cannot continue the request.
    case failed(RefusalReason)
    /// A stage is lost because its session with the entry or with the previous stage ended.
    case unreachable
    /// A stage is lost because it did not answer the entry's status query in time.
    case silent
    /// A stage is lost because, although its node is alive, it makes no progress on the request.
    case stuck
    /// The entry gave up a healthy stage, because its layers were reassigned or must be rerun.
    case givenUp
}

/// A stage that a request's chain lost: its node, its layers and the cause.
public struct StageLoss: Hashable, Sendable {
    public var node: NodeID
    public var layers: LayerRange
    public var cause: LossCause

    public init(node: NodeID, layers: LayerRange, cause: LossCause) {
        self.node = node
        self.layers = layers
        self.cause = cause
    }
}

/// The reason why a request ended without completing.
public enum RequestFailure: Hashable, Sendable {
    /// A request failed because it lost a stage and no replacement was found.
    case stageLost(StageLoss)
    /// A request was abandoned because its entry sent no step for too long.
    case abandoned
}
