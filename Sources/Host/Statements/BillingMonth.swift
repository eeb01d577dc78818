public import Primitives

/// A calendar month in UTC, which is the period that a fleet's statement covers.
public struct BillingMonth: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let days: ClosedRange<CalendarDay>

    public init(containing day: CalendarDay) { days = day.month }

    /// Parses a month such as `2027-01`, `2027/1` or `2027.01`.
    public init?(_ text: some StringProtocol) {
        let date = String(text.trimmingSpaces.map { "/.".contains($0) ? "-" : $0 }) + "-1"
        guard let day = CalendarDay(date) else { return nil }
        self.init(containing: day)
    }

    public var next: BillingMonth { BillingMonth(containing: days.upperBound + 1) }

    /// A month in ISO 8601 form, such as `2027-01`.
    public var description: String { String(days.lowerBound.description.dropLast(3)) }

    public static func < (one: BillingMonth, other: BillingMonth) -> Bool {
        one.days.lowerBound < other.days.lowerBound
    }
}
