public import Primitives
public import Wire

/// The conditions under which a node may work for others. The defaults follow BOINC
/// (`lib/prefs.cpp`, using its Android values where the desktop has none), except for the zone
/// temperature, load delay and cooldowns.
public struct PresencePolicy: Hashable, Sendable {
    /// When a node works for others: always, only while its computer is idle, or never. These are
    /// BOINC's run modes.
    public enum Mode: String, Hashable, Sendable, CaseIterable {
        /// A run mode in which the node works for others regardless of its sensors. Only a manual
        /// pause and the limits that its owner set explicitly stop it.
        case always
        case auto
        /// A run mode that is `always` for the node's circle and `auto` for everyone else. CPU load
        /// and user activity never stop work for the circle.
        case circle
        case never

        /// Whether the node computes only on cores that no other program needs.
        public var hasLowPriority: Bool {
            switch self {
            case .always, .circle: false
            case .auto, .never: true
            }
        }
    }

    public var mode = Mode.auto
    /// The reasons to suspend work whose limits the owner set explicitly. Unlike the default
    /// limits, they also apply in the run mode `always`.
    public var explicitLimits: Set<Presence> = []
    /// A node suspends work for others when other processes' CPU load exceeds this percentage
    /// (BOINC's `suspend_cpu_usage`); nil ignores load.
    public var foreignLoadPercentMaximum: Int? = 25
    /// A node works for others only once the keyboard has been idle for this long. The default is
    /// nil, as in BOINC for CPU work (`run_if_user_active`): only the load matters, not the user's
    /// presence.
    public var userIdleMinimum: Interval?
    /// A node suspends work for others when its battery is below this percentage (BOINC's
    /// `battery_charge_min_pct`).
    public var batteryPercentMinimum = 90
    /// Whether a node works for others while on battery power (BOINC's `run_on_batteries`).
    public var runsOnBattery = false
    /// A node suspends work for others when its battery is warmer than this, in degrees Celsius
    /// (BOINC's `battery_max_temperature`).
    public var batteryCelsiusMaximum = 40
    public var zoneCelsiusMaximum = 85
    public var runsOnMeteredLine = false
    /// The limit on bytes that a node sends and receives per day (BOINC's `daily_xfer_limit_mb`);
    /// nil for no limit.
    public var dailyByteLimit: UInt64?
    /// The times of day at which a node may work for others; empty means always.
    public var hours: [Hours] = []
    public var runsWhileMoving = false
    /// The limits of a fleet's policy, which apply in every run mode and on top of the owner's.
    public var fleet = FleetLimits()

    /// How long CPU load must last before it counts, so that loading a web page does not suspend
    /// work.
    public var loadPatience = Interval.seconds(2)
    /// The cooldown before a suspended node resumes work for others, and its upper limit. It
    /// doubles with each suspension, and halves for each idle hour.
    public var restTime = Interval.seconds(60)
    public var restLimit = Interval.minutes(15)

    public init() {}

    /// The reasons to suspend work for others, in order of precedence. If several apply, the first
    /// is reported.
    public static let reasons: [Presence] = [
        .paused, .outsideHours, .vehicleMoving, .notCharging, .batteryLow, .tooWarm, .meteredLine,
        .dataBudgetSpent, .userActive, .foreignLoad,
    ]

    /// The reasons to suspend work that don't apply to the node's circle, the computers that it
    /// trusts.
    public var reasonsForOutsidersOnly: [Presence] {
        guard mode == .circle else { return [] }
        // These have no defaults: they come from the owner or from the fleet's policy.
        let deliberate: [Presence] = [.paused, .outsideHours, .dataBudgetSpent]
        return Self.reasons.filter { reason in
            reason == .foreignLoad || reason == .userActive
                || !deliberate.contains(reason) && !explicitLimits.contains(reason)
        }
    }

    func patience(before reason: Presence) -> Interval {
        reason == .foreignLoad ? loadPatience : .zero
    }

    /// The cooldown before work resumes after a given reason for suspending it has ended. Reasons
    /// that end manually or by the clock cannot flap, and need none.
    func restTime(after reason: Presence) -> Interval {
        switch reason {
        case .paused, .outsideHours, .dataBudgetSpent, .userActive: .zero
        default: restTime
        }
    }
}

extension PresencePolicy {
    /// Evaluates one reason to suspend work, such as a low battery, against the sensor readings.
    ///
    /// - Parameter isHeld: Whether the reason is already suspending work. A stricter threshold then
    ///   applies, so that a value near the threshold does not flap.
    func condition(_ reason: Presence, _ signals: Signals, isHeld: Bool) -> Condition {
        let owners = ownersCondition(reason, signals, isHeld: isHeld)
        guard owners != .met, let isMet = fleet.suspends(for: reason, signals) else {
            return owners
        }
        return Condition(isMet)
    }

    /// Evaluates one reason to suspend work by the owner's settings alone, without the fleet's.
    func ownersCondition(_ reason: Presence, _ signals: Signals, isHeld: Bool) -> Condition {
        if reason == .paused { return Condition(mode == .never || signals.pause != nil) }
        guard mode == .auto || mode == .circle || explicitLimits.contains(reason) else {
            return .off
        }
        switch reason {
        case .outsideHours:
            return judge(signals.minuteOfDay, unless: hours.isEmpty) { minute in
                !hours.contains { $0.contains(minute) }
            }
        case .vehicleMoving: return judge(signals.isMoving, unless: runsWhileMoving) { $0 }
        case .notCharging: return judge(signals.isCharging, unless: runsOnBattery) { !$0 }
        case .batteryLow:
            let floor = batteryFloor(isHeld: isHeld)
            // A battery with a charge limit of 80% never gets above that level.
            let isFull = signals.isBatteryFull == true && signals.isCharging != false
            return judge(signals.batteryPercent, unless: batteryPercentMinimum == 0) {
                $0 < floor && !isFull
            }
        case .tooWarm: return warmth(signals, isHeld: isHeld)
        case .meteredLine: return judge(signals.isMetered, unless: runsOnMeteredLine) { $0 }
        case .dataBudgetSpent:
            guard let dailyByteLimit else { return .off }
            return judge(signals.trafficByteCount, unless: false) {
                $0 >= Self.workingPart(of: dailyByteLimit)
            }
        case .userActive:
            guard let userIdleMinimum else { return .off }
            return judge(signals.userIdleSeconds, unless: false) {
                $0 < Int(userIdleMinimum.nanoseconds / 1_000_000_000)
            }
        case .foreignLoad:
            guard let ceiling = loadCeiling(isHeld: isHeld) else { return .off }
            return judge(signals.foreignLoadPercent, unless: false) { $0 > ceiling }
        case .idle, .leaving, .paused: return .off
        }
    }

    /// Work ends a little before a daily limit, which leaves room for handing requests over and for
    /// staying in the swarm until midnight.
    public static func workingPart(of limit: UInt64) -> UInt64 {
        limit - min((limit >> 20) / 32, 128) << 20
    }

    private func judge<Value>(
        _ value: Value?, unless isOff: Bool, _ isMet: (Value) -> Bool
    ) -> Condition {
        if isOff { return .off }
        return value.map { Condition(isMet($0)) } ?? .unreadable
    }

    private func warmth(_ signals: Signals, isHeld: Bool) -> Condition {
        let readings = [
            signals.batteryCelsius.map { $0 > batteryCeiling(isHeld: isHeld) },
            signals.zoneCelsius.map { $0 > zoneCeiling(isHeld: isHeld) },
        ].compactMap { $0 }
        return readings.isEmpty ? .unreadable : Condition(readings.contains(true))
    }

    // MARK: thresholds, stricter while a reason holds

    func loadCeiling(isHeld: Bool) -> Int? {
        foreignLoadPercentMaximum.map { isHeld ? $0 * 3 / 5 : $0 }
    }
    func batteryFloor(isHeld: Bool) -> Int {
        isHeld ? min(100, batteryPercentMinimum + 2) : batteryPercentMinimum
    }
    func batteryCeiling(isHeld: Bool) -> Int { batteryCelsiusMaximum - (isHeld ? 3 : 0) }
    func zoneCeiling(isHeld: Bool) -> Int { zoneCelsiusMaximum - (isHeld ? 5 : 0) }
}

/// Whether one reason to suspend work applies in a single set of sensor readings, before
/// debouncing.
enum Condition: Hashable, Sendable {
    /// The idle detection policy does not check this reason to suspend work.
    case off
    /// The sensor reading needed to evaluate this reason to suspend work is unavailable.
    case unreadable
    case fine
    /// The sensor readings meet the condition for suspending work.
    case met

    init(_ isMet: Bool) { self = isMet ? .met : .fine }
}

/// A daily time window, in minutes since midnight. It wraps past midnight if it ends before it
/// starts.
public struct Hours: Hashable, Sendable, CustomStringConvertible {
    public var start: Int
    public var end: Int

    /// Creates a daily time window from a start and an end in minutes since midnight, both in
    /// `0..<1_440`.
    public init(start: Int, end: Int) {
        precondition((0..<1_440).contains(start) && (0..<1_440).contains(end))
        self.start = start
        self.end = end
    }

    /// Parses a daily time window such as `22:00-07:00` or `22-7`. Returns nil for any other
    /// format.
    public init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let start = Self.minute(parts[0]), let end = Self.minute(parts[1])
        else { return nil }
        self.init(start: start, end: end)
    }

    private static func minute(_ text: Substring) -> Int? {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard (1...2).contains(parts.count), parts.allSatisfy(isClock),
            let hour = UInt8(parts[0]), let minute = parts.count == 2 ? UInt8(parts[1]) : 0,
            minute < 60, hour < 24 || (hour == 24 && minute == 0)
        else { return nil }
        return Int(hour) % 24 * 60 + Int(minute)
    }

    private static func isClock(_ text: Substring) -> Bool {
        (1...2).contains(text.utf8.count) && text.utf8.allSatisfy { (0x30...0x39).contains($0) }
    }

    /// Whether a minute of the day is in the daily time window. If start and end are equal, the
    /// window is the whole day.
    public func contains(_ minute: Int) -> Bool {
        if start == end { return true }
        return start < end
            ? (start..<end).contains(minute) : !(end..<start).contains(minute)
    }

    public var description: String { Self.clock(start) + "-" + Self.clock(end) }

    /// Formats a minute of the day as `22:00`.
    public static func clock(_ minute: Int) -> String {
        let (hour, rest) = minute.quotientAndRemainder(dividingBy: 60)
        return (hour < 10 ? "0" : "") + "\(hour):" + (rest < 10 ? "0" : "") + "\(rest)"
    }
}
