public import Gateway
import Primitives

/// The responses to one request without their timings, for comparing two chains.
public struct BatchTranscript: Sendable {
    /// Why a response ended, and after how many tokens.
    private struct End: Equatable {
        var reason: AnswerEnd.Reason
        var tokenCount: Int
    }

    private var texts: [Int: String] = [:]
    private var ends: [Int: End] = [:]
    /// The nodes that computed the responses.
    private(set) var nodes: [NodeID] = []

    public init() {}

    /// The number of finished responses.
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

    /// Whether two transcripts match. Honest chains agree character for character.
    public func agrees(with other: BatchTranscript) -> Bool {
        texts == other.texts && ends == other.ends
    }

    var nodeNames: String { nodes.map(\.short).joined(separator: " and ") }
}
