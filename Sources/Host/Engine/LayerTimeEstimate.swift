package import Primitives

/// Corrects the time per layer and token that a node announces, from the steps that it runs.
///
/// The announced time is gossiped and steers placement and the choice of chains, so it must change
/// rarely. Other programs can only slow a step down. Each window of steps is therefore judged by
/// its lower quartile, and one fast window is believed at once, while slow ones must persist.
package struct LayerTimeEstimate: Sendable {
    /// Consecutive windows of steps that were all much slower than the node's announced time per
    /// layer.
    private struct Slowdown {
        var since: Instant
        var windowCount = 0
        var leastMicroseconds = Int.max
    }

    /// How many steps are judged together when a node corrects its time per layer.
    package static let windowStepCount = 32
    /// How many consecutive windows of steps must be slow, and over how long, before a node
    /// announces a longer time per layer.
    package static let slowWindowCount = 3
    package static let slowTime = Interval.seconds(60)
    /// The token position from which steps no longer count toward a node's time per layer, because
    /// attention over a long context would make the node look slow.
    package static let positionLimit = 1_024

    /// The microseconds per layer and token that the node last announced.
    package private(set) var announced: Int
    private var window: [Int] = []
    private var slowdown: Slowdown?

    package init(microseconds: Int) { announced = max(1, microseconds) }

    /// Records how long a batch of a single token took. Returns whether the node should announce a
    /// new time per layer, which differs from the old one by a factor of at least 1.5.
    package mutating func note(
        _ time: Interval, layerCount: Int, position: Int, at now: Instant
    ) -> Bool {
        guard position < Self.positionLimit, layerCount > 0 else { return false }
        window.append(max(1, Int(clamping: time.microseconds) / layerCount))
        guard window.count == Self.windowStepCount else { return false }
        window.sort()
        let typical = window[window.count / 4]
        window.removeAll(keepingCapacity: true)
        guard typical * 2 >= announced * 3 else {
            slowdown = nil
            guard typical * 3 <= announced * 2 else { return false }
            announced = typical
            return true
        }
        var slow = slowdown ?? Slowdown(since: now)
        slow.windowCount += 1
        slow.leastMicroseconds = min(slow.leastMicroseconds, typical)
        let isLasting =
            slow.windowCount >= Self.slowWindowCount && now.since(slow.since) >= Self.slowTime
        slowdown = isLasting ? nil : slow
        if isLasting { announced = slow.leastMicroseconds }
        return isLasting
    }
}
