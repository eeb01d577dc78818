import Primitives
import Simulation
import TestFigures
import Testing

/// Whole nodes, with everything on, to which nothing happens.
@Suite struct RestTests {
    @Test func `a node at rest says and hears little, and less where each byte costs`() {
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
