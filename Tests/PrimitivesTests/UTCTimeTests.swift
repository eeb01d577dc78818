import Primitives
import Testing

/// Tests calendar arithmetic against values from GNU date.
@Suite struct UTCTimeTests {
    @Test(arguments: [
        (0, "1970-01-01T00:00:00Z", 4, 0),
        (-1, "1969-12-31T23:59:59Z", 3, 364),
        (951_868_799, "2000-02-29T23:59:59Z", 2, 59),
        (1_861_919_999, "2028-12-31T23:59:59Z", 0, 365),
        (4_107_542_400, "2100-03-01T00:00:00Z", 1, 59),
        (253_402_300_800, "10000-01-01T00:00:00Z", 6, 0),
    ])
    func `a Unix time has a timestamp, a weekday and a day of the year`(
        seconds: Int, timestamp: String, weekday: Int, dayOfYear: Int
    ) {
        let time = UTCTime(unixSeconds: seconds)
        #expect(time.timestamp == timestamp)
        #expect(time.weekday == weekday && time.dayOfYear == dayOfYear)
    }

    @Test(arguments: [
        ("2027-01-31", "2027-01-31"), ("2027/1/31", "2027-01-31"), ("2028.2.29", "2028-02-29"),
        ("1970-1-1", "1970-01-01"), ("12027-01-31", "12027-01-31"),
    ])
    func `a typed date may have other separators and no leading zeros`(text: String, date: String) {
        #expect(UTCTime.seconds(ofDate: text).map(dateText) == date)
    }

    @Test(arguments: [
        "", "2027-01", "2027-01-31-1", "2027-02-29", "2027-04-31", "2027-13-01", "2027-01-00",
        "1969-12-31", "x-01-01", "40000-01-01", "9223372036854775807-01-01",
    ])
    func `typed text that is no date is refused`(text: String) {
        #expect(UTCTime.seconds(ofDate: text) == nil)
    }
}
