import Primitives
import Simulation
import TestFigures
import Testing

/// Simulates global swarms in which most nodes are behind NAT.
@Suite(.slow) struct InternetTests {
    @Test func `nodes behind NAT find and serve each other, even during a power outage`() {
        var settings = WorldSettings(nodeCount: 50, seed: 1)
        settings.promptInterval = .seconds(2)
        let report = Internet(settings).run()
        show("seed 1: \(report.lookups.foundCount) of \(report.lookups.count) lookups")
        #expect(report.wrong == nil && report.uncoveredSeconds == 0)
        #expect(report.lookups.count > 40 && report.lookups.foundCount == report.lookups.count)
        #expect(report.promptsFinished > 50 && report.promptsFailed == 0)
        #expect(report.chainTime(percent: 95) < .seconds(2))
        #expect(report.falselyOpenCount == 0)
    }

    @Test func `background traffic stays low behind NAT`() {
        var settings = IdleSettings(nodeCount: 24, seed: 1)
        settings.world.isInternet = true
        settings.measureFor = .minutes(20)
        let report = World.rest(settings)
        show("seed 1: \(report.unmetered.bytesPerSecond), \(report.metered.bytesPerSecond) B/s")
        #expect(report.unmetered.bytesPerSecond < 500 && report.metered.bytesPerSecond < 75)
        #expect(report.statesLost == 0)
    }

    @Test func `a hundred times as many nodes add at most two hops to a lookup`() {
        let figures = [1_000, 100_000].map { nodeCount in
            var settings = CoarseWorld.Settings(nodeCount: nodeCount, seed: 1)
            settings.lookupCount = 100
            return CoarseWorld(settings).run()
        }
        #expect(figures.allSatisfy { $0.foundCount == 100 })
        #expect((0.8...2).contains(figures[1].meanHopCount - figures[0].meanHopCount))
    }
}
