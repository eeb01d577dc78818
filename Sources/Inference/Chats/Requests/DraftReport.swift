public import JSON
import Primitives

/// What speculative decoding did for one response.
public struct DraftReport: Hashable, Sendable {
    /// The draft tokens that stages computed, and how many of them became part of the response.
    public var draftedCount: Int
    public var acceptedCount: Int
    /// The tokens that stages computed, and are paid for, beyond those of the response.
    public var wastedCount: Int
    /// The decoding speed relative to that estimated for steps without drafts.
    public var speedup: Double

    public init(draftedCount: Int, acceptedCount: Int, wastedCount: Int, speedup: Double) {
        (self.draftedCount, self.acceptedCount) = (draftedCount, acceptedCount)
        (self.wastedCount, self.speedup) = (wastedCount, speedup)
    }

    /// The report as parts of a line of statistics about a response of `tokenCount` tokens.
    public func words(tokenCount: Int) -> [String] {
        let extra = 100 * wastedCount / max(1, tokenCount)
        return [
            "\(acceptedCount) of \(draftedCount) drafts accepted",
            "about \(decimal(speedup, 1)) times as fast for \(extra)% more tokens computed",
        ]
    }

    public var object: JSONLine {
        var line = JSONLine()
        line.add("drafted", draftedCount)
        line.add("accepted", acceptedCount)
        line.add("wasted", wastedCount)
        line.add("speedup", raw: decimal(speedup, 2))
        return line
    }
}
