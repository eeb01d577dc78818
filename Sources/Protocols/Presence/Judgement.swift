public import Primitives
public import Wire

/// The evaluation of one reason to suspend work: its state, the policy's requirement, and the
/// remedy.
public struct Judgement: Hashable, Sendable {
    /// The state of one reason to suspend work, such as a low battery, as idle detection reports it
    /// to the user.
    public enum Outcome: String, Hashable, Sendable {
        /// The idle detection policy does not check this reason to suspend work.
        case off
        /// This machine has no sensor with which to evaluate this reason to suspend work.
        case unreadable
        case fine
        /// A condition for suspending work is met, but has not lasted long enough to take effect.
        case pending
        /// An idle detection condition, such as high CPU load, is currently suspending the node's
        /// work for others.
        case held
        /// A condition that suspended work has ended, and the cooldown before work resumes is
        /// running.
        case resting
    }

    public var reason: Presence
    public var outcome: Outcome
    /// What the idle detection policy requires for the node to work, as a clause such as `other
    /// programs' load is at most 25%`.
    public var demand: String
    /// A sentence that tells the user what would have to change for this reason to stop suspending
    /// work; empty if nothing does.
    public var remedy: String
}

extension Presence {
    /// Describes a node's availability, such as `suspended because the battery is low`, as a phrase
    /// that completes "the node is" or "it would be".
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
    /// Evaluates every reason to suspend work for display to the user, in order of precedence.
    public func judgements(at now: Instant) -> [Judgement] {
        zip(PresencePolicy.reasons, standings).map { reason, standing in
            let condition = policy.condition(reason, signals, isHeld: standing.holds)
            let (outcome, seconds) = outcome(standing, condition, of: reason, at: now)
            let remedy: String
            switch outcome {
            case .held where policy.ownersCondition(reason, signals, isHeld: true) != .met:
                remedy = "Wait, or ask the fleet's operator to change its policy."
            case .held: remedy = policy.remedy(reason, signals)
            case .resting: remedy = "The cooldown ends in \(durationText(seconds: seconds))."
            case .pending:
                remedy = "Suspends work in \(durationText(seconds: seconds)) if it continues."
            case .off, .unreadable, .fine: remedy = ""
            }
            return Judgement(
                reason: reason, outcome: outcome, demand: demand(reason), remedy: remedy)
        }
    }

    /// Describes what the owner and the fleet require so that a reason does not suspend work.
    private func demand(_ reason: Presence) -> String {
        guard let fleets = policy.fleet.demand(reason) else { return policy.demand(reason) }
        let isOwners = policy.ownersCondition(reason, signals, isHeld: false) != .off
        return isOwners ? "\(policy.demand(reason)), and \(fleets)" : fleets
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
    /// Describes what the idle detection policy requires so that a given reason does not suspend
    /// work, such as `the vehicle is stationary`, whether or not that is currently true.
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

    /// Tells the user what has to change for a reason to stop suspending work, such as `Plug in the
    /// computer`.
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
