public import Primitives

/// Lets threads sleep until another thread has changed something, like a condition variable.
public final class Wakeup: Sendable {
    private let changes = EventCount()

    public init() {}

    /// Wakes all waiting threads, so that they check their conditions again.
    public func signal() { changes.advance() }

    /// Blocks until a condition holds or the deadline has passed. No signal is missed.
    public func wait(until deadline: Instant = .never, for condition: () -> Bool) {
        while true {
            let seen = changes.value
            let now = SystemClock.now()
            if condition() || deadline <= now { return }
            changes.wait(
                whileAt: seen, spinCount: 0, limit: deadline == .never ? nil : deadline.since(now))
        }
    }
}
