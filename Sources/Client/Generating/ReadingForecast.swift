package import Chats
import Presence
package import Primitives

/// Reports how far a prompt is, once it has taken long enough for the user to wonder.
package struct ReadingForecast: Sendable {
    private static let (quietTime, interval) = (Interval.seconds(2), Interval.seconds(1))

    /// The depth at which attention makes a token cost twice as much as the first.
    private let doublingCount: Double
    private var timeLeft = TimeLeft()
    private var nextReport: Instant?

    package init(_ layers: [LayerWork]) {
        let attention = layers.reduce(0) { $0 + ($1.window == nil ? $1.attentionCount : 0) }
        doublingCount = Double(layers.reduce(1) { $0 + $1.weightCount }) / Double(attention)
    }

    /// Forgets the speed so far, because the chain has changed.
    package mutating func restart() { timeLeft = TimeLeft() }

    package mutating func progress(_ count: Int, of total: Int, at now: Instant) -> PromptProgress?
    {
        func work(_ count: Int) -> Double {
            Double(count) * (1 + Double(count) / doublingCount / 2)
        }
        timeLeft.record(remaining: work(total) - work(count), at: now)
        let due = nextReport ?? now + Self.quietTime
        nextReport = due <= now ? now + Self.interval : due
        guard due <= now else { return nil }
        let text =
            "reading \(count) of \(total) tokens" + timeLeftText(seconds: timeLeft.seconds(at: now))
        return PromptProgress(share: Double(count) / Double(total), text: text)
    }
}
