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
