import Identity
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// A stage leaves during generation and migrates its KV cache to another node.
@Suite struct MigrationTests {
    /// The member that leaves, and its successor.
    private static let source = 2
    private static let successor = 5

    /// Three stages of two layers each, with spares. Members 4 to 6 and 7 to 9 hold the same layers
    /// as members 1 to 3.
    private func network(prompt: [Int] = [40, 30], decodeCount: Int = 100) -> PipelineNetwork {
        let stages = (0..<3).map { LayerRange(2 * $0, 2 * $0 + 2) }
        let network = PipelineNetwork(layerCount: 6, stages + stages + stages)
        network.ask(network.members[1...3].map(\.link), prompt: prompt, decodeCount: decodeCount)
        return network
    }

    @Test(arguments: [1, 2, 3], [2, 60, 150, 233])
    func `a leaving stage hands over, and the text goes on at once`(
        stage: Int, milliseconds: Int
    ) {
        let network = network()
        network.after(.milliseconds(milliseconds)) { $0.drain(stage) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.rewindCount == 0)
        guard milliseconds > 2 else { return }
        #expect(network.losses.isEmpty && network.migrations == [[stage, stage + 3]])
        // A step takes 5 ms through this chain.
        #expect(network.longestStall < .milliseconds(20))
    }

    /// Rejected draft tokens may already have been on their way to the successor.
    @Test(.slow, arguments: [1, 4], [0, 1, 20])
    func `a migration amid drafts that are overwritten leaves nothing of them`(
        drafts: Int, serve: Int
    ) {
        for milliseconds in stride(from: 100, to: 160, by: 3) {
            let network = network()
            network.draftCount = drafts
            network.after(.milliseconds(milliseconds)) { $0.drain(Self.source, serve: serve) }
            network.run(.seconds(20)) { $0.isDone }
            #expect(network.isRight, "\(drafts) drafts, \(milliseconds) ms")
            #expect(
                network.losses.isEmpty && network.migrations.count == 1 && network.rewindCount == 0)
        }
    }

    @Test
    func `who goes back behind what the successor has loses the stage and gets the right text`() {
        let network = network()
        network.after(.milliseconds(150)) { $0.drain(Self.source) }
        // By then the successor has most of the cache, but the migration has not ended.
        network.after(.milliseconds(152)) { network in
            network.alone.truncate(to: 5)
            network.addStep(Array(repeating: 9, count: PipelineNetwork.rowByteCount))
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations.isEmpty)
        #expect(network.losses.map(\.cause) == [.failed(.leaving)])
    }

    @Test func `a rollback into the part that is being exported reaches the successor`() throws {
        let whole = LayerRange(0, 2)
        let network = PipelineNetwork(layerCount: 2, [whole, whole])
        network.ask([network.members[1].link], prompt: [40], decodeCount: 200)
        network.members[1].exportTime = .milliseconds(20)
        network.members[1].partPositionCount = 1_000
        network.after(.milliseconds(50)) { $0.drain(1, serve: 40) }
        network.after(.milliseconds(55)) { network in
            network.alone.truncate(to: network.alone.position - 6)
            network.addStep(Array(repeating: 9, count: 8 * PipelineNetwork.rowByteCount))
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations == [[1, 2]])
        let cache = try #require(network.request.flatMap { network.members[2].caches[$0] })
        let isSame = cache.bytes(of: 0..<100) == network.alone.bytes(of: 0..<100)
        #expect(isSame)
    }

    @Test func `the bytes that move are those of the positions, each once`() {
        let network = network()
        network.after(.milliseconds(150)) { $0.drain(Self.source) }
        network.run(.seconds(20)) { $0.isDone }
        let given = network.members[Self.source].core.counters.cacheBytesGiven
        let taken = network.members[Self.successor].core.counters.cacheBytesTaken
        let positionCount = network.inheritedPositions
        #expect(network.isRight && positionCount > 70)
        #expect(given == taken && given == UInt64(positionCount * 2 * 8))
        network.close()
        network.run(.seconds(1))
        // Each layer ran every position exactly once: nothing was recomputed.
        let successors = network.receipts.first { $0.seat == 4 }
        #expect(successors?.positionCount == 170 - positionCount)
    }

    @Test func `a stage that may not compute any more hands over what it has`() {
        let network = network()
        network.after(.milliseconds(150)) { $0.drain(Self.source, serve: 0) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.losses.isEmpty && network.migrations.count == 1)
        #expect(network.longestStall < .milliseconds(20))
    }

    @Test(arguments: [0, 4])
    func `a step that is abandoned is the successor's`(drafts: Int) {
        let network = network()
        network.draftCount = drafts
        network.members[Self.source].stepTime = .milliseconds(50)
        network.after(.milliseconds(1_500)) { network in
            network.drain(Self.source, serve: 0)
            network.members[Self.source].abandons = true
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.losses.isEmpty && network.migrations.count == 1)
    }

    @Test func `without a successor a stage serves as long as it may, then its part is repaired`() {
        let network = network()
        network.successors = { _, _ in nil }
        network.after(.milliseconds(150)) { $0.drain(Self.source, serve: 100, keep: 300) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations.isEmpty && network.rewindCount == 0)
        #expect(network.losses.map(\.cause) == [.failed(.leaving)])
    }

    @Test func `every stage may leave, one after the other and all at once`() {
        for gap in [0, 1, 7, 40] {
            let network = network()
            for (index, stage) in [2, 1, 3].enumerated() {
                network.after(.milliseconds(150 + gap * index)) { $0.drain(stage) }
            }
            network.run(.seconds(30)) { $0.isDone }
            #expect(network.isRight && network.migrations.count == 3 && network.rewindCount == 0)
        }
    }

    @Test func `a successor that is lost is followed by another`() {
        let network = network()
        var named = 0
        network.successors = { network, layers in
            named += 1
            if named == 1 {
                network.kill(Self.successor)
                network.after(.milliseconds(30)) { $0.tellLost(Self.successor) }
            }
            return network.spareSuccessor(for: layers, besides: named == 1 ? [] : [Self.successor])
        }
        network.after(.milliseconds(150)) { $0.drain(Self.source) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(
            network.isRight && network.migrations == [[Self.source, Self.source + 6]] && named == 2)
        #expect(network.losses.isEmpty && network.lostSuccessors == [Self.successor])
    }

    @Test func `a successor that refuses is followed by another at once`() {
        let network = network()
        network.members[Self.successor].core.server.setHoldings([], acceptsStages: true)
        network.successors = { network, layers in
            network.spareSuccessor(for: layers, besides: network.lostSuccessors)
        }
        network.after(.milliseconds(150)) { $0.drain(Self.source) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations == [[Self.source, Self.source + 6]])
        #expect(network.losses.isEmpty && network.lostSuccessors == [Self.successor])
        #expect(network.longestStall < .milliseconds(20))
    }

    @Test func `a successor that is silent is followed by another while the stage keeps its cache`()
    {
        let network = network()
        network.successors = { network, layers in
            if network.lostSuccessors.isEmpty { network.pause(Self.successor) }
            return network.spareSuccessor(for: layers, besides: network.lostSuccessors)
        }
        // No step starts after 150 ms, as when the owner comes back.
        network.after(.milliseconds(150)) { $0.drain(Self.source, serve: 150, keep: 1_500) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations == [[Self.source, Self.source + 6]])
        #expect(network.losses.isEmpty && network.lostSuccessors == [Self.successor])
        #expect(network.longestStall < .milliseconds(600))
    }

    @Test(arguments: [1, 2], [0, 3])
    func `a stage lost behind a successor costs no work but the successor's`(
        stage: Int, drafts: Int
    ) {
        let network = network()
        network.draftCount = drafts
        network.after(.milliseconds(150)) { $0.drain(stage) }
        network.after(.milliseconds(250)) { $0.kill(stage + 1) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations == [[stage, stage + 3]])
        #expect(network.rewindCount == 0)
        // The stage that left is then queried, without success.
        #expect(network.losses.map(\.cause).prefix(2) == [.silent, .givenUp])
    }

    @Test func `successors in a row make the rows of a stage lost behind them again`() {
        let network = network()
        for (index, stage) in [1, 2].enumerated() {
            network.after(.milliseconds(150 + 60 * index)) { $0.drain(stage) }
        }
        network.after(.milliseconds(350)) { $0.kill(3) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.migrations.count == 2 && network.rewindCount == 0)
    }

    /// The message kinds of a migration, in the order in which they are sent.
    private static let kinds: Set<UInt8> = Set(
        [
            MessageKind.stageLeaving, .openStage, .stageOpened, .beginMigration, .cachePart,
            .cacheTaken, .endMigration, .stageStatus, .relinkStage, .stageRelinked, .closeStage,
        ].map(\.rawValue))

    /// The source, the successor or a neighbor dies just before or after the n-th message of the
    /// migration is sent.
    @Test(.slow, arguments: [source, successor, source - 1, source + 1], [true, false])
    func `whoever dies at whichever message, the text is the same`(
        victim: Int, isSent: Bool
    ) {
        var letter = 0
        var killCount = 0
        while true {
            let network = network(decodeCount: 60)
            var seen = 0
            var hasDrained = false
            var isKilled = false
            network.onMessage = { network, kind, from, to in
                guard hasDrained, Self.kinds.contains(kind), !isKilled,
                    [from, to].contains(Self.source) || [from, to].contains(Self.successor)
                else { return true }
                defer { seen += 1 }
                guard seen == letter else { return true }
                isKilled = true
                // A message that the victim has not sent yet is lost with it.
                network.kill(victim)
                network.after(.milliseconds(letter % 2 == 0 ? 1 : 400)) { $0.tellLost(victim) }
                return isSent || from != victim
            }
            network.after(.milliseconds(150)) { network in
                hasDrained = true
                network.drain(Self.source)
            }
            network.run(.seconds(30)) { $0.isDone }
            #expect(network.isRight, "letter \(letter)")
            guard isKilled else { break }
            killCount += 1
            letter += 1
        }
        #expect(killCount >= 10, "every message of a migration was tried")
    }

    /// Three stages, and a successor for each.
    private func rigOfPairs() -> PipelineNetwork {
        let stages = (0..<3).map { LayerRange(2 * $0, 2 * $0 + 2) }
        return PipelineNetwork(layerCount: 6, stages + stages)
    }

    /// Makes one of three stages leave within `time` microseconds, and runs until generation ends.
    /// The stage gets either ample time or almost none, and sometimes abandons its last step.
    private func drainSomebody(
        of network: PipelineNetwork, within time: Int, _ random: inout SeededRandom
    ) {
        let (source, serve) = (1 + random.below(3), random.below(3) == 0 ? random.below(20) : 500)
        let isAbandoning = random.below(2) == 0
        network.after(.microseconds(5_000 + random.below(time))) { network in
            network.drain(source, serve: serve)
            network.members[source].abandons = isAbandoning
        }
        network.run(.seconds(30)) { $0.isDone }
    }

    /// With and without draft tokens.
    @Test(.slow, arguments: [UInt64](1...200)) func `no text waits for a drain at any moment`(
        seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        let network = rigOfPairs()
        network.draftCount = random.below(4)
        network.ask(
            network.members[1...3].map(\.link),
            prompt: [1 + random.below(40), 1 + random.below(40)],
            decodeCount: 100 + random.below(100))
        drainSomebody(of: network, within: 400_000, &random)
        #expect(network.isRight && network.longestStall < .milliseconds(100), "seed \(seed)")
    }

    /// A shell that already has the next step either runs it, abandons it, or never starts it.
    @Test(.slow, arguments: [UInt64](1...200))
    func `a prompt goes on through a drain at any moment`(
        seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        let network = rigOfPairs()
        for member in network.members { member.stepTime = .milliseconds(10) }
        network.ask(
            network.members[1...3].map(\.link), prompt: (0..<20).map { _ in 1 + random.below(20) },
            decodeCount: 5)
        drainSomebody(of: network, within: 200_000, &random)
        #expect(network.isRight && network.losses.isEmpty, "seed \(seed)")
        #expect(network.longestStall < .milliseconds(100), "seed \(seed)")
        #expect(network.members.map(\.handedMaximum).max() == 2, "seed \(seed)")
    }

    @Test func `what a migration's messages must not hold is dropped`() {
        let network = network()
        network.run(.milliseconds(150))
        let request = network.request
        var hostile: [[UInt8]] = []
        for kind in [0x50, 0x51, 0x52, 0x53, 0x54] as [UInt8] {
            hostile.append([kind])
            hostile.append([kind] + Array(repeating: 0xFF, count: 80))
            hostile.append([kind] + Array(repeating: 0, count: 43))
        }
        // endMigration with a result of no rows.
        hostile.append([0x54] + Array(repeating: 0, count: 43) + [1, 0, 0, 0, 0, 0, 0])
        for bytes in hostile {
            for (from, to) in [(0, 2), (2, 0), (1, 2), (9, 2), (9, 0)] {
                network.speak(to) { core, now, outgoing in
                    core.receive(
                        bytes, from: network.members[from].keys.id, at: now, into: &outgoing)
                }
            }
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.request == request && network.losses.isEmpty)
    }
}
