import Placement
import Primitives
import Testing
import Wire

/// Qwen3-4B in Q4_K_M on desktops of 8 GB, of which the system takes 1.5. The first stores it.
@Suite struct `a layout for a long context` {
    private static let layerByteCount: UInt64 = 60_600_000

    /// Each of the 36 layers caches keys and values for 8 heads of 128 Float16 values.
    private func needs(_ positionCount: Int) -> [LayerNeeds] {
        let layer = LayerNeeds(
            byteCount: Self.layerByteCount, weightCount: 100_925_440,
            cacheByteCount: UInt64(min(positionCount, 40_960)) * 2 * 8 * 128 * 2)
        return Array(repeating: layer, count: 36)
    }

    /// Speeds are in billions of weights per second.
    private func desktops(_ speeds: [UInt64]) -> [LayoutComputer] {
        let ceiling = MemoryBudget.ceiling(of: 8_000_000_000)
        let budget = MemoryBudget(total: 8_000_000_000, available: 6_500_000_000, ceiling: ceiling)
        var random = SeededRandom(seed: 1)
        return speeds.enumerated().map { index, speed in
            var capacity = Capacity(for: Digest(.zero))
            capacity.weightsPerSecond = speed * 1_000_000_000
            capacity.memoryByteCount = budget.offer
            capacity.freeByteCount = budget.offer
            capacity.cacheByteCount = ceiling
            capacity.usableByteCount = budget.usable
            capacity.diskByteCount = .max
            capacity.isStored = Array(repeating: index == 0, count: 36)
            var computer = LayoutComputer(NodeID(Bytes32(random: &random)), capacity)
            computer.isLocal = index == 0
            return computer
        }
    }

    private func layout(_ computers: [LayoutComputer], for count: Int) throws -> Layout {
        try #require(LayoutPlanner(computers, needs: needs).layout(for: count))
    }

    /// The computers after they have carried out the layout for a context.
    private func settled(_ computers: [LayoutComputer], for count: Int) throws -> [LayoutComputer] {
        let layout = try layout(computers, for: count)
        return computers.map { before in
            var computer = before
            computer.held = layout.share(of: computer.id)
            computer.loaded = computer.held
            for layer in computer.held.range { computer.capacity.isStored[layer] = true }
            return computer
        }
    }

    private func limit(_ computers: [LayoutComputer]) -> Int {
        LayoutPlanner(computers, needs: needs).positionCountMaximum
    }

    @Test func `gives one computer's KV cache what the weights leave`() {
        #expect(limit(desktops([40])) == (5_700_000_000 - 36 * 60_600_000) / (36 * 4_096))
    }

    @Test(arguments: [(0, 1), (23_000, 1), (24_000, 2), (32_000, 2), (40_960, 2)])
    func `takes only the computers that it needs`(positionCount: Int, count: Int) throws {
        let all = try settled(desktops([40, 40, 40]), for: positionCount)
        let stages = try layout(all, for: positionCount).stages
        #expect(stages.count == count)
        #expect(LayoutPlanner(all, needs: needs).fits(positionCount, on: stages))
    }

    @Test(arguments: [[40, 40, 40], [40, 10, 10], [10, 40, 20]] as [[UInt64]])
    func `stays while short and long prompts alternate`(speeds: [UInt64]) throws {
        let all = try settled(try settled(desktops(speeds), for: 0), for: 25_000)
        for count in [0, 25_000, 2_000, 32_000, 0] {
            #expect(try layout(all, for: count).isCurrent, "\(count)")
        }
    }

    @Test func `copies nothing when it has been stopped`() throws {
        var all = try settled(desktops([40, 40, 40]), for: 32_000)
        for index in all.indices {
            all[index].held = LayerRange(0, 0)
            all[index].loaded = LayerRange(0, 0)
        }
        #expect(try layout(all, for: 32_000).copiedByteCount == 0)
    }

    @Test func `still moves to a faster computer that joins`() throws {
        let all = desktops([10, 10, 200])
        let before = try settled(Array(all[..<2]), for: 32_000)
        #expect(try layout(before + [all[2]], for: 0).share(of: all[2].id).count == 36)
    }

    @Test func `counts other models, a fixed cache and the owner's layers`() throws {
        var all = desktops([40, 10])
        all[0].capacity.freeByteCount -= 2_000_000_000
        #expect(limit([all[0]]) == 10_297)
        all[0].capacity.cacheByteCount = 36 * 4_096 * 1_000
        #expect(limit([all[0]]) == 1_000)
        all = desktops([40, 10])
        all[0].loaded = LayerRange(0, 36)
        all[0].keepsLoaded = true
        let stages = try layout(all, for: 32_000).stages
        #expect(LayoutPlanner(all, needs: needs).fits(32_000, on: stages))
    }
}
