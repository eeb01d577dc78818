public import Chats
public import MeshNode
public import Pipelines
public import Primitives
import Synchronization
public import TextGeneration

/// Follows a request with one response in detail. Its updates include the state of its chain, its
/// text comes token by token, and `ended` waits for the stages' receipts.
public final class AnswerTrace: Sendable {
    let pace: Interval
    let heldTokenCount: Int?
    let result = Mutex<Answer?>(nil)

    /// - Parameters:
    ///   - pace: The minimum time between tokens, which demos use to slow down generation.
    ///   - heldTokenCount: The number of tokens after which the response is held until
    ///     `AnswerService.hold` releases it. Tests use this to inject a fault at a chosen token.
    public init(pace: Interval = .zero, heldTokenCount: Int? = nil) {
        (self.pace, self.heldTokenCount) = (pace, heldTokenCount)
    }

    /// The response with its tokens, statistics and notices, once it has ended.
    public var answer: Answer? { result.withLock { $0 } }
}

extension NodeNames {
    public func stages(of chain: [StageAssignment]) -> [ChainStatus.Stage] {
        chain.map {
            .init(node: $0.node, layers: $0.layers, name: self[$0.node], label: label(of: $0.node))
        }
    }
}
