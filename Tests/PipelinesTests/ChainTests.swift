import Identity
import Pipelines
import Primitives
import TestNetwork
import Testing
import Wire

/// Requests over chains without failures, and which peers may send which messages.
@Suite struct ChainTests {
    private func line(_ stageCount: Int) -> PipelineNetwork {
        let layers = (0..<stageCount).map { LayerRange(2 * $0, 2 * $0 + 2) }
        return PipelineNetwork(layerCount: 2 * stageCount, layers)
    }

    @Test func `steps run through every stage and come back in order, and receipts are signed`() {
        let network = line(3)
        network.ask(network.members.dropFirst().map(\.link), prompt: [5, 3, 4], decodeCount: 10)
        network.run(.seconds(1)) { $0.isDone }
        #expect(network.isRight)
        network.close()
        network.run(.seconds(1))
        #expect(network.receipts.count == 3)
        for receipt in network.receipts {
            #expect(receipt.stepCount == 13 && receipt.positionCount == 22)
            let key = network.members[receipt.seat].keys.signingKey
            let signature = Signature(Array(receipt.encoded.suffix(64)))
            let body = Array(receipt.encoded.dropLast(64))
            #expect(CryptoSuite.sodium.verify(signature, of: body, by: key))
        }
        #expect(network.members.allSatisfy { $0.core.server.stageCount == 0 && $0.caches.isEmpty })
    }

    @Test func `a stage has the step that comes next while it runs one, and never a third`() {
        let network = line(2)
        for member in network.members { member.stepTime = .milliseconds(10) }
        network.ask(
            network.members.dropFirst().map(\.link), prompt: [5, 3, 4, 2, 6, 1], decodeCount: 4)
        network.run(.seconds(1)) { $0.isDone }
        #expect(network.isRight)
        #expect(network.members.map(\.handedMaximum) == [0, 2, 1])
        // The first stage runs six steps back to back, and the second finishes one step later.
        let promptTime = network.resultTimes[5].since(.init(nanoseconds: 1_000_000_000))
        #expect(promptTime < .milliseconds(74))
    }

    @Test func `a node that does not hold the layers refuses, and the entry is told who and why`() {
        let network = line(2)
        network.filler = { _, _ in nil }
        let wrong = StageAssignment(record: network.members[1].record, layers: LayerRange(0, 4))
        network.ask([wrong], prompt: [1], decodeCount: 0)
        network.run(.milliseconds(100))
        let loss = StageLoss(
            node: wrong.record.id, layers: wrong.layers, cause: .refused(.layersNotHeld))
        #expect(network.losses == [loss])
    }

    @Test func `a stage that a request is cancelled on forgets it`() throws {
        let network = line(3)
        network.ask(network.members.dropFirst().map(\.link), prompt: [5], decodeCount: 50)
        network.run(.milliseconds(20))
        let request = try #require(network.request)
        network.speak(0) { core, _, outgoing in core.client.cancel(request, into: &outgoing) }
        network.run(.milliseconds(20))
        #expect(network.members.allSatisfy { $0.core.server.stageCount == 0 && $0.caches.isEmpty })
    }

    @Test func `a lost entry ends its stages at once, a silent one within a stated time`() {
        for isTold in [true, false] {
            let network = line(2)
            network.ask(network.members.dropFirst().map(\.link), prompt: [5], decodeCount: 1_000)
            network.run(.milliseconds(50))
            network.kill(0)
            if isTold {
                network.tellLost(0)
            } else {
                network.run(PipelineSettings.stageIdleTimeout + .seconds(1))
            }
            #expect(network.members.dropFirst().allSatisfy { $0.core.server.stageCount == 0 })
            #expect(network.members.dropFirst().allSatisfy { $0.caches.isEmpty })
        }
    }

    @Test func `a request between two steps keeps its stages`() {
        let network = line(2)
        network.ask(network.members.dropFirst().map(\.link), prompt: [5], decodeCount: 0)
        network.run(.minutes(4))
        #expect(network.isRight && network.losses.isEmpty)
        #expect(network.members.dropFirst().allSatisfy { $0.core.server.stageCount == 1 })
        network.run(.minutes(2))
        #expect(network.failure == .abandoned)
        #expect(network.members.allSatisfy { $0.core.server.stageCount == 0 })
    }

    @Test func `a prompter's own node may be its first stage`() {
        let network = PipelineNetwork(layerCount: 2, [LayerRange(0, 1), LayerRange(1, 2)])
        let holding = Holding(
            model: network.model, layers: LayerRange(0, 1), layerCount: 2, hasEnds: false)
        network.members[0].core.server.setHoldings([holding], acceptsStages: true)
        let own = StageAssignment(record: network.members[0].record, layers: LayerRange(0, 1))
        network.ask([own, network.members[2].link], prompt: [5], decodeCount: 10)
        network.run(.seconds(1)) { $0.isDone }
        #expect(network.isRight)
    }

    @Test func `layers that a node runs for itself alone serve nobody else`() {
        let network = PipelineNetwork(layerCount: 2, [LayerRange(0, 1), LayerRange(1, 2)])
        let holding = Holding(
            model: network.model, layers: LayerRange(1, 2), layerCount: 2, hasEnds: false)
        network.members[2].core.server.setHoldings(
            [holding], acceptsStages: true, servesOthers: false)
        network.ask(network.members.dropFirst().map(\.link), prompt: [5], decodeCount: 0)
        network.run(.seconds(1))
        #expect(Set(network.losses.map(\.cause)) == [.refused(.layersNotHeld)])
    }

    @Test(arguments: [UInt64](1...3))
    func `no bytes of a stranger do more than count`(seed: UInt64) {
        let network = line(1)
        network.ask(network.members.dropFirst().map(\.link), prompt: [5], decodeCount: 0)
        network.run(.milliseconds(20))
        var random = SeededRandom(seed: seed)
        let stranger = NodeKeys.seeded(99).id
        for _ in 0..<5_000 {
            var bytes = [UInt8](repeating: 0, count: random.below(300))
            for index in bytes.indices { bytes[index] = UInt8(truncatingIfNeeded: random.next()) }
            if !bytes.isEmpty { bytes[0] = UInt8(0x40 + random.below(15)) }
            let garbage = bytes
            for member in 0...1 {
                network.speak(member) { core, now, outgoing in
                    core.receive(garbage, from: stranger, at: now, into: &outgoing)
                }
            }
        }
        #expect(network.members[1].core.server.stageCount == 1)
        #expect(network.members[1].core.counters.malformed > 0)
        #expect(network.losses.isEmpty)
    }
}
