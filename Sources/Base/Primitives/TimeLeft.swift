/// Estimates the rate of some work and the time that it still takes, from its recent past.
public struct TimeLeft: Sendable {
    private static let sampleCount = 60

    private let sampleInterval: Interval
    private let settleTime: Interval
    private var samples: [(time: Instant, remaining: Double)] = []
    private var remaining = 0.0

    /// - Parameter settleTime: How long the work is watched before its rate is believed.
    public init(sampleInterval: Interval = .seconds(1), settleTime: Interval = .zero) {
        self.sampleInterval = sampleInterval
        self.settleTime = settleTime
    }

    /// Records the work that remains, in any unit. If it has grown, the estimate starts over.
    public mutating func record(remaining amount: Double, at now: Instant) {
        if amount > remaining { samples = [] }
        remaining = amount
        if let last = samples.last, now.since(last.time) < sampleInterval { return }
        samples = samples.suffix(Self.sampleCount - 1) + [(now, amount)]
    }

    /// The units per second, or nil until there is progress.
    public func rate(at now: Instant) -> Double? { recent(at: now).map { $0.done / $0.seconds } }

    public func seconds(at now: Instant) -> Int? {
        recent(at: now).map {
            Int(min($0.seconds * max(0, remaining) / $0.done, 1e12).rounded(.up))
        }
    }

    private func recent(at now: Instant) -> (done: Double, seconds: Double)? {
        guard let first = samples.first, first.remaining > remaining,
            now > first.time, now.since(first.time) >= settleTime
        else { return nil }
        return (first.remaining - remaining, now.since(first.time).seconds)
    }
}
