public import Primitives
public import Wire

/// Idle detection: turns sensor readings into a verdict, which is either idle or a reason to
/// suspend work.
///
/// A reason takes effect immediately (CPU load after a short delay), and ends only after a
/// cooldown. Thresholds have hysteresis.
public struct PresenceCore: Sendable {
    /// The debounce state of one reason.
    enum Standing: Hashable, Sendable {
        case clear
        /// The condition is met, but has not lasted long enough yet.
        case pending(since: Instant)
        case held
        /// The condition has ended, and the cooldown is running.
        case resting(until: Instant)

        var holds: Bool {
            switch self {
            case .clear, .pending: false
            case .held, .resting: true
            }
        }
    }

    public let policy: PresencePolicy
    public private(set) var signals = Signals()
    /// Idle, or the first reason of `PresencePolicy.reasons` that holds.
    public private(set) var presence = Presence.idle
    /// When the verdict last changed.
    public private(set) var since: Instant
    private(set) var standings: [Standing]
    /// The number of recent suspensions, minus one per idle hour. Each one after the first doubles
    /// the cooldown.
    private var unrest = 0

    public init(policy: PresencePolicy, at now: Instant) {
        self.policy = policy
        since = now
        standings = Array(repeating: .clear, count: PresencePolicy.reasons.count)
    }

    /// Whether to save traffic because the connection is metered, even if `presence` names another
    /// reason.
    public var isLineSpared: Bool {
        PresencePolicy.reasons.firstIndex(of: .meteredLine).map { standings[$0].holds } ?? false
    }

    /// Applies new readings. Returns true if the verdict changed.
    public mutating func observe(_ signals: Signals, at now: Instant) -> Bool {
        self.signals = signals
        for (index, reason) in PresencePolicy.reasons.enumerated() {
            standings[index] = next(standings[index], of: reason, at: now)
        }
        let index = standings.firstIndex { $0.holds }
        let verdict = index.map { PresencePolicy.reasons[$0] } ?? .idle
        guard verdict != presence else { return false }
        if presence == .idle { noteReclaim(verdict, at: now) }
        presence = verdict
        since = now
        return true
    }

    /// The next time at which the verdict may change without new readings.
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

    /// Counts a suspension. Only reasons that can flap lengthen the cooldown.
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
    /// The hottest thermal zone.
    public var zoneCelsius: Int?
    /// Whether the internet connection is metered.
    public var isMetered: Bool?
    /// The bytes sent and received today.
    public var trafficByteCount: UInt64?
    /// The local time in minutes since midnight.
    public var minuteOfDay: Int?
    public var isMoving: Bool?
    /// Set while the owner has paused the node.
    public var pause: Pause?

    public init() {}
}

/// The duration of a pause requested by the owner.
public enum Pause: Hashable, Sendable {
    case untilResumed
    case secondsLeft(Int)
}
