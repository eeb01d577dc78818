public import Primitives
public import Wire

/// Idle detection: turns sensor readings into a verdict, which is either idle or a reason to
/// suspend work.
///
/// A reason takes effect immediately (CPU load after a short delay), and ends only after a
/// cooldown. Thresholds have hysteresis.
public struct PresenceCore: Sendable {
    /// The debounce state of one reason to suspend work, such as high CPU load or a low battery.
    enum Standing: Hashable, Sendable {
        case clear
        /// A condition for suspending work is met, but has not lasted long enough to take effect.
        case pending(since: Instant)
        case held
        /// A condition that suspended work has ended, and the cooldown before work resumes is
        /// running.
        case resting(until: Instant)

        var holds: Bool {
            switch self {
            case .clear, .pending: false
            case .held, .resting: true
            }
        }
    }

    public var policy: PresencePolicy
    public private(set) var signals = Signals()
    /// The verdict of idle detection: idle, or the highest-priority reason for which work is
    /// suspended.
    public private(set) var presence = Presence.idle
    /// When the verdict of idle detection (idle, or a reason to suspend work) last changed.
    public private(set) var since: Instant
    private(set) var standings: [Standing]
    /// The number of times that work was recently suspended, minus one per idle hour. Each
    /// suspension after the first doubles the cooldown before work resumes.
    private var unrest = 0
    /// Whether other programs have left a node of low priority next to no CPU time for a while.
    public private(set) var isStarved = false
    private var fullLoadSince: Instant?

    public init(policy: PresencePolicy, at now: Instant) {
        self.policy = policy
        since = now
        standings = Array(repeating: .clear, count: PresencePolicy.reasons.count)
    }

    /// Whether the node should save traffic because its internet connection is metered or today's
    /// allowance is spent, even if a different reason is reported for suspending work.
    public var isLineSpared: Bool {
        zip(PresencePolicy.reasons, standings).contains {
            ($0 == .meteredLine || $0 == .dataBudgetSpent) && $1.holds
        }
    }

    /// Feeds new sensor readings to idle detection. Returns true if its verdict (idle, or a reason
    /// to suspend work) changed.
    public mutating func observe(_ signals: Signals, at now: Instant) -> Bool {
        self.signals = signals
        let isFull = policy.mode.hasLowPriority && signals.foreignLoadPercent ?? 0 >= 85
        fullLoadSince = isFull ? fullLoadSince ?? now : nil
        isStarved = fullLoadSince.map { now.since($0) >= .seconds(5) } ?? false
        for (index, reason) in PresencePolicy.reasons.enumerated() {
            standings[index] = next(standings[index], of: reason, at: now)
        }
        let held = zip(PresencePolicy.reasons, standings).filter(\.1.holds).map(\.0)
        // A reason that stops work for everyone outranks one that stops it only for strangers.
        let partial = policy.reasonsForOutsidersOnly
        let verdict = held.first { !partial.contains($0) } ?? held.first ?? .idle
        guard verdict != presence else { return false }
        if presence == .idle { noteReclaim(verdict, at: now) }
        presence = verdict
        since = now
        return true
    }

    /// The next time at which the idle detection verdict may change without new sensor readings,
    /// because a debounce delay or cooldown ends.
    public var nextDeadline: Instant {
        var earliest = Instant.never
        for (index, standing) in standings.enumerated() {
            switch standing {
            case .pending(let since):
                let patience = policy.patience(before: PresencePolicy.reasons[index])
                earliest = min(earliest, since + patience)
            case .resting(let until): earliest = min(earliest, until)
            case .clear, .held: break
            }
        }
        return earliest
    }

    private func next(_ standing: Standing, of reason: Presence, at now: Instant) -> Standing {
        let condition = policy.condition(reason, signals, isHeld: standing.holds)
        let isMet = condition == .met
        switch standing {
        case .clear, .pending:
            guard isMet else { return .clear }
            var since = now
            if case .pending(let earlier) = standing { since = earlier }
            return now.since(since) >= policy.patience(before: reason)
                ? .held : .pending(since: since)
        case .held:
            if isMet { return .held }
            // No cooldown is needed if the check was disabled or the sensor has disappeared.
            guard condition == .fine else { return .clear }
            let rest = rest(after: reason)
            return rest == .zero ? .clear : .resting(until: now + rest)
        case .resting(let until):
            if isMet { return .held }
            return until <= now ? .clear : standing
        }
    }

    private func rest(after reason: Presence) -> Interval {
        var rest = policy.restTime(after: reason)
        for _ in 1..<max(1, unrest) where rest < policy.restLimit { rest = rest * 2 }
        return min(rest, policy.restLimit)
    }

    /// Counts a suspension of work toward a longer cooldown before work resumes. Only reasons that
    /// can flap, such as CPU load, are counted.
    private mutating func noteReclaim(_ reason: Presence, at now: Instant) {
        guard policy.restTime(after: reason) > .zero else { return }
        let idleHours = now.since(since).nanoseconds / Interval.hours(1).nanoseconds
        unrest = max(0, unrest - Int(idleHours)) + 1
    }
}

/// A snapshot of one machine's sensor readings. An unavailable reading is nil, and never suspends
/// work.
public struct Signals: Hashable, Sendable {
    /// The CPU time of other processes' foreground work, as a percentage of all cores.
    public var foreignLoadPercent: Int?
    /// The time since the last keystroke in a terminal.
    public var userIdleSeconds: Int?
    public var batteryPercent: Int?
    /// Whether the machine is on external power: the battery is charging or full, or AC is
    /// connected.
    public var isCharging: Bool?
    /// Whether the battery has stopped charging on external power, because it is full or at its
    /// charge limit.
    public var isBatteryFull: Bool?
    public var batteryCelsius: Int?
    /// The temperature of the machine's hottest thermal zone, in degrees Celsius.
    public var zoneCelsius: Int?
    /// Whether the internet connection is metered.
    public var isMetered: Bool?
    /// The bytes that the node has sent and received today, which count toward its daily data
    /// limit.
    public var trafficByteCount: UInt64?
    /// The local time in minutes since midnight.
    public var minuteOfDay: Int?
    public var isMoving: Bool?
    /// How long the owner's pause of the node still lasts, or nil if the node is not paused.
    public var pause: Pause?

    public init() {}
}

/// How long a node's owner has paused its work for others: until it is resumed, or for a number of
/// seconds.
public enum Pause: Hashable, Sendable {
    case untilResumed
    case secondsLeft(Int)
}
