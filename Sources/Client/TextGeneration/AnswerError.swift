public import MeshNode
import Pipelines
import Primitives
public import Transformers

/// The reason a prompt produced no response.
public enum AnswerError: Error, Hashable, Sendable {
    case generation(GenerationError)
    /// The prompt fits the model's context, but exceeds the largest KV cache that nodes allocate.
    case promptTooLongForNodes(tokenCount: Int, limit: Int)
    /// The prompt's KV cache would not fit in the memory that the model's nodes have for it.
    case promptExceedsCaches(tokenCount: Int, limit: Int, missingByteCount: UInt64)
    case request(RequestEnd)
    /// The memory for the KV caches of the private layers is used up.
    case privateCacheFull
    /// The user interrupted the request before its first token was generated.
    case cancelled
}

extension RequestEnd {
    /// Whether the request failed because the given node could not compute one of its steps.
    func isComputeFailure(at node: NodeID) -> Bool {
        guard case .failed(.stageLost(let loss)) = self else { return false }
        return loss.node == node && loss.cause == .failed(.computeFailed)
    }

    /// Whether the request failed because the available nodes lack the memory for it.
    var isWantOfMemory: Bool {
        if case .promptExceedsMemory = self { return true }
        guard case .failed(.stageLost(let loss)) = self else { return false }
        return loss.cause == .refused(.memory) || loss.cause == .failed(.memory)
    }
}
