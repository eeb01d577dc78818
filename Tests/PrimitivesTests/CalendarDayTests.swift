import Primitives
import Testing

/// Tests UTC dates against values from Python's `datetime.date`.
@Suite struct CalendarDayTests {
    @Test(arguments: [
        ("1970-01-01", 0), ("1972-02-29", 789), ("1999-12-31", 10_956), ("2000-02-29", 11_016),
        ("2000-03-01", 11_017), ("2028-12-31", 21_549), ("2100-02-28", 47_540),
        ("2100-03-01", 47_541), ("2400-02-29", 157_113), ("9999-12-31", 2_932_896),
    ])
    func `a date and its number convert both ways`(text: String, number: Int) {
        #expect(CalendarDay(text)?.number == number)
        #expect(CalendarDay(number: number).description == text)
        #expect(CalendarDay(unixSeconds: UInt64(number) * 86_400 + 86_399).number == number)
    }

    @Test func `every 97th day up to the year 9999 has Python's date`() {
        var checksum: UInt64 = 0
        for number in stride(from: 0, through: CalendarDay.last.number, by: 97) {
            let (year, month, day) = CalendarDay(number: number).parts
            checksum = checksum &* 31 &+ UInt64(year * 10_000 + month * 100 + day)
        }
        #expect(checksum == 12_968_910_784_506_612_056)
    }

    @Test(arguments: [
        "", "2027-01", "2027-02-29", "2100-02-29", "2027-04-31", "2027-13-01", "2027-00-10",
        "2027-01-00", "1969-12-31", "10000-01-01", "2027-01-01-", "2027-1-x",
    ])
    func `text that is no date is refused`(text: String) { #expect(CalendarDay(text) == nil) }

    @Test func `a month ends on its last day, and arithmetic stays in range`() {
        #expect(CalendarDay("2028-02-10")?.month.lowerBound == CalendarDay("2028-02-01"))
        #expect(CalendarDay("2028-02-10")?.month.upperBound == CalendarDay("2028-02-29"))
        #expect(CalendarDay.first + -1 == .first && CalendarDay.last + 1 == .last)
        #expect(CalendarDay(unixSeconds: .max) == .last)
    }
}
