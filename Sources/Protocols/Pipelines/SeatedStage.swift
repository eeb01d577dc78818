public import Identity
public import Primitives

/// A stage of a running request as its entry sees it, with what the entry needs to count its work.
public struct SeatedStage: Sendable {
    /// The number that identifies a stage within its request.
    public var seat: Int
    public var record: NodeRecord
    public var layers: LayerRange
    public var firstStepIndex: Int
    /// The number of tokens that a replacement stage has to replay, or nil for a stage that got its
    /// KV cache by migration.
    public var replayCount: Int?
    /// Whether a stage has shown that its KV cache is complete.
    public var isProven: Bool
}

extension ChainClient {
    /// The stages of one of this node's requests, including lost ones that await a replacement.
    public func seatedStages(of id: RequestID) -> [SeatedStage] {
        (requests[id.number]?.stages ?? []).map {
            SeatedStage(
                seat: $0.seat, record: $0.record, layers: $0.layers, firstStepIndex: $0.resumeIndex,
                replayCount: $0.isSuccessor ? nil : $0.resumePosition, isProven: $0.isRebuilt)
        }
    }

    public func hasStepsInFlight(_ id: RequestID) -> Bool {
        requests[id.number]?.inFlight.isEmpty == false
    }
}
