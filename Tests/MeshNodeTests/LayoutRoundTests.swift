import Circle
import MeshNode
import Placement
import Primitives
import Testing
import Wire

/// A model of 8 layers of 500 MB, each of which takes 10 s to copy. The client and its node, which
/// is computer 0, store it.
@Suite struct `a round of capacities` {
    private static let size: UInt64 = 500_000_000
    private let layers = Array(repeating: LayerNeeds(byteCount: size, weightCount: size), count: 8)
    private let ids: [NodeID] = {
        var random = SeededRandom(seed: 1)
        return (0..<3).map { _ in NodeID(Bytes32(random: &random)) }.sorted()
    }()

    /// Each computer's room is in layers. It stores its share.
    private func round(
        _ rooms: [UInt64], shares: [LayerRange] = [], away: [Int] = [], isStored: Bool = true
    ) -> LayoutRound {
        var round = LayoutRound(isStoredHere: layers.map { _ in isStored }, localNode: ids[0])
        for (index, room) in rooms.enumerated() {
            var capacity = Capacity(for: Digest(.zero))
            capacity.weightsPerSecond = 20 * Self.size
            capacity.memoryByteCount = room * Self.size
            capacity.freeByteCount = room * Self.size
            capacity.diskByteCount = .max
            capacity.cacheByteCount = 8 * 20_000
            capacity.usableByteCount = .max
            if index < shares.count { capacity.share = shares[index] }
            capacity.isStored = layers.indices.map { capacity.share.contains($0) }
            var computer = LayoutComputer(ids[index], capacity)
            computer.isLocal = index == 0
            round.add(computer, loaded: nil, isAway: away.contains(index))
        }
        round.isUrgent = true
        return round
    }

    /// Each token takes 1 byte in each layer.
    private func needs(_ positionCount: Int) -> [LayerNeeds] {
        layers.map {
            LayerNeeds(
                byteCount: $0.byteCount, weightCount: $0.weightCount,
                cacheByteCount: UInt64(positionCount))
        }
    }

    private func purposes(_ round: LayoutRound) -> [LayerMessage.Purpose]? {
        guard case .assign(_, let orders) = round.decide(needs) else { return nil }
        return orders.map(\.purpose)
    }

    @Test func `finds no layout without the memory or the layers`() {
        #expect(round([4, 3]).decide(needs) == .impossible)
        #expect(round([4, 4], away: [1]).decide(needs) == .impossible)
        #expect(round([4, 4], isStored: false).decide(needs) == .impossible)
    }

    @Test(arguments: [true, false])
    func `leaves a model that fits here to a client that can run it`(canRunHere: Bool) {
        var round = round([8, 8])
        round.canRunHere = canRunHere
        #expect((round.decide(needs) == .runHere) == canRunHere)
    }

    @Test(arguments: [(true, [LayerMessage.Purpose.now, .now]), (false, [.store, .store])])
    func `moves at once only for a waiting request`(
        isUrgent: Bool, expected: [LayerMessage.Purpose]
    ) {
        var round = round([4, 4])
        round.isUrgent = isUrgent
        #expect(purposes(round) == expected)
    }

    @Test func `says nothing to the nodes of a working layout`() {
        var round = round([4, 4], shares: [LayerRange(0, 4), LayerRange(4, 8)])
        round.isUrgent = false
        #expect(purposes(round) == [])
    }

    @Test func `asks the client's paused node as its owner`() {
        let round = round([4, 4], shares: [LayerRange(0, 4), LayerRange(4, 8)], away: [0])
        #expect(purposes(round) == [.owner, .now])
    }

    @Test(arguments: [(39, true), (40, false)])
    func `waits for a lost computer as long as a copy would take`(seconds: Int, waits: Bool) {
        var round = round([4, 4, 4], shares: [LayerRange(0, 4), LayerRange(4, 8)], away: [1])
        round.absence = .seconds(seconds)
        #expect((round.decide(needs) == .awaitComputer) == waits)
    }

    @Test(arguments: [(4 as UInt64, true), (8, false)])
    func `waits for a silent computer only before a copy`(room: UInt64, waits: Bool) {
        var round = round([room, 4])
        round.expectsComputer = true
        #expect((round.decide(needs) == .awaitComputer) == waits)
    }

    private func round(prompt tokenCount: Int) -> LayoutRound {
        var round = round([8, 8], shares: [LayerRange(0, 8)])
        round.prompt = LongPrompt(tokenCount: tokenCount, positionLimit: tokenCount + 1)
        round.isPromptNew = true
        return round
    }

    @Test(arguments: [(19_000, 1), (21_000, 2), (40_000, 2)])
    func `gives a prompt the computers that it needs`(tokenCount: Int, count: Int) {
        #expect(purposes(round(prompt: tokenCount))?.count == count)
    }

    @Test func `refuses only a new prompt for which nothing else can be done`() {
        let long = round(prompt: 40_001)
        #expect(long.decide(needs) == .refuse(tokenLimit: 40_000))
        var (running, early, own) = (long, long, long)
        running.isPromptNew = false
        #expect(purposes(running) == [.now])
        early.expectsComputer = true
        #expect(early.decide(needs) == .awaitComputer)
        own.canRunHere = true
        own.isPromptForClient = true
        #expect(own.decide(needs) == .runHere)
    }
}
