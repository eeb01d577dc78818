public import Primitives
public import Wire

/// The evaluation of one reason to suspend work: its state, the policy's requirement, and the
/// remedy.
public struct Judgement: Hashable, Sendable {
    /// The current state of a reason.
    public enum Outcome: String, Hashable, Sendable {
        /// The policy does not check this condition.
        case off
        /// This machine has no sensor for the condition.
        case unreadable
        case fine
        /// The condition is met, but has not lasted long enough yet.
        case pending
        /// The condition is suspending work.
        case held
        /// The condition has ended, and the cooldown is running.
        case resting
    }

    public var reason: Presence
    public var outcome: Outcome
    /// The policy's requirement as a clause, such as `other programs' load is at most 25%`.
    public var demand: String
    /// A sentence that says what would have to change; empty if nothing does.
    public var remedy: String
}

extension Presence {
    /// Describes the state as a phrase that completes "the node is" or "it would be".
    public var clause: String {
        switch self {
        case .idle: "idle"
        case .paused: "paused"
        case .leaving: "shutting down"
        case .userActive: "suspended because someone is using this computer"
        case .foreignLoad: "suspended because other programs are using the CPU"
        case .batteryLow: "suspended because the battery is low"
        case .notCharging: "suspended because this computer is on battery power"
        case .tooWarm: "suspended because this computer is too warm"
        case .meteredLine: "suspended because the connection is metered"
        case .dataBudgetSpent: "suspended because today's data limit has been reached"
        case .outsideHours: "suspended because it is outside the allowed hours"
        case .vehicleMoving: "suspended because the vehicle is moving"
        }
    }
}

extension PresenceCore {
    /// Evaluates every reason, in order of precedence.
    public func judgements(at now: Instant) -> [Judgement] {
        zip(PresencePolicy.reasons, standings).map { reason, standing in
            let condition = policy.condition(reason, signals, isHeld: standing.holds)
            let (outcome, seconds) = outcome(standing, condition, of: reason, at: now)
            let remedy: String
            switch outcome {
            case .held: remedy = policy.remedy(reason, signals)
            case .resting: remedy = "The cooldown ends in \(durationText(seconds: seconds))."
            case .pending:
                remedy = "Suspends work in \(durationText(seconds: seconds)) if it continues."
            case .off, .unreadable, .fine: remedy = ""
            }
            return Judgement(
                reason: reason, outcome: outcome, demand: policy.demand(reason), remedy: remedy)
        }
    }

    private func outcome(
        _ standing: Standing, _ condition: Condition, of reason: Presence, at now: Instant
    ) -> (Judgement.Outcome, seconds: Int) {
        switch standing {
        case .held: return (.held, 0)
        case .resting(let until): return (.resting, seconds(until.since(now)))
        case .pending(let since):
            return (.pending, seconds((since + policy.patience(before: reason)).since(now)))
        case .clear:
            switch condition {
            case .off: return (.off, 0)
            case .unreadable: return (.unreadable, 0)
            case .fine, .met: return (.fine, 0)
            }
        }
    }

    private func seconds(_ interval: Interval) -> Int {
        Int((interval.nanoseconds + 999_999_999) / 1_000_000_000)
    }
}

extension PresencePolicy {
    /// The policy's requirement for a reason, whether or not it is currently met.
    func demand(_ reason: Presence) -> String {
        switch reason {
        case .paused: "the owner has not paused the node"
        case .outsideHours:
            hours.isEmpty
                ? "any time of day"
                : "the time is within " + hours.map(\.description).joined(separator: ", ")
        case .vehicleMoving: "the vehicle is stationary"
        case .notCharging: "the computer is on external power"
        case .batteryLow: "the battery is at \(batteryPercentMinimum)% or more, or is full"
        case .tooWarm:
            "the battery is at most \(batteryCelsiusMaximum) C, every zone at most "
                + "\(zoneCelsiusMaximum) C"
        case .meteredLine: "the connection is not metered"
        case .dataBudgetSpent:
            dailyByteLimit.map { "today's traffic is below \($0) bytes" } ?? "no data limit"
        case .userActive:
            userIdleMinimum.map {
                "no terminal input for \(durationText(seconds: Int($0.milliseconds / 1_000)))"
            }
                ?? "user activity is allowed"
        case .foreignLoad:
            foreignLoadPercentMaximum.map { "other programs' load is at most \($0)%" } ?? "any load"
        case .idle, .leaving: ""
        }
    }

    /// Describes what has to change for a reason to end.
    func remedy(_ reason: Presence, _ signals: Signals) -> String {
        switch reason {
        case .paused:
            switch signals.pause {
            case .secondsLeft(let seconds):
                "Run bored resume, or wait another \(durationText(seconds: seconds))."
            case .untilResumed: "Run bored resume."
            case nil: "Use --run auto or --run always."
            }
        case .outsideHours:
            "It is " + Hours.clock(signals.minuteOfDay ?? 0) + ". Wait, or change --hours."
        case .vehicleMoving: "Park the vehicle, or use --while-moving."
        case .notCharging: "Plug in the computer, or use --on-battery."
        case .batteryLow:
            "Charge from \(signals.batteryPercent ?? 0)% to \(batteryFloor(isHeld: true))%, "
                + "or lower --battery."
        case .tooWarm: warmthRemedy(signals)
        case .meteredLine: "Switch to an unmetered connection, or use --on-metered."
        case .dataBudgetSpent: "Wait until midnight, or raise --daily-data."
        case .userActive: "Leave all terminals idle for a while, or change --user-idle."
        case .foreignLoad:
            "Reduce other programs' load from \(signals.foreignLoadPercent ?? 0)% to "
                + "\(loadCeiling(isHeld: true) ?? 0)%, or raise --foreign-load."
        case .idle, .leaving: ""
        }
    }

    private func warmthRemedy(_ signals: Signals) -> String {
        if let battery = signals.batteryCelsius, battery > batteryCeiling(isHeld: true) {
            return
                "Let the battery cool from \(battery) C to \(batteryCeiling(isHeld: true)) C, "
                + "or raise --battery-celsius."
        }
        return "Let the hottest zone cool from \(signals.zoneCelsius ?? 0) C to "
            + "\(zoneCeiling(isHeld: true)) C, or raise --zone-celsius."
    }
}
