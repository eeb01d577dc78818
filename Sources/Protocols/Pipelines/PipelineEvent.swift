public import Identity
public import Primitives

/// A notification or work item that `PipelineCore` hands to its node.
public enum PipelineEvent: Sendable {
    // Client events.

    /// All stages of the initial chain have accepted.
    case opened(RequestID)
    /// A step is late and the stages are being queried. One of them may be lost soon.
    case overdue(RequestID)
    /// Stages are lost: the node calls `replace` for each of `gaps(of:)`, or `cancel`.
    case broken(RequestID, [StageLoss])
    /// The chain is connected again, and steps resume automatically.
    case repaired(RequestID)
    /// The chain is connected again but its KV caches are empty: rerun all positions from 0.
    case rewound(RequestID)
    /// A stage is about to leave. If the node knows a successor, it calls `migrate`.
    case leaving(RequestID, NodeID, LayerRange)
    /// A successor failed. If there is time to try another, `leaving` follows.
    case successorLost(RequestID, NodeID, LossCause)
    /// A successor has received the KV cache and replaced a leaving stage.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// The last stage returned a step's result.
    case stepDone(Step)
    /// The request ended without completing.
    case failed(RequestID, RequestFailure)
    /// A stage's signed receipt, after the request was closed.
    case receipt(StageReceipt)
    /// A hop's path measurements, after the request was closed.
    case hopReport(HopReport)
    /// A peer's attestation of its work on a request. The signature has not been verified.
    case testimony(Attestation, from: NodeID)

    // Server events.

    /// Work for the shell, which reports the result with `finish`.
    case stage(StageWork)
    /// A peer that a stage is about to send to. The node connects ahead of time.
    case meet(NodeRecord)
    /// An entry has lost all known holders of these layers during a request.
    case layersWanted(model: Digest, layers: LayerRange)
}

/// The reason why a request lost a stage.
public enum LossCause: Hashable, Sendable {
    /// The stage refused the offer.
    case refused(RefusalReason)
    /// The stage reported a failure.
    case failed(RefusalReason)
    /// The stage's session with the entry or with the previous stage ended.
    case unreachable
    /// The stage did not reply in time.
    case silent
    /// The stage replies but makes no progress.
    case stuck
    /// The stage was healthy, but its layers were reassigned or must be rerun.
    case givenUp
}

/// A stage that a request lost.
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
    /// A stage was lost and no replacement was found.
    case stageLost(StageLoss)
    /// No step was sent for too long.
    case abandoned
}
