import Primitives
import Simulation
import TestFigures
import Testing

/// Simulates a model that is far larger than any one neighborhood can hold.
@Suite struct NearAndFarTests {
    @Test(.slow, arguments: [5, 6, 7] as [UInt64])
    func `nearby holders are found by gossip and distant ones in the DHT`(seed: UInt64) {
        var settings = WorldSettings(nodeCount: 48, seed: seed)
        settings.isCalm = true
        settings.layerCount = 24
        settings.layersPerNode = 1
        settings.activeViewCount = 4
        settings.neighbourhoodCount = 12
        settings.promptInterval = .seconds(1)
        let world = World(settings)
        world.run(for: .seconds(45))
        // No node sees a holder for every layer, yet every request completes.
        #expect(world.gapViewCount == 48)
        #expect(world.isCovered(times: 1))
        var failures: [String] = []
        world.watchFailures { failures.append($0) }
        let before = world.promptCounts
        world.run(for: .seconds(30))
        let after = world.promptCounts
        show(
            "far: seed \(seed): \(after.finished - before.finished) answered,",
            "\(after.failed - before.failed) not")
        #expect(after.finished - before.finished >= 15)
        #expect(after.failed == before.failed, "seed \(seed): \(failures)")
        #expect(world.wrong == nil)
    }
}
