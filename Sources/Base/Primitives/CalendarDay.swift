/// A date in UTC, from 1970 to 9999. Work is accounted for by such days.
public struct CalendarDay: Hashable, Comparable, Sendable {
    /// The date as a count of days since January 1, 1970.
    public let number: Int

    public static let first = CalendarDay(number: 0)
    public static let last = CalendarDay(number: .max)

    /// Creates the date that is `number` days after January 1, 1970, clamped to the valid range.
    public init(number: Int) { self.number = min(max(number, 0), 2_932_896) }

    public init(unixSeconds: UInt64) { self.init(number: Int(unixSeconds / 86_400)) }

    /// Creates a date from its parts, or returns nil if there is no such date.
    public init?(year: Int, month: Int, day: Int) {
        guard (1970...9999).contains(year), let start = UTCTime(year: year, month: month, day: day)
        else { return nil }
        number = start.dayNumber
    }

    /// Parses a date such as `2027-01-31`.
    public init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Int($0) }
        guard parts.count == 3, numbers.count == 3 else { return nil }
        self.init(year: numbers[0], month: numbers[1], day: numbers[2])
    }

    private var start: UTCTime { UTCTime(unixSeconds: 86_400 * number) }

    public var parts: (year: Int, month: Int, day: Int) {
        let start = start
        return (start.year, start.month, start.day)
    }

    /// The first and last day of the calendar month that contains this date.
    public var month: ClosedRange<CalendarDay> {
        let (year, month, day) = parts
        let last = CalendarDay(number: UTCTime.start(ofMonth: month + 1, in: year) - 1)
        return self + (1 - day)...last
    }

    public static func + (day: CalendarDay, count: Int) -> CalendarDay {
        CalendarDay(number: day.number + count)
    }

    public static func < (one: CalendarDay, other: CalendarDay) -> Bool {
        one.number < other.number
    }
}

extension CalendarDay: CustomStringConvertible {
    /// The date in ISO 8601 form, such as `2027-01-31`.
    public var description: String { start.date }
}

extension ByteReader {
    public mutating func readDay() throws(WireError) -> CalendarDay {
        let number = Int(try readUInt32())
        guard number <= CalendarDay.last.number else { throw .invalid }
        return CalendarDay(number: number)
    }
}

extension ByteWriter {
    public mutating func write(_ day: CalendarDay) { write(UInt32(day.number)) }
}
