import Wire

/// The hours and the daily traffic to which a fleet's policy limits a node's work for others.
public struct FleetLimits: Hashable, Sendable {
    private let hours: [Hours]
    private let dailyByteLimit: UInt64?

    public init(hours: [Hours] = [], dailyByteLimit: UInt64? = nil) {
        (self.hours, self.dailyByteLimit) = (hours, dailyByteLimit)
    }

    /// Whether a fleet's policy suspends a node's work for this reason, or nil if it has no such
    /// limit.
    func suspends(for reason: Presence, _ signals: Signals) -> Bool? {
        switch reason {
        case .outsideHours where !hours.isEmpty:
            signals.minuteOfDay.map { minute in !hours.contains { $0.contains(minute) } }
        case .dataBudgetSpent:
            dailyByteLimit.map {
                signals.trafficByteCount ?? 0 >= PresencePolicy.workingPart(of: $0)
            }
        default: nil
        }
    }

    /// Describes a fleet's limit behind a reason to suspend work, or returns nil if it has none.
    func demand(_ reason: Presence) -> String? {
        switch reason {
        case .outsideHours where !hours.isEmpty:
            "the time is within the fleet's " + hours.map(\.description).joined(separator: ", ")
        case .dataBudgetSpent:
            dailyByteLimit.map { "today's traffic is below the fleet's \($0) bytes" }
        default: nil
        }
    }
}
