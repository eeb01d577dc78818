import Pipelines
import Primitives
package import TextGeneration

/// The complete output of a language model for one prompt.
public struct Response: Hashable, Sendable {
    /// The reason why a model stopped generating a response.
    public enum FinishReason: Hashable, Sendable {
        /// The model emitted an end-of-sequence token or a stop string.
        case stop
        /// The response reached its token limit, or filled the model's context.
        case length
    }

    public let text: String
    public let tokenIDs: [Int]
    public let finishReason: FinishReason
    /// The sampling seed that reproduces this response.
    public let seed: UInt64
    /// The IDs of the nodes that ran the model's layers, in the order of the chain. Empty for a
    /// response of a `LanguageModel`.
    public let nodes: [String]

    package init(_ answer: Answer) {
        (text, tokenIDs, seed) = (answer.text, answer.ids, answer.seed)
        finishReason = answer.finish == .stop ? .stop : .length
        nodes = answer.chain.map(\.node.description)
    }
}
