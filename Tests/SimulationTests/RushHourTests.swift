import Primitives
import Simulation
import TestFigures
import Testing

struct RushHourTests {
    @Test(.slow) func `complete nodes among light ones serve at half load, and no DHT node is hot`()
        throws
    {
        var settings = WorldSettings(nodeCount: 40, seed: 1)
        (settings.roughFor, settings.lossPerMillion) = (.minutes(1), 10_000)
        let report = RushHour(settings, lightCount: 1_500).run()
        let (median, most) = (
            try #require(report.queryCounts.percentile(50)), report.queryCounts.last ?? 0
        )
        show("load \(report.load), DHT queries: median \(median), most \(most)")
        #expect(report.wrong == nil && report.failedCount == 0 && report.departureCount > 0)
        #expect((0.3...0.7).contains(report.load))
        #expect(try #require(report.chainTimes.percentile(95)) < .seconds(2))
        // More than the complete nodes alone could fill.
        #expect(report.tableCount > 50)
        #expect(
            report.nicheSearches.count > 0
                && report.nicheSearches.foundCount == report.nicheSearches.count)
        #expect(median > 0 && most <= 20 * median)
    }
}
