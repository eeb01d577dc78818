import Placement
import Primitives
import Testing
import Wire

/// Computer 0 runs all 12 layers of a request, and computer 1 may help.
@Suite struct `the plan for reading a prompt` {
    struct Row: Sendable, CustomTestStringConvertible {
        let testDescription: String
        var loaded: Range<Int>?
        var isFree = true
        var hasSlowPrompts = false
        /// The helper's free memory in layers, and its speed in percent of the other's.
        var room = 12
        var speed = 100
        var roundTripMilliseconds = 0
        /// The tokens that are left to read, those before them, and a layer's time for a token.
        var leftCount = 8_000
        var readCount = 0
        var layerMilliseconds = 1
        /// The time that the prompt's tokens have taken so far.
        var tokenMilliseconds = 0
        /// The layers that the helper is to load, and those that it reads at once.
        var share: Range<Int>?
        var read: Range<Int>?
        var movesBack = false
    }

    static let rows = [
        Row(testDescription: "an idle computer loads half", share: 0..<6),
        Row(testDescription: "a faster one loads more", speed: 200, share: 0..<8),
        Row(testDescription: "a small one loads what fits", room: 3, share: 0..<3),
        Row(testDescription: "one layer is not worth it", room: 1),
        Row(testDescription: "a busy one is left alone", isFree: false),
        Row(testDescription: "one without AVX2 is left alone", hasSlowPrompts: true),
        Row(testDescription: "a loaded share reads", loaded: 0..<6, read: 0..<6),
        Row(testDescription: "a busy one's share does not", loaded: 0..<6, isFree: false),
        Row(testDescription: "a share in the middle grows", loaded: 7..<9, share: 0..<9),
        Row(
            testDescription: "a response leaves a slow link", loaded: 0..<6,
            roundTripMilliseconds: 20, read: 0..<6, movesBack: true),
        Row(testDescription: "a second is not saved", loaded: 0..<6, leftCount: 1_200),
        Row(testDescription: "nor is it worth loading for", leftCount: 1_200),
        Row(
            testDescription: "a prompt that turns out slow is shared", loaded: 0..<6,
            leftCount: 600, tokenMilliseconds: 6, read: 0..<6),
        Row(
            testDescription: "and is loaded for", leftCount: 600, tokenMilliseconds: 6,
            share: 0..<6),
        Row(
            testDescription: "unless it is about to end", loaded: 0..<6, leftCount: 300,
            tokenMilliseconds: 6),
        Row(
            testDescription: "slow computers share a short prompt", loaded: 0..<6, leftCount: 200,
            layerMilliseconds: 10, read: 0..<6),
        Row(
            testDescription: "they load for one too", leftCount: 200, layerMilliseconds: 10,
            share: 0..<6),
        Row(
            testDescription: "a cable copies a long history", loaded: 0..<6, leftCount: 200,
            readCount: 8_192, layerMilliseconds: 10, read: 0..<6),
        Row(
            testDescription: "Wi-Fi takes too long for that", loaded: 0..<6,
            roundTripMilliseconds: 3, leftCount: 200, readCount: 8_192, layerMilliseconds: 10),
    ]

    private let ids = [1, 2].map { NodeID(Bytes32(Array(repeating: $0, count: 32))) }

    private func plan(_ row: Row) -> ReadingPlan {
        let size: UInt64 = 1_000_000
        let computers = zip(ids, [100, row.speed]).map { id, speed in
            var capacity = Capacity(for: Digest(.zero))
            capacity.weightsPerSecond = UInt64(speed * 10 / row.layerMilliseconds) * size
            capacity.freeByteCount = UInt64(row.room) * size
            capacity.diskByteCount = .max
            return LayoutComputer(id, capacity)
        }
        let layers = LayerRange(0, 12)
        let needs = LayerNeeds(byteCount: size, weightCount: size, cacheByteCount: size)
        let prompt = ReadingPlan.Prompt(
            tokenCount: row.readCount + row.leftCount, readCount: row.readCount, repeatedCount: 0,
            speedup: 8, tokenTime: .milliseconds(row.tokenMilliseconds))
        return ReadingPlan(
            for: prompt,
            chain: [ChainStage(id: ids[0], layers: layers)], client: NodeID(.zero),
            localNode: ids[0], computers: computers, layers: layers,
            needs: Array(repeating: needs, count: 12)
        ) { node in
            guard node == ids[1] else {
                return .init(loaded: layers, isFree: true, hasSlowPrompts: false, roundTrip: .zero)
            }
            return .init(
                loaded: row.loaded.map { LayerRange($0.lowerBound, $0.upperBound) },
                isFree: row.isFree, hasSlowPrompts: row.hasSlowPrompts,
                roundTrip: .milliseconds(row.roundTripMilliseconds))
        }
    }

    @Test(arguments: rows) func `follows the table`(row: Row) {
        let plan = plan(row)
        #expect(plan.shares?.map(\.layers.range) == row.share.map { [$0] })
        #expect(plan.chain?.first { $0.id == ids[1] }?.layers.range == row.read)
        #expect((plan.returnCount != nil) == row.movesBack)
    }
}
