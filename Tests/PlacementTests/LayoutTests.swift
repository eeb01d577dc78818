import Placement
import Primitives
import Testing
import Wire

/// A dense model of 24 layers, which the first computer stores.
@Suite struct `a planned layout` {
    private let size: UInt64 = 500_000_000
    private var layers: [LayerNeeds] {
        Array(
            repeating: LayerNeeds(byteCount: size, weightCount: 2 * size, cacheByteCount: 10),
            count: 24)
    }

    /// Each computer's room is in layers, and its speed in layers per second.
    private func computers(_ all: [(room: Int, speed: Int)]) -> [LayoutComputer] {
        var random = SeededRandom(seed: 1)
        return all.enumerated().map { index, each in
            var capacity = Capacity(for: Digest(.zero))
            capacity.weightsPerSecond = UInt64(each.speed) * 2 * size
            capacity.memoryByteCount = UInt64(each.room) * size
            (capacity.freeByteCount, capacity.diskByteCount) = (capacity.memoryByteCount, .max)
            (capacity.cacheByteCount, capacity.usableByteCount) = (.max, .max)
            capacity.isStored = layers.map { _ in index == 0 }
            return LayoutComputer(NodeID(Bytes32(random: &random)), capacity)
        }
    }

    private func counts(_ computers: [LayoutComputer]) -> [Int]? {
        Layout.plan(layers, on: computers).map { layout in
            computers.map { layout.share(of: $0.id).count }
        }
    }

    /// The computers after they have carried their layout out.
    private func settled(_ computers: [LayoutComputer]) throws -> [LayoutComputer] {
        let layout = try #require(Layout.plan(layers, on: computers))
        return computers.map { before in
            var computer = before
            computer.held = layout.share(of: computer.id)
            for layer in computer.held.range { computer.capacity.isStored[layer] = true }
            return computer
        }
    }

    @Test func `gives a slow computer only what the others can't hold`() {
        #expect(counts(computers([(14, 10), (6, 30), (9, 30)])) == [9, 6, 9])
        #expect(counts(computers([(14, 10), (12, 30), (12, 30)])) == [0, 12, 12])
        #expect(counts(computers([(7, 10), (8, 30), (8, 30)])) == nil)
    }

    @Test func `gives a computer with slow prompts only what the others can't hold`() {
        var all = computers([(24, 40), (6, 30), (9, 30)])
        all[0].hasSlowPrompts = true
        #expect(counts(all) == [9, 6, 9])
    }

    @Test func `stays as it is when a computer with slow prompts is added`() throws {
        var random = SeededRandom(seed: 91)
        for _ in 0..<40 {
            var all = computers((0..<4).map { _ in (8 + random.below(17), 10 + random.below(50)) })
            for index in 0..<3 { all[index].capacity.cacheByteCount = UInt64(random.below(200)) }
            all[3].hasSlowPrompts = true
            let before = Array(all.prefix(3))
            #expect(counts(all) == counts(before).map { $0 + [0] })
            let running = try settled(before)
            #expect(counts(running + [all[3]]) == counts(running).map { $0 + [0] })
        }
    }

    @Test func `copies no more for speeds that may be noise`() {
        #expect(counts(computers([(13, 320), (13, 400), (13, 410)])) == [13, 0, 11])
        #expect(counts(computers([(13, 200), (13, 400), (13, 410)])) == [0, 11, 13])
    }

    @Test func `lets a node with experts on disk claim only what fits anywhere in the model`() {
        var capacity = Capacity(for: Digest(.zero))
        capacity.memoryByteCount = 20
        capacity.stretch(toLayers: [10, 10, 10, 10, 10, 10], thatTake: [10, 5, 5, 5, 5, 5])
        #expect(capacity.memoryByteCount / 10 == 3)
    }

    @Test func `prefers a cable, and respects disks, layer limits and KV caches`() {
        var all = computers([(14, 30), (14, 30), (14, 30)])
        all[1].roundTrip = .milliseconds(8)
        #expect(counts(all) == [14, 0, 10])
        all[2].capacity.diskByteCount = 9 * size
        #expect(counts(all) == [14, 10, 0])
        all[0].capacity.layerLimit = 12
        #expect(counts(all) == [12, 12, 0])
        all[0].capacity.cacheByteCount = 110
        #expect(counts(all) == [11, 13, 0])
    }

    @Test func `does not depend on round trips if it needs every computer`() {
        var (all, random) = (computers([(9, 31), (9, 29), (9, 37)]), SeededRandom(seed: 1))
        let stages = Layout.plan(layers, on: all)?.stages
        for _ in 0..<20 {
            for index in 1...2 { all[index].roundTrip = .microseconds(random.below(9_000)) }
            #expect(stages != nil && Layout.plan(layers, on: all)?.stages == stages)
        }
    }

    @Test func `changes only for a tenth more speed`() throws {
        for (speed, isKept) in [(33, true), (60, false)] {
            let all = computers([(12, 30), (12, 30), (12, speed)])
            #expect(
                Layout.plan(layers, on: try settled(Array(all[..<2])) + [all[2]])?.isCurrent
                    == isKept)
        }
    }

    @Test func `is nearly as fast as filling the fastest computers, and stays`() throws {
        var random = SeededRandom(seed: 7)
        for _ in 0..<30 {
            let all = (0..<3 + random.below(3)).map { _ in
                (room: 8 + random.below(12), speed: 10 + random.below(50))
            }
            var (left, least) = (24, 0.0)
            for each in all.sorted(by: { $0.speed > $1.speed }) {
                least += Double(min(left, each.room)) / Double(each.speed)
                left -= min(left, each.room)
            }
            var after = try settled(computers(all))
            let time = zip(after, all).reduce(0) {
                $0 + Double($1.0.held.count) / Double($1.1.speed)
            }
            #expect(least / time >= 0.95, "\(all)")
            #expect(Layout.plan(layers, on: after)?.isCurrent == true)
            // After `bored stop`, only the disks remember it.
            for index in after.indices { after[index].held = LayerRange(0, 0) }
            #expect(Layout.plan(layers, on: after)?.copiedByteCount == 0, "\(all)")
        }
    }
}
