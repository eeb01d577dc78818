import Testing
import Wire

/// Tests exact amounts of money. The expected values were computed with Python's integers.
@Suite struct MoneyTests {
    @Test func `a million units earn the rate`() {
        #expect(Money(milliunits: 1_000_000_000, rate: 2_500_000).description == "2.500000")
        #expect(Money(milliunits: 123_456_789, rate: 987_654).description == "0.121932")
        #expect(Money().description == "0.000000")
        #expect(Money(micros: 1_000_001).description == "1.000001")
    }

    @Test func `amounts too small to show still add up`() {
        let crumb = Money(milliunits: 1, rate: 999_999)
        var sum = Money()
        for _ in 0..<3_000 { sum += crumb }
        #expect(crumb.micros == 0 && sum.micros == 2)
        #expect(sum == Money(milliunits: 3_000, rate: 999_999))
    }

    @Test func `the largest amounts saturate instead of trapping`() {
        var sum = Money(milliunits: .max, rate: .max)
        sum += sum
        #expect(sum.micros == .max && sum.description == "18446744073709.551615")
    }
}
