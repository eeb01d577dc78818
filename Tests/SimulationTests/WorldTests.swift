import Primitives
import Simulation
import TestFigures
import Testing

/// Runs simulated worlds of production nodes. A failure prints the settings that reproduce it.
@Suite struct WorldTests {
    private func run(
        _ nodeCount: Int, seed: UInt64, _ change: (inout WorldSettings) -> Void = { _ in }
    ) -> (WorldReport, Comment) {
        var settings = WorldSettings(nodeCount: nodeCount, seed: seed)
        settings.roughFor = .seconds(15)
        change(&settings)
        let report = World(settings).run()
        let defaults = Mirror(reflecting: WorldSettings(nodeCount: nodeCount, seed: seed)).children
        let changes = zip(Mirror(reflecting: settings).children, defaults)
            .filter { "\($0.value)" != "\($1.value)" }
            .map { changed, _ in "\(changed.label ?? "") = \(changed.value)" }
        let start = "WorldSettings(nodeCount: \(nodeCount), seed: \(seed))"
        return (report, "repeat with \(start) and \(changes); \(report.verdict)")
    }

    @Test(.slow, arguments: [UInt64](1...4))
    func `a world with loss, churn and partitions converges after the faults end`(seed: UInt64) {
        let (report, settings) = run(16, seed: seed)
        #expect(report.verdict == .converged, settings)
        #expect(report.promptsFinished > 5, settings)
    }

    @Test func `a world without faults completes its requests`() {
        let (report, settings) = run(12, seed: 7) { $0.isCalm = true }
        #expect(report.verdict == .converged, settings)
        #expect(report.crashCount == 0 && report.promptsFinished > 5, settings)
        // Half of the prompts share a prefix with an earlier one, so prefix caches get hits.
        #expect(report.keptStepCount > 5, settings)
    }

    @Test(.slow) func `a world converges with views much smaller than the swarm`() {
        let (report, settings) = run(32, seed: 3) { settings in
            settings.isCalm = true
            settings.activeViewCount = 4
            settings.neighbourhoodCount = 16
        }
        #expect(report.verdict == .converged, settings)
    }

    @Test(.slow, arguments: [UInt64](1...4))
    func `losing stages causes no wrong, hung or leaked requests`(seed: UInt64) {
        let (report, settings) = run(16, seed: seed) { settings in
            settings.isCalm = true
            settings.stageLossInterval = .milliseconds(700)
            settings.promptInterval = .milliseconds(200)
        }
        #expect(report.verdict == .converged, settings)
        #expect(report.stagesLostCount > 10 && report.promptsFinished > 20, settings)
        #expect(report.keptStepCount > 5, settings)
        // A request may fail with missing layers only if some layer really had no holder.
        #expect(report.promptsFailedCovered == 0, settings)
    }

    @Test(.slow, arguments: [UInt64](1...4))
    func `rebalancing never drops a layer below two holders`(seed: UInt64) {
        var settings = WorldSettings(nodeCount: 12, seed: seed)
        settings.isCalm = true
        settings.layerCount = 6
        settings.layersPerNode = 1
        let world = World(settings)
        let time = world.run(atMost: .seconds(20)) { world.isCovered(times: 2) }
        #expect(time != nil)
        show("covered twice after \(time?.milliseconds ?? 0) ms")
        let loss = world.run(atMost: .seconds(30)) { !world.isCovered(times: 2) }
        #expect(loss == nil, "after \(loss?.milliseconds ?? 0) ms")
    }

    @Test(.slow) func `the same seed gives the same digest, and another seed a different one`() {
        let first = run(10, seed: 11).0
        let again = run(10, seed: 11).0
        let other = run(10, seed: 12).0
        #expect(first == again)
        #expect(first.digest != other.digest)
    }
}
