import Identity
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Prefix caching: tokens that stages have cached from an earlier request are sent as hashes.
@Suite struct HashedStepTests {
    /// Three stages that have run a 70-token prompt, and two spare nodes for each.
    private func network(keptByteLimit: Int = Limits.keptByteCount) -> PipelineNetwork {
        let stages = (0..<3).map { LayerRange(2 * $0, 2 * $0 + 2) }
        let network = PipelineNetwork(
            layerCount: 6, (0...2).flatMap { _ in stages }, keptByteLimit: keptByteLimit)
        network.keepRows()
        network.ask(chain(network), prompt: [32, 32, 6], decodeCount: 5)
        network.run(.seconds(5)) { $0.isDone }
        precondition(network.isRight)
        network.end()
        return network
    }

    private func chain(_ network: PipelineNetwork) -> [StageAssignment] {
        network.members[1...3].map(\.link)
    }

    private func counters(_ network: PipelineNetwork, _ number: Int) -> PipelineCounters {
        network.members[number].core.counters
    }

    @Test func `a prompt that every stage has kept crosses no hop`() {
        let network = network()
        var rowSteps = 0
        network.onMessage = { _, kind, _, _ in
            if kind == MessageKind.step.rawValue { rowSteps += 1 }
            return true
        }
        network.ask(chain(network), prompt: [32, 32, 6], decodeCount: 0)
        network.run(.seconds(5)) { $0.isDone }
        #expect(network.isRight && rowSteps == 0)
        #expect(network.members.map(\.keptStepCount)[1...3] == [3, 3, 3])
        #expect((0..<3).map { counters(network, $0).rowsHashed } == [70, 70, 70])
        #expect((0..<4).allSatisfy { counters(network, $0).hashesUnknown == 0 })
    }

    @Test func `a prompt that goes on otherwise sends the rest, once`() {
        let network = network()
        network.ask(chain(network), prompt: [32, 32, 9, 20, 20], decodeCount: 10)
        network.run(.seconds(5)) { $0.isDone }
        #expect(network.isRight && network.rewindCount == 0)
        #expect(network.members.map(\.keptStepCount)[1...3] == [2, 2, 2])
        // The entry hashed all five steps before the miss; the stages hash only their cache hits.
        #expect((0..<3).map { counters(network, $0).rowsHashed } == [113, 64, 64])
        #expect((0..<4).map { counters(network, $0).hashesUnknown } == [1, 0, 0, 0])
    }

    @Test func `nothing is named for a stage that has kept nothing`() {
        let network = network()
        network.keepRows()
        network.ask(chain(network), prompt: [32, 32, 6], decodeCount: 5)
        network.run(.seconds(5)) { $0.isDone }
        #expect(network.isRight && counters(network, 0).rowsHashed == 0)
    }

    @Test(arguments: [1, 2, 3])
    func `a stage that has forgotten gets the rows`(stage: Int) {
        let network = network()
        network.members[stage].kept = [:]
        network.members[stage].boasts = true
        network.ask(chain(network), prompt: [32, 32, 6], decodeCount: 5)
        network.run(.seconds(5)) { $0.isDone }
        #expect(network.isRight && network.rewindCount == 0)
        // The later stages are sent no hashes, so they cannot use their caches.
        for member in 1...3 {
            #expect(network.members[member].keptStepCount == (member < stage ? 3 : 0))
            let unknown = counters(network, member - 1).hashesUnknown
            #expect(unknown == (member == stage ? 1 : 0))
        }
    }

    @Test(.slow, arguments: [1, 2, 3], 0..<12)
    func `a stage that is lost while hashes go out is replaced`(stage: Int, moment: Int) {
        for isForgetful in [false, true] {
            let network = network()
            if isForgetful {
                network.members[2].kept = [:]
                network.members[1].kept?.removeAll()
                network.members[1].boasts = true
            }
            network.ask(chain(network), prompt: [32, 32, 6, 20], decodeCount: 30)
            network.after(.microseconds(700 + 400 * moment)) { network in
                network.kill(stage)
                network.tellLost(stage)
            }
            network.run(.seconds(20)) { $0.isDone }
            #expect(network.isRight && network.rewindCount == 0, "forgetful: \(isForgetful)")
        }
    }

    @Test(.slow, arguments: [1, 2, 3], 0..<12)
    func `a stage that leaves while hashes go out hands over`(stage: Int, moment: Int) {
        let network = network()
        network.members[2].kept?.removeAll()
        network.ask(chain(network), prompt: [32, 32, 6, 20], decodeCount: 60)
        network.after(.microseconds(700 + 400 * moment)) { $0.drain(stage) }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.rewindCount == 0)
    }

    @Test(.slow, arguments: 0..<150 as Range<UInt64>)
    func `whatever is known where, and however late it comes, the text is right`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let network = network()
        for member in network.members[1...9] {
            let isSlow = random.below(2) == 0
            member.lookupTime = .microseconds(10 + random.below(isSlow ? 40_000 : 4_000))
            member.stepTime = .microseconds(100 + random.below(2_000))
            member.boasts = true
            if random.below(3) == 0 { member.kept = [:] }
        }
        network.random = random.split()
        network.link = SimulatedLink(latency: .microseconds(300), jitter: .milliseconds(3))
        network.ask(chain(network), prompt: [32, 32, 6, 20, 20], decodeCount: 20)
        let (stage, moment) = (1 + random.below(3), 1_000 + random.below(20_000))
        let way = random.below(4)
        network.after(.microseconds(moment)) { network in
            switch way {
            case 0:
                network.kill(stage)
                network.tellLost(stage)
            case 1: network.kill(stage)
            case 2: network.drain(stage)
            default: break
            }
        }
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.rewindCount == 0, "seed \(seed)")
        #expect(network.longestStall < .seconds(2), "seed \(seed)")
    }

    @Test func `hashes in place of rows and not kept to be sent again are run anew`() {
        // The replay buffer holds 40 tokens.
        let network = network(keptByteLimit: 40 * PipelineNetwork.rowByteCount)
        network.members[1].kept = [:]
        network.members[1].boasts = true
        network.ask(chain(network), prompt: [32, 32, 6], decodeCount: 5)
        network.run(.seconds(20)) { $0.isDone }
        #expect(network.isRight && network.rewindCount == 1)
    }

    @Test func `rows are sent again once, whoever asks how often`() throws {
        let network = network()
        network.members[1].kept = [:]
        network.members[1].boasts = true
        var wanted: [UInt8] = []
        network.ask(chain(network), prompt: [32, 32, 6], decodeCount: 50)
        network.run(.milliseconds(20))
        let request = try #require(network.request)
        // rowsWanted: the request, the entry's seat, an index.
        for index in [UInt8(0), 1, 7] {
            wanted = [MessageKind.rowsWanted.rawValue] + request.bytes
            wanted += [0, index]
            let before = (network.sentByteCount, counters(network, 0).oldRows)
            for sender in [1, 2] {
                network.speak(0) { core, now, outgoing in
                    core.receive(
                        wanted, from: network.members[sender].keys.id, at: now, into: &outgoing)
                }
            }
            #expect(
                network.sentByteCount == before.0 && counters(network, 0).oldRows == before.1 + 1)
        }
        network.run(.seconds(5)) { $0.isDone }
        #expect(network.isRight && counters(network, 0).malformed == 0)
    }
}
