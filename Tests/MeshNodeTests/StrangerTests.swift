import Gossip
import Identity
import MeshNode
import Pipelines
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing
import Wire

/// What strangers on the internet can have of a node, and make it send.
struct StrangerTests {
    private let network = NodeNetwork()

    /// A peer that only asks, at 198.51.`net`.`number`.
    private func stranger(_ number: UInt8, net: UInt8, meeting node: Peer) -> Peer {
        let peer = network.add(number, flags: [.transient], isSilentOnAddress: true)
        peer.address = PeerAddress(198, 51, net, number, port: 4_000)
        network.with(peer) { $0.meet([node.address], at: network.now, into: &$1) }
        network.run(for: .milliseconds(200))
        return peer
    }

    private func count(_ name: String, of peer: Peer) -> UInt64 {
        peer.node.metrics.modules.flatMap(\.counts).first { $0.name == name }?.value ?? 0
    }

    private func say(_ bytes: [UInt8], from peer: Peer, to node: Peer) {
        network.with(node) { $0.receive(message: bytes, from: peer.id, at: network.now, into: &$1) }
    }

    private func state(of seed: UInt64, at addresses: [PeerAddress], sequence: UInt64) -> [UInt8] {
        let keys = NodeKeys.seeded(seed, suite: .simulated)
        let record = NodeRecord(keys: keys, sequence: sequence, addresses: addresses)
        let signed = SignedState(
            NodeState(id: keys.id, sequence: sequence), record: record, keys: keys)
        return GossipMessage.states(
            answerCount: nil, [StateItem(hopCount: 0, age: 0, signed: signed)]
        ).encoded()
    }

    /// Tells a node of 24 invented ones for 40 s; the bytes told, and those sent to them.
    private func invent(at victims: [PeerAddress]) -> (told: Int, sent: Int) {
        let node = network.add(1)
        let teller = stranger(2, net: 1, meeting: node)
        var told = 0
        for round in 1...UInt64(8) {
            for seed in 100..<UInt64(124) {
                let message = state(of: seed, at: victims, sequence: round)
                told += message.count
                say(message, from: teller, to: node)
            }
            network.run(for: .seconds(5))
        }
        #expect(node.node.knownStates.count == 24)
        let sent = network.log.filter { $0.from == node.address && victims.contains($0.to) }
        return (told, sent.reduce(0) { $0 + $1.bytes.count })
    }

    @Test func `invented nodes make a node send less to their addresses than it was told`() {
        let (told, sent) = invent(at: (1...4).map { PeerAddress(192, 0, 2, 7, port: $0) })
        #expect(sent > 0 && sent < told)
    }

    @Test func `nothing goes to loopback, to multicast or into foreign private networks`() {
        let victims = ["127.0.0.1:53", "224.0.0.251:5353", "192.168.1.1:53", "[ff02::1]:9"]
        #expect(invent(at: victims.compactMap { PeerAddress($0) }).sent == 0)
    }

    @Test(arguments: [true, false])
    func `the DHT hands on a record only with the network in which its owner was met`(
        isHonest: Bool
    ) throws {
        let node = network.add(1)
        let real = PeerAddress(198, 51, 7, 1, port: 4_000)
        let peer = network.add(
            2, isSilentOnAddress: true,
            advertising: [isHonest ? real : PeerAddress(192, 0, 2, 7, port: 53)])
        peer.address = real
        network.with(peer) { $0.meet([node.address], at: network.now, into: &$1) }
        let asker = stranger(3, net: 1, meeting: node)
        let before = node.node.counters.sent.kademlia
        say([MessageKind.findAds.rawValue, 1, 0, 0, 0] + peer.id.bytes, from: asker, to: node)
        #expect(node.has(peer) && (node.node.counters.sent.kademlia - before > 100) == isHonest)
    }

    @Test func `states go no further from a stranger, and at one a second from their owner`() {
        let node = network.add(1)
        let links = (2...5).map { network.add($0, meeting: [node.address]) }
        network.run(for: .seconds(10))
        let teller = stranger(9, net: 1, meeting: node)
        func adopted() -> UInt64 { count("statesAdopted", of: links[1]) }
        // Digests bring the latest one every few seconds, whoever has told it.
        for (owner, bearer, most) in [(UInt64(100), teller, UInt64(4)), (2, links[0], 20)] {
            let before = adopted()
            for sequence in 5_000..<UInt64(5_080) {
                say(
                    state(of: owner, at: [links[0].address], sequence: sequence), from: bearer,
                    to: node)
                network.run(for: .milliseconds(60))
            }
            #expect(adopted() - before <= most)
        }
    }

    @Test func `questions for manifests end at a network's account, and others are answered`() {
        let node = network.add(1, layers: 4)
        let crowd = (10..<18).map { stranger($0, net: 1, meeting: node) }
        let modest = stranger(30, net: 2, meeting: node)
        let question = [MessageKind.askManifest.rawValue, 1, 0, 0, 0, 0] + network.digest.bytes
        for peer in crowd { for _ in 0..<3_000 { say(question, from: peer, to: node) } }
        let sent = node.node.counters.sent.pieces
        #expect((500_000..<1_200_000).contains(sent) && node.node.counters.overdrawn > 20_000)
        say(question, from: modest, to: node)
        #expect(node.node.counters.sent.pieces > sent)
    }

    @Test(.slow)
    func `a flood of offers is not read to its end, nor written to the log, nor keeps others out`()
    {
        let node = network.add(1, layers: 4)
        network.run(for: .seconds(10))
        let (greedy, modest) = (
            stranger(2, net: 1, meeting: node), stranger(3, net: 2, meeting: node)
        )
        let stage = StageAssignment(record: node.node.record, layers: LayerRange(0, 4))
        for number in 1...UInt64(10_000) {
            var core = PipelineCore(
                keys: greedy.keys, record: greedy.node.record, puzzleBitCount: 0,
                firstNumber: number)
            var outgoing = MessageQueue()
            let id = core.client.newRequest()
            core.client.open(
                id, model: network.digest, chain: [stage], hiddenSize: 4, positionLimit: 16,
                at: network.now, into: &outgoing)
            if number <= 2_000 { core.client.cancel(id, into: &outgoing) }
            while let message = outgoing.next() { say(message.bytes, from: greedy, to: node) }
        }
        network.remove(greedy)
        #expect(node.node.stageCount == Limits.stageRequestCount)
        #expect(node.node.counters.overdrawn > 5_000 && node.notes.count < 1_100)
        let id = network.open(modest)
        #expect(network.run(for: .milliseconds(50)) { modest.opened[id] != nil })
    }

    @Test func `many ids of one network take nobody else's session`() {
        let node = network.add(1) { $0.sessions.sessionCount = 8 }
        let early = (2...4).map { stranger($0, net: $0, meeting: node) }
        for peer in early { peer.isUp = false }
        let crowd = (10..<18).map { stranger($0, net: 1, meeting: node) }
        #expect(early.allSatisfy(node.has) && crowd.count(where: node.has) <= 5)
    }

    @Test func `one network has a few of a topic's ads`() {
        let node = network.add(1)
        let holding = Holding(
            model: network.digest, layers: LayerRange(0, 4), layerCount: 4, hasEnds: true)
        for number in 10...UInt8(30) {
            let peer = stranger(number, net: number == 30 ? 2 : 1, meeting: node)
            let ad = Ad(
                holding: holding, sequence: 1, lifetimeSeconds: 600, record: peer.node.record,
                keys: peer.keys)
            var message = ByteWriter()
            message.write([MessageKind.putAd.rawValue, 1, 0, 0, 0] + Topic.name("network").bytes)
            message.writeBlob(ad.encoded)
            say(message.bytes, from: peer, to: node)
        }
        #expect(count("adsStored", of: node) == Limits.storedAdsPerNetwork + 1)
    }
}
