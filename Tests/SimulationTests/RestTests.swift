import Primitives
import Simulation
import TestFigures
import Testing

/// Measures the background traffic of complete nodes in an idle swarm.
@Suite struct RestTests {
    @Test(.slow) func `background traffic is low, and lower still on metered connections`() {
        var settings = IdleSettings(nodeCount: 12, seed: 1)
        settings.measureFor = .minutes(30)
        let report = World.rest(settings)
        show(
            "rest: \(report.unmetered.bytesPerSecond) B/s,",
            "metered \(report.metered.bytesPerSecond) B/s")
        #expect(report.unmetered.nodeCount == 10 && report.metered.nodeCount == 2)
        #expect(report.unmetered.bytesPerSecond < 500)
        #expect(report.metered.bytesPerSecond < 50)
        #expect(report.statesLost == 0)
    }
}
