import Primitives
import Synchronization

/// Virtual time for an engine. Every reading advances it a little, so that batches take time and
/// waits end.
final class TestClock: Sendable {
    private let time = Mutex(Instant.origin + .minutes(1))
    let tick = Mutex(Interval.microseconds(100))

    func now() -> Instant {
        time.withLock { time in
            time = time + tick.withLock { $0 }
            return time
        }
    }

    func advance(to moment: Instant) { time.withLock { $0 = max($0, moment) } }
}
