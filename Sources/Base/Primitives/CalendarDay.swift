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
        guard (1970...9999).contains(year), (1...12).contains(month),
            (1...Self.length(ofMonth: month, in: year)).contains(day)
        else { return nil }
        let before = (1..<month).reduce(0) { $0 + Self.length(ofMonth: $1, in: year) }
        number = Self.start(ofYear: year) + before + day - 1
    }

    /// Parses a date such as `2027-01-31`.
    public init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Int($0) }
        guard parts.count == 3, numbers.count == 3 else { return nil }
        self.init(year: numbers[0], month: numbers[1], day: numbers[2])
    }

    public var parts: (year: Int, month: Int, day: Int) {
        var year = 1970 + number / 366
        while Self.start(ofYear: year + 1) <= number { year += 1 }
        var (month, rest) = (1, number - Self.start(ofYear: year))
        while rest >= Self.length(ofMonth: month, in: year) {
            rest -= Self.length(ofMonth: month, in: year)
            month += 1
        }
        return (year, month, rest + 1)
    }

    /// The first and last day of the calendar month that contains this date.
    public var month: ClosedRange<CalendarDay> {
        let (year, month, day) = parts
        return self + (1 - day)...self + (Self.length(ofMonth: month, in: year) - day)
    }

    public static func + (day: CalendarDay, count: Int) -> CalendarDay {
        CalendarDay(number: day.number + count)
    }

    public static func < (one: CalendarDay, other: CalendarDay) -> Bool {
        one.number < other.number
    }

    private static func start(ofYear year: Int) -> Int {
        func leapYears(before year: Int) -> Int {
            (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400
        }
        return 365 * (year - 1970) + leapYears(before: year) - leapYears(before: 1970)
    }

    private static func length(ofMonth month: Int, in year: Int) -> Int {
        guard month != 2 else { return start(ofYear: year + 1) - start(ofYear: year) - 337 }
        return [4, 6, 9, 11].contains(month) ? 30 : 31
    }
}

extension CalendarDay: CustomStringConvertible {
    /// The date in ISO 8601 form, such as `2027-01-31`.
    public var description: String {
        let (year, month, day) = parts
        return "\(year)-\(month < 10 ? "0" : "")\(month)-\(day < 10 ? "0" : "")\(day)"
    }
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
