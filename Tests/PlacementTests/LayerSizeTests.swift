import Placement
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Gigabyte-sized layers of very different sizes, on nodes that can hold only a few.
@Suite struct LayerSizeTests {
    /// The sizes of three dense and twelve MoE layers, like the start of DeepSeek V3.
    private static let layers: [UInt64] =
        Array(repeating: 328_000_000, count: 3) + Array(repeating: 6_470_000_000, count: 12)

    @Test(arguments: [1, 2, 3, 4, 5, 6] as [UInt64])
    func `the one node that has room for the small layers beside its share gets them`(
        seed: UInt64
    ) {
        // Each node has room for three large layers, and one also has room for the small ones.
        var memories: [UInt64] = [19_500_000_000, 20_500_000_000, 19_600_000_000, 19_700_000_000]
        memories.swapAt(1, Int(seed % 4))
        let network = PlacementNetwork(
            layerByteCounts: Self.layers, memories: memories, seed: seed)
        network.loadTime = (.seconds(5), .seconds(20))
        let time = network.run(atMost: .minutes(5)) { network.fewest >= 1 }
        show("sizes: seed \(seed): covered after \(time?.milliseconds ?? 0) ms")
        #expect(time != nil, "seed \(seed): \(network.holderCounts)")
        let moves = network.moveCount
        network.run(for: .minutes(3))
        #expect(network.fewest == 1)
        #expect(network.moveCount == moves)
    }
    @Test func `a model that nodes hold all of is not too large for them, in whatever order`() {
        let model = WantedModel(
            model: Digest(.zero), layerCount: 3, layerByteCounts: [1 << 20, 2 << 20, 3 << 20],
            endsByteCount: 0)
        func node(_ number: UInt64, holding layer: Int?, mebibytes: UInt64) -> Neighbor {
            let layers = layer.map { LayerRange($0, $0 + 1) } ?? LayerRange(0, 0)
            let holding = Holding(
                model: model.model, layers: layers, layerCount: 3, hasEnds: false)
            return Neighbor(
                id: NodeID(Bytes32(first: number, second: 0, third: 0, fourth: 0)),
                holdings: [holding], pending: [], presence: .idle,
                memoryByteCount: mebibytes << 20,
                memoryUsedByteCount: layer == nil ? 0 : mebibytes << 20)
        }
        let nodes = [
            node(1, holding: 2, mebibytes: 3), node(2, holding: 1, mebibytes: 2),
            node(3, holding: 0, mebibytes: 1),
        ]
        #expect(model.room(at: nodes) == (6 << 20, 0))
        // Without the middle node, the last layers do not fit.
        #expect(model.room(at: [nodes[0], nodes[2]]) == (4 << 20, 3 << 20))
    }
}
