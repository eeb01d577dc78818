import Primitives
import Simulation
import TestFigures
import Testing

struct RolloutTests {
    @Test(.slow, arguments: [1, 2] as [UInt64])
    func `a new model reaches a swarm from a few copies of its hub`(shareCount: UInt64) {
        var settings = WorldSettings(nodeCount: 20, seed: 1)
        let size = ModelSize("new", layers: [(8, 20)], endsMegabytes: 40)
        (settings.size, settings.roughFor) = (size, .hours(1))
        settings.memoryByteCounts = [size.byteCount / shareCount + 1_000_000]
        let report = World.rollout(settings)
        show("\(report.hubCopyCount) copies, the last node after \(report.readyTimes.suffix(1))")
        #expect(report.readyTimes.count == 20 && report.hubCopyCount <= 5)
    }

    @Test(.slow) func `outdated states of neighbors don't send more nodes to the hub`() {
        var settings = WorldSettings(nodeCount: 100, seed: 1)
        let size = ModelSize("new", layers: [(32, 2)], endsMegabytes: 2)
        (settings.size, settings.roughFor) = (size, .seconds(20))
        settings.memoryByteCounts = [2 * size.byteCount]
        let count = World.rollout(settings).hubCopyCount
        show("\(count) copies")
        #expect((1...3.5).contains(count))
    }
}
