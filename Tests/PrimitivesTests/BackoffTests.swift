import Primitives
import Testing

@Suite struct BackoffTests {
    @Test func `waits double up to their bound, and start over after a reset`() {
        var backoff = Backoff(Interval.seconds(5)...Interval.seconds(30))
        let waits = (0..<5).map { _ in backoff.next() }
        #expect(waits == [5, 10, 20, 30, 30].map(Interval.seconds))
        backoff.reset()
        #expect(backoff.wait == .seconds(5))
    }

    @Test(arguments: [(0, 3), (2, 12), (5, 60), (64, 60), (Int.max, 60)])
    func `any number of doublings stays within the limit`(count: Int, seconds: Int) {
        #expect(Interval.seconds(3).doubled(count, upTo: .minutes(1)) == .seconds(seconds))
    }
}
