import Primitives
import Simulation
import TestFigures
import Testing

struct FleetDayTests {
    private func settings(from minute: Int) -> DaySettings {
        var day = DaySettings(carCount: 16, seed: 1, model: DaySettings.Model.known[0])
        (day.start, day.warmUp, day.length) = (.minutes(minute), .minutes(5), .minutes(10))
        return day
    }

    @Test(.slow) func `batches fill the cars that stay, and chats still get through`() throws {
        var day = settings(from: 6 * 60 + 55)
        day.chatLoad = 0.05
        let report = FleetDay(day).run()
        show("\(report.total), \(report.departureCount) departures, \(report.firstTokenTimes)")
        #expect(report.total.shareOfIdle(.delivered) > 0.75 && report.departureCount > 0)
        #expect(report.failedCount == 0 && report.refusedCount == 0 && report.violationCount == 0)
        #expect(report.runningCount > 0 && report.runningTokenCount > 0)
        #expect(Double(report.runningTokenCount) < report.total[.delivered])
        #expect(try #require(report.firstTokenTimes.percentile(50)) < .seconds(60))
    }

    @Test(.slow) func `the cars stay busy while their gateway is cut off, and deliver afterward`() {
        var day = settings(from: 60)
        (day.carCount, day.warmUp, day.length, day.outage) = (
            6, .minutes(10), .minutes(25), .minutes(20)
        )
        let report = FleetDay(day).run()
        show("\(report.total), \(report.finishedShare) finished")
        #expect(report.total.shareOfIdle(.unused) < 0.02 && report.finishedShare > 0.85)
    }

    @Test(.slow, arguments: 1...UInt64(4))
    func `liars deliver nothing, and a dishonest gateway gets no honest car convicted`(seed: UInt64)
    {
        var day = settings(from: 60)
        (day.seed, day.warmUp, day.length) = (seed, .minutes(2), .hours(2))
        (day.requestCount, day.liarsPerMillion, day.liesPerMillion) = (1_500, 130_000, 1_000_000)
        day.setTokenCounts(prompt: 20, response: 10)
        let report = FleetDay(day).run()
        show("\(report.batch), \(report.convictedCount) of \(report.liarCount) liars")
        #expect(report.batch.isFinished && report.batch.deliveredCount == 1_500)
        #expect(report.batch.wrongCount == 0 && report.convictedCount > 0)
        #expect(report.falseConvictionCount == 0 && report.refutedCount > 0)
    }

    @Test(.slow) func `at twice the capacity, the excess is refused and the rest completes`() throws
    {
        var day = settings(from: 60)
        (day.hasBatch, day.chatLoad) = (false, 2)
        let report = FleetDay(day).run()
        show("\(report.total), \(report.refusedCount) refused")
        #expect(report.total.shareOfIdle(.delivered) > 0.75 && report.failedCount == 0)
        #expect(try #require(report.refusalTimes.last) < .seconds(20))
    }
}
