import Primitives
import Testing

@Suite struct TimeLeftTests {
    private func at(_ second: Int) -> Instant { .origin + .seconds(second) }

    @Test func `the estimate forgets a slow start`() {
        var estimate = TimeLeft()
        for second in 0...200 {
            let done = second < 100 ? second : 100 + (second - 100) * 1_000
            estimate.record(remaining: Double(150_100 - done), at: at(second))
        }
        #expect(estimate.rate(at: at(200)) == 1_000)
        #expect(estimate.seconds(at: at(200)) == 50)
    }

    @Test func `there is no estimate before the rate has settled, or without progress`() {
        var estimate = TimeLeft(settleTime: .seconds(3))
        estimate.record(remaining: 10, at: at(0))
        #expect(estimate.seconds(at: at(9)) == nil)
        estimate.record(remaining: 9, at: at(1))
        #expect(estimate.seconds(at: at(2)) == nil)
        #expect(estimate.seconds(at: at(3)) == 27)
    }

    @Test func `more work starts the estimate over`() {
        var estimate = TimeLeft()
        for (second, remaining) in [100.0, 50, 80, 78].enumerated() {
            estimate.record(remaining: remaining, at: at(second))
        }
        #expect(estimate.seconds(at: at(3)) == 39)
    }
}
