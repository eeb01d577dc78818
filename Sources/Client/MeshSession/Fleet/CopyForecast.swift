import Circle
import Presence
public import Primitives

/// Estimates when the user's computers will have copied their layers of a model.
public struct CopyForecast: Sendable {
    private var timeLeft = TimeLeft(settleTime: .seconds(3))
    private var lastByteCount: UInt64 = 0
    private var timeText = ""

    public init() {}

    /// Each computer's progress and the time left, such as `laptop 40% of 1.2 GiB, 20 s left`. The
    /// text stays the same while no byte arrives, and is nil if nobody is copying.
    public mutating func progress(of model: Digest, in fleet: FleetSnapshot, at now: Instant)
        -> String?
    {
        let copies = fleet.members.filter { $0.state != nil }
            .compactMap { $0.inventory.copy(of: model) }
        let left = copies.reduce(UInt64(0)) {
            $0 + $1.wantedByteCount - min($1.wantedByteCount, $1.fetchedByteCount)
        }
        if left != lastByteCount {
            timeLeft.record(remaining: Double(left), at: now)
            timeText = timeLeftText(seconds: timeLeft.seconds(at: now))
        }
        lastByteCount = left
        return fleet.progress(of: model).map { $0 + timeText }
    }
}
