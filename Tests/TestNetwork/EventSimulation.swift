public import Primitives

/// A discrete-event simulation. Actions run sequentially in virtual time, without real delays.
open class EventSimulation {
    /// The current virtual time. Tests may advance it directly.
    public var now: Instant
    /// The simulation's own random number generator.
    public var random: SeededRandom
    private var actions = EventQueue<() -> Void>()

    public init(seed: UInt64, start: Instant = .origin + .seconds(1)) {
        random = SeededRandom(seed: seed)
        now = start
    }

    public func schedule(at instant: Instant, _ action: @escaping () -> Void) {
        actions.add(action, at: instant)
    }

    public func schedule(after time: Interval, _ action: @escaping () -> Void) {
        actions.add(action, at: now + time)
    }

    /// Called before each run.
    open func prepare() {}

    /// Runs for `time`, or until `isDone` returns true, checking after every action. Returns
    /// whether `isDone` was satisfied.
    @discardableResult
    public func run(for time: Interval, until isDone: () -> Bool = { false }) -> Bool {
        let end = now + time
        prepare()
        while !isDone() {
            guard let (instant, action) = actions.next(before: end) else {
                now = max(now, end)
                return isDone()
            }
            now = max(now, instant)
            action()
        }
        return true
    }

    /// Runs until `isDone` returns true, checking every 50 ms. Returns the elapsed virtual time, or
    /// nil if `time` runs out first.
    public func run(atMost time: Interval, until isDone: () -> Bool) -> Interval? {
        let start = now
        while now.since(start) < time {
            if isDone() { return now.since(start) }
            run(for: .milliseconds(50))
        }
        return isDone() ? now.since(start) : nil
    }
}
