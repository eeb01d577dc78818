import Identity
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Failover: stages disappear during generation, and the output stays bit-identical.
@Suite struct RepairTests {
    /// Three stages of two layers each, with `spares` spare nodes per stage.
    private func network(
        spares: Int = 2, keptByteLimit: Int = Limits.keptByteCount, decodeCount: Int = 100
    ) -> PipelineNetwork {
        let stages = (0..<3).map { LayerRange(2 * $0, 2 * $0 + 2) }
        let layers = (0...spares).flatMap { _ in stages }
        let network = PipelineNetwork(layerCount: 6, layers, keptByteLimit: keptByteLimit)
        network.ask(network.members[1...3].map(\.link), prompt: [40, 30], decodeCount: decodeCount)
        return network
    }

    @Test(arguments: [1, 2, 3], [2, 31, 150])
    func `a killed stage is replaced, wherever it stands and whenever it happens`(
        stage: Int, milliseconds: Int
    ) {
        let network = network()
        network.after(.milliseconds(milliseconds)) { $0.kill(stage) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.losses.map(\.cause) == [.silent] && network.rewindCount == 0)
        // A chain with timing samples is queried sooner than one that is still opening.
        #expect(network.longestStall < .milliseconds(milliseconds < 10 ? 1_600 : 700))
    }

    @Test(arguments: [1, 2], 0..<12)
    func `a stage is replaced whose first results come back while its place is filled`(
        stage: Int, moment: Int
    ) {
        let network = network()
        for member in network.members { member.stepTime = .milliseconds(3) }
        network.after(.milliseconds(4 + moment)) { network in
            network.kill(stage)
            network.tellLost(stage)
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.repairCount == 1 && network.rewindCount == 0)
    }

    @Test(arguments: [1, 2, 3], [20, 101, 205, 333])
    func `a stage that is lost while drafts are overwritten is replaced`(
        stage: Int, milliseconds: Int
    ) {
        let network = network()
        network.draftCount = 4
        network.after(.milliseconds(milliseconds)) { $0.kill(stage) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.repairCount == 1 && network.rewindCount == 0)
    }

    @Test(arguments: [1, 3]) func `an entry can't turn a stage's results to where they never went`(
        stage: Int
    ) throws {
        let network = network()
        network.run(.milliseconds(100))
        let request = try #require(network.request)
        // Give the last stage a next hop, and tell the first stage that it is the last.
        var relink = ByteWriter()
        relink.write([0x49] + request.entry.bytes)
        relink.write(request.number)
        relink.writeVarint(stage)
        relink.write(UInt8(1))
        relink.writeBlob(stage == 3 ? network.members[4].record.encoded : [])
        relink.writeVarint(stage == 3 ? 4 : 0)
        relink.writeVarint(0)
        relink.writeVarint(stage == 3 ? 1 : 0)
        network.speak(stage) { core, now, outgoing in
            core.receive(relink.bytes, from: network.members[0].keys.id, at: now, into: &outgoing)
        }
        #expect(network.members[stage].core.counters.malformed == 1)
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.losses.isEmpty)
    }

    @Test func `stages that are sound work no position twice`() {
        let network = network()
        network.after(.milliseconds(200)) { $0.kill(2) }
        network.run(.seconds(20)) { $0.isDone }
        network.close()
        network.run(.seconds(1))
        #expect(network.isRight && network.repairCount == 1)
        let positions = network.receipts.map { [$0.seat, $0.positionCount] }.sorted {
            $0[0] < $1[0]
        }
        #expect(positions == [[1, 170], [3, 170], [4, 170]])
    }

    @Test(arguments: [[1, 2], [2, 3], [1, 3], [1, 2, 3]])
    func `stages lost at one moment are replaced together`(stages: [Int]) {
        let network = network()
        network.after(.milliseconds(100)) { network in for stage in stages { network.kill(stage) } }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.longestStall < .milliseconds(700))
    }

    /// The replay buffer holds everything at the time of the loss, but later only the tail.
    @Test(arguments: [1, 2, 3]) func `a repaired chain forgets rows as it goes, and needs none`(
        stage: Int
    ) {
        let network = network(
            keptByteLimit: 120 * PipelineNetwork.rowByteCount, decodeCount: 500)
        network.after(.milliseconds(60)) { $0.kill(stage) }
        network.run(.seconds(30)) { $0.isDone }
        #expect(network.isRight && network.repairCount == 1 && network.rewindCount == 0)
    }

    @Test func `an ended session tells sooner than silence`() {
        let network = network()
        network.after(.milliseconds(100)) { network in
            network.kill(2)
            network.tellLost(2)
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.losses.map(\.cause) == [.unreachable])
        #expect(network.longestStall < .milliseconds(60))
    }

    @Test(arguments: [1, 2, 3], [0, 1, 2, 3, 5, 8, 13])
    func `a replacement that is lost while it rebuilds is replaced in turn`(
        stage: Int, milliseconds: Int
    ) {
        let network = network()
        network.after(.milliseconds(150)) { network in
            network.kill(stage)
            network.tellLost(stage)
        }
        network.after(.milliseconds(150 + milliseconds)) { $0.kill(stage + 3) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.rewindCount == 0)
    }

    @Test(arguments: [1, 2, 3], [0, 1, 2, 3, 5, 8])
    func `a stage beside a gap may be lost while the gap is filled`(
        stage: Int, milliseconds: Int
    ) {
        let network = network()
        network.after(.milliseconds(150)) { network in
            network.kill(2)
            network.tellLost(2)
        }
        network.after(.milliseconds(150 + milliseconds)) { network in
            let number = stage == 2 ? 5 : stage
            network.kill(number)
            network.tellLost(number)
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
    }

    @Test func `one lost stage becomes two, and two become one`() {
        let network = PipelineNetwork(
            layerCount: 6,
            [
                LayerRange(0, 2), LayerRange(2, 6), LayerRange(2, 3), LayerRange(3, 6),
                LayerRange(2, 6), LayerRange(0, 6),
            ])
        network.ask(network.members[1...2].map(\.link), prompt: [40, 30], decodeCount: 200)
        network.filler = { network, gap in
            gap == LayerRange(2, 6) && network.members[3].isUp
                ? [network.members[3].link, network.members[4].link] : network.spare(for: gap)
        }
        network.after(.milliseconds(100)) { $0.kill(2) }
        network.after(.milliseconds(900)) { network in
            network.kill(3)
            network.kill(4)
        }
        network.after(.milliseconds(1_700)) { network in
            network.kill(1)
            network.kill(5)
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.repairCount == 3)
    }

    @Test func `a slow stage that answers is waited for`() {
        let network = network()
        network.members[2].stepTime = .seconds(4)
        network.run(.minutes(8)) { $0.results.count > 60 }
        #expect(network.losses.isEmpty)
        #expect(network.results == Array(network.expected.prefix(network.results.count)))
    }

    @Test func `a stage that answers and never gets on is replaced in the end`() {
        let network = network()
        network.after(.milliseconds(100)) { $0.members[2].stepTime = .hours(1) }
        network.run(.minutes(5)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.losses.map(\.cause) == [.stuck])
        #expect(network.longestStall < PipelineSettings.stuckTimeout + .seconds(2))
    }

    @Test func `a paused stage is replaced, and what it says when it wakes changes nothing`() {
        let network = network()
        network.after(.milliseconds(100)) { $0.pause(2) }
        network.after(.milliseconds(800)) { $0.wake(2) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.losses.map(\.cause) == [.silent] && network.repairCount == 1)
        network.run(.seconds(1))
        #expect(network.members[2].core.server.stageCount == 0 && network.members[2].caches.isEmpty)
    }

    @Test func `a paused stage that nobody can replace goes on when it wakes`() {
        let network = network(spares: 0)
        network.after(.milliseconds(100)) { $0.pause(2) }
        network.after(.seconds(10)) { $0.wake(2) }
        network.filler = { _, _ in nil }
        network.run(.seconds(30)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.members[0].core.counters.stagesRevived == 1)
        #expect(network.members[0].core.counters.requestsRepaired == 1)
    }

    @Test func `a stage that leaves says so, and costs the text a few steps' time`() {
        let network = network()
        network.after(.milliseconds(100)) { network in
            network.speak(2) { core, _, outgoing in core.server.refuseAll(into: &outgoing) }
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.losses.map(\.cause) == [.failed(.leaving)])
        #expect(network.longestStall < .milliseconds(60))
    }

    @Test func `sound stages may be given new parts, themselves included`() throws {
        let network = PipelineNetwork(
            layerCount: 6,
            [LayerRange(0, 4), LayerRange(2, 4), LayerRange(4, 6), LayerRange(0, 6)])
        let first = StageAssignment(record: network.members[1].record, layers: LayerRange(0, 2))
        network.ask(
            [first, network.members[2].link, network.members[3].link], prompt: [40], decodeCount: 90
        )
        network.filler = { _, _ in nil }
        network.after(.milliseconds(100)) { network in
            network.kill(2)
            guard let request = network.request else { return }
            network.speak(0) { core, now, outgoing in
                core.client.replace(
                    request, layers: LayerRange(0, 4), with: [network.members[1].link], at: now,
                    into: &outgoing)
            }
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.losses.isEmpty)
        let chain = network.members[0].core.client.chain(of: try #require(network.request))
        #expect(chain.map(\.layers) == [LayerRange(0, 4), LayerRange(4, 6)])
    }

    @Test(arguments: [1, 2, 3])
    func `rows that are no longer kept are made anew from the beginning`(stage: Int) {
        let network = network(keptByteLimit: 80 * PipelineNetwork.rowByteCount)
        network.after(.milliseconds(200)) { $0.kill(stage) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.rewindCount == 1)
    }

    @Test(.slow, arguments: [UInt64](1...100))
    func `whatever happens to stages, the text is right`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let stages = (0..<3).map { LayerRange(2 * $0, 2 * $0 + 2) }
        let others = [
            LayerRange(0, 4), LayerRange(2, 6), LayerRange(1, 2), LayerRange(0, 1),
            LayerRange(4, 5), LayerRange(5, 6), LayerRange(0, 6),
        ]
        let keptRowCount = random.below(4) == 0 ? 100 : 100_000
        let network = PipelineNetwork(
            layerCount: 6, stages + stages + others + stages,
            keptByteLimit: keptRowCount * PipelineNetwork.rowByteCount)
        network.draftCount = random.below(3)
        network.ask(
            network.members[1...3].map(\.link),
            prompt: [1 + random.below(200), 1 + random.below(200)],
            decodeCount: 150)
        for _ in 0..<10 {
            let (member, at) = (1 + random.below(network.members.count - 1), random.below(4_000))
            let kind = random.below(6)
            let (serve, back) = (random.below(200), random.below(3_000))
            network.after(.milliseconds(at)) { network in
                switch kind {
                case 0: network.kill(member)
                case 1:
                    network.kill(member)
                    network.tellLost(member)
                case 2, 3: network.pause(member)
                default:
                    if network.isUp(member) {
                        network.drain(member, serve: serve, keep: serve + back)
                    }
                }
            }
            guard kind > 1 else { continue }
            network.after(.milliseconds(at + back)) { network in
                if kind < 4 { network.wake(member) } else { network.accept(member) }
            }
        }
        network.run(.minutes(3)) { $0.isDone || $0.failure != nil }
        #expect(
            network.isRight, "seed \(seed): \(network.results.count) of \(network.expected.count)")
        network.close()
        network.run(PipelineSettings.stageIdleTimeout + .seconds(1))
        for member in network.members where member.isUp {
            #expect(member.core.server.stageCount == 0 && member.caches.isEmpty, "seed \(seed)")
        }
    }
}
