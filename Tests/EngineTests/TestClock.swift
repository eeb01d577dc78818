import Primitives
import Synchronization

/// Virtual time for an engine. Every reading advances it a little, so that batches take time and
/// waits end.
final class TestClock: Sendable {
    private let time = Mutex(Instant.origin + .minutes(1))
    let tick = Mutex(Interval.microseconds(100))
    /// Whether each reading halves the tick. A batch then takes longer than all that follows it,
    /// however often the engine looks at the clock.
    let fades = Mutex(false)

    func now() -> Instant {
        time.withLock { time in
            let divisor = fades.withLock { $0 ? 2 : 1 }
            time = time + tick.withLock { $0 }
            tick.withLock { $0 = $0 / divisor }
            return time
        }
    }

    func advance(to moment: Instant) { time.withLock { $0 = max($0, moment) } }
}
