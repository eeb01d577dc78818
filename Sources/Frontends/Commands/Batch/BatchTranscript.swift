public import Gateway
import Primitives

/// What the answers to one request were, without how long they took.
public struct BatchTranscript: Sendable {
    private struct End: Equatable {
        var reason: AnswerEnd.Reason
        var tokenCount: Int
    }

    private var texts: [Int: String] = [:]
    private var ends: [Int: End] = [:]
    /// Who had a part in them.
    private(set) var nodes: [NodeID] = []

    public init() {}

    /// Answers that have ended.
    public var endCount: Int { ends.count }

    public mutating func add(_ event: AnswerEvent) {
        switch event {
        case .text(let answer, let text, _): texts[answer, default: ""] += text
        case .ended(let answer, let end):
            ends[answer] = End(reason: end.reason, tokenCount: end.tokenCount)
            nodes += end.nodes.filter { !nodes.contains($0) }
        default: break
        }
    }

    /// Whether both say the same: honest chains do, to the last character.
    public func agrees(with other: BatchTranscript) -> Bool {
        texts == other.texts && ends == other.ends
    }

    var nodeNames: String { nodes.map(\.short).joined(separator: " and ") }
}
