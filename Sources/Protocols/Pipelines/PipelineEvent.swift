public import Identity
public import Primitives

/// What the pipelines want from their node, or tell it.
public enum PipelineEvent: Sendable {
    // The client's side.

    /// Every stage of the request has said yes, for the first time.
    case opened(RequestID)
    /// A step takes longer than usual, and its stages are asked: one of them may be lost soon.
    case overdue(RequestID)
    /// Stages are lost: the node calls `replace` for each of `gaps(of:)`, or `cancel`.
    case broken(RequestID, [StageLoss])
    /// The chain is whole again; steps go on by themselves.
    case repaired(RequestID)
    /// The chain is whole again, and empty: all positions must be run anew, from 0.
    case rewound(RequestID)
    /// A stage will be gone soon: the node names a successor with `migrate`, where it
    /// knows one.
    case leaving(RequestID, NodeID, LayerRange)
    /// A node that was to be a successor is none; where there is time for another, `leaving`
    /// follows.
    case successorLost(RequestID, NodeID, LossCause)
    /// A leaving stage's successor has taken its place, KV cache and all.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// A step came back from the last stage.
    case stepDone(Step)
    /// The request is over, without its answer.
    case failed(RequestID, RequestFailure)
    /// A stage's signed receipt, after the request was closed.
    case receipt(StageReceipt)
    /// What the sender of a hop has measured, after the request was closed.
    case hopReport(HopReport)
    /// What a peer says of its part in a request; its signature was not looked at.
    case testimony(Attestation, from: NodeID)

    // The stage's side.

    /// Work for the shell, which answers with `finish`.
    case stage(StageWork)
    /// The stage after ours: the node connects before the first step needs it.
    case meet(NodeRecord)
    /// Some entry's request lost every holder of these layers that it knew.
    case layersWanted(model: Digest, layers: LayerRange)
}

/// Why a stage is of no more use to a request.
public enum LossCause: Hashable, Sendable {
    /// It said no to the offer.
    case refused(RefusalReason)
    /// It said that it can't go on.
    case failed(RefusalReason)
    /// The session with it ended, or that of the stage before it.
    case unreachable
    /// It did not answer in time.
    case silent
    /// It answers, and gets on with nothing.
    case stuck
    /// It was well: its part is given to others, or run anew.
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

/// Why a request ended without its answer, and whose part it was.
public enum RequestFailure: Hashable, Sendable {
    /// A stage was lost, and nobody could take its place.
    case stageLost(StageLoss)
    /// No step was sent for too long.
    case abandoned
}
