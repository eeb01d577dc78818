/// A time in UTC with its proleptic Gregorian date. All calendar arithmetic is here.
///
/// It avoids `gmtime_r` and `timegm`, which are not pure: they read the environment and the time
/// zone's file, which may count leap seconds.
public struct UTCTime: Hashable, Sendable {
    /// The days since January 1, 1970.
    public let dayNumber: Int
    public let secondOfDay: Int
    public let year: Int
    /// The month and its day, both counted from 1.
    public let month: Int
    public let day: Int

    /// Converts a Unix time, clamped to about a billion years either way so that the year fits in
    /// 32 bits.
    public init(unixSeconds: Int) {
        let seconds = min(max(unixSeconds, -1 << 55), 1 << 55)
        secondOfDay = (seconds % 86_400 + 86_400) % 86_400
        dayNumber = (seconds - secondOfDay) / 86_400
        // Howard Hinnant's civil_from_days: years begin in March, in eras of 400 years.
        let shifted = dayNumber + 719_468
        let era = (shifted >= 0 ? shifted : shifted - 146_096) / 146_097
        let dayOfEra = shifted - era * 146_097
        let yearOfEra =
            (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayFromMarch = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let monthFromMarch = (5 * dayFromMarch + 2) / 153
        day = dayFromMarch - (153 * monthFromMarch + 2) / 5 + 1
        month = (monthFromMarch + 2) % 12 + 1
        year = era * 400 + yearOfEra + (month <= 2 ? 1 : 0)
    }

    /// The start of a date, or nil if there is no such date or the year does not fit in 16 bits.
    public init?(year: Int, month: Int, day: Int) {
        guard Int16(exactly: year) != nil, (1...12).contains(month), (1...31).contains(day) else {
            return nil
        }
        self.init(unixSeconds: 86_400 * (Self.start(ofMonth: month, in: year) + day - 1))
        // February 30 has become a day in March.
        guard self.day == day else { return nil }
    }

    /// The Unix time at which a date that a user typed starts: `2027-01-31`, `2027/1/31` or
    /// `2027.1.31`. Nil if there is no such date, or it is before 1970.
    public static func seconds(ofDate text: some StringProtocol) -> UInt64? {
        let numbers = text.split { "-/.".contains($0) }.map { Int($0) ?? 0 }
        guard numbers.count == 3,
            let start = UTCTime(year: numbers[0], month: numbers[1], day: numbers[2])
        else { return nil }
        return UInt64(exactly: 86_400 * start.dayNumber)
    }

    /// The days since January 1.
    public var dayOfYear: Int { dayNumber - Self.start(ofMonth: 1, in: year) }

    /// The days since Sunday.
    public var weekday: Int { ((dayNumber + 4) % 7 + 7) % 7 }

    /// The date in ISO 8601 form, such as `2027-01-31`.
    public var date: String { "\(year)-\(Self.padded(month))-\(Self.padded(day))" }

    /// The time in RFC 3339 form, such as `2027-01-31T23:59:59Z`.
    public var timestamp: String {
        let clock = [secondOfDay / 3_600, secondOfDay / 60 % 60, secondOfDay % 60]
        return date + "T" + clock.map(Self.padded).joined(separator: ":") + "Z"
    }

    /// The day number of a month's first day, by Howard Hinnant's days_from_civil. Month 13 is
    /// January of the next year.
    static func start(ofMonth month: Int, in year: Int) -> Int {
        let year = month <= 2 ? year - 1 : year
        let era = (year >= 0 ? year : year - 399) / 400
        let yearOfEra = year - era * 400
        let dayFromMarch = (153 * (month <= 2 ? month + 9 : month - 3) + 2) / 5
        let dayOfEra = 365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100 + dayFromMarch
        return era * 146_097 + dayOfEra - 719_468
    }

    private static func padded(_ number: Int) -> String { (number < 10 ? "0" : "") + "\(number)" }
}

/// Formats the UTC date of a Unix time, such as `2027-01-31`.
public func dateText(_ unixSeconds: UInt64) -> String {
    UTCTime(unixSeconds: Int(clamping: unixSeconds)).date
}
