import Gossip
import Identity
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct HostileTests {
    private let stranger = NodeKeys.seeded(900, suite: .simulated)
    private let settled: GossipNetwork = {
        let network = swarm(4, NetSettings(seed: 61))
        network.run(for: .seconds(4))
        return network
    }()

    private func record(_ keys: NodeKeys, flags: RecordFlags = []) -> NodeRecord {
        NodeRecord(keys: keys, sequence: 1, addresses: [.numbered(999)], flags: flags)
    }

    private func signed(
        _ keys: NodeKeys, sequence: UInt64 = 5, flags: RecordFlags = []
    ) -> SignedState {
        SignedState(
            NodeState(id: keys.id, sequence: sequence), record: record(keys, flags: flags),
            keys: keys)
    }

    private func states(_ items: [SignedState]) -> [UInt8] {
        let items = items.map { StateItem(hopCount: 1, age: 0, signed: $0) }
        return GossipMessage.states(answerCount: nil, items).encoded()
    }

    /// Corrupts a message's last byte, which is part of a signature.
    private func spoilt(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = bytes
        bytes[bytes.count - 1] ^= 1
        return bytes
    }

    @Test func `a forged state is refused and its bearer ignored`() {
        let network = settled
        let bytes = spoilt(states([signed(stranger)]))
        network.inject(bytes, from: network.id(1), to: 0)
        #expect(network.nodes[0].core.counters.forged == 1)
        #expect(network.nodes[0].core.known[stranger.id] == nil)
        #expect(!network.nodes[0].core.activePeers.contains(network.id(1)))
        let before = network.nodes[0].core.counters.ignored
        network.inject(states([signed(stranger)]), from: network.id(1), to: 0)
        #expect(network.nodes[0].core.counters.ignored == before + 1)
        #expect(network.nodes[0].core.known[stranger.id] == nil)
    }

    @Test func `an old sequence changes nothing`() {
        let network = settled
        let keys = network.nodes[2].keys
        let now = network.nodes[0].core.known[keys.id]?.state.sequence
        let stale = network.nodes[0].core.counters.stale
        network.inject(states([signed(keys, sequence: 1)]), from: network.id(1), to: 0)
        #expect(network.nodes[0].core.known[keys.id]?.state.sequence == now)
        #expect(network.nodes[0].core.counters.stale == stale + 1)
    }

    @Test func `nobody but the owner can end a state`() {
        let network = settled
        var state = NodeState(id: network.id(2), sequence: 9_999)
        state.presence = .leaving
        let honest = SignedState(
            state, record: network.nodes[2].record, keys: network.nodes[2].keys)
        network.inject(GossipMessage.leave(honest).encoded(), from: network.id(1), to: 0)
        #expect(network.nodes[0].core.counters.malformed == 1)
        #expect(network.knows(0, 2))
        network.inject(spoilt(states([honest])), from: network.id(1), to: 0)
        #expect(network.knows(0, 2))
    }

    @Test func `news of this node itself from a forgotten life makes it sign above it`() {
        let network = settled
        let keys = network.nodes[0].keys
        network.inject(states([signed(keys, sequence: 77_777)]), from: network.id(1), to: 0)
        #expect(network.nodes[0].core.ownState.sequence > 77_777)
        #expect(network.nodes[0].core.known[keys.id] == nil)
        #expect(network.nodes[0].core.counters.ownStatesEchoed == 1)
    }

    @Test func `a flood is cut off`() {
        let network = settled
        let probe = GossipMessage.probeReply(number: 1, .alive).encoded()
        for _ in 0..<1_000 { network.inject(probe, from: stranger.id, to: 0) }
        #expect(network.nodes[0].core.counters.flooded >= 1_000 - 256 - 64)
    }

    @Test func `who asks for everything is answered twice a second, or after coming back`() {
        let network = settled
        let question = GossipMessage.askStates([]).encoded()
        for _ in 0..<3 { network.inject(question, from: stranger.id, to: 0) }
        #expect(network.nodes[0].core.counters.flooded == 2)
        network.on(0) { core, now, outgoing in
            core.peerEstablished(
                record(stranger, flags: .transient), address: .numbered(99), at: now,
                into: &outgoing)
        }
        for _ in 0..<2 { network.inject(question, from: stranger.id, to: 0) }
        #expect(network.nodes[0].core.counters.flooded == 3)
        network.run(for: .milliseconds(501))
        network.inject(question, from: stranger.id, to: 0)
        #expect(network.nodes[0].core.counters.flooded == 3)
    }

    @Test func `peers that never end their answers give way to one that does`() {
        let network = settled
        let count = Limits.gossipQuestionCount
        let silent = (0..<count).map { NodeKeys.seeded(1_000 + UInt64($0), suite: .simulated).id }
        func ask(_ peer: NodeID) {
            network.on(0) { core, now, outgoing in
                core.askStates(of: peer, at: now, into: &outgoing)
            }
        }
        let answer = GossipMessage.states(
            answerCount: 1, [StateItem(hopCount: 0, age: 0, signed: signed(stranger))])
        func isTold() -> Bool {
            network.nodes[0].events = []
            network.inject(answer.encoded(), from: stranger.id, to: 0)
            return network.nodes[0].events.contains(.statesAnswered(from: stranger.id, count: 1))
        }
        for peer in silent { ask(peer) }
        ask(stranger.id)
        #expect(!isTold())
        network.run(for: Limits.gossipQuestionTime)
        ask(stranger.id)
        #expect(isTold())
        #expect(!isTold())
    }

    @Test func `a transient node gets no link and its state no place`() {
        let network = settled
        let visitor = signed(stranger, flags: .transient)
        network.inject(GossipMessage.join(visitor).encoded(), from: stranger.id, to: 0)
        network.inject(GossipMessage.neighbor(.high, visitor).encoded(), from: stranger.id, to: 0)
        network.inject(states([visitor]), from: network.id(1), to: 0)
        #expect(network.nodes[0].core.counters.transientRefused == 3)
        #expect(network.nodes[0].core.known[stranger.id] == nil)
        #expect(!network.nodes[0].core.activePeers.contains(stranger.id))
        #expect(!network.nodes[0].core.passivePeers.contains(stranger.id))
    }

    @Test func `a join with another node's state is malformed`() {
        let network = settled
        let bytes = GossipMessage.join(signed(stranger)).encoded()
        network.inject(bytes, from: network.id(1), to: 0)
        #expect(network.nodes[0].core.counters.malformed == 1)
        #expect(network.nodes[0].core.known[stranger.id] == nil)
    }

    @Test func `a record without enough work is a forgery`() {
        var core = GossipCore(
            keys: stranger, record: record(stranger), puzzleBitCount: 60, initialSequence: 1,
            seed: 1)
        var outgoing = MessageQueue()
        let other = NodeKeys.seeded(901, suite: .simulated)
        core.receive(states([signed(other)]), from: other.id, at: .origin, into: &outgoing)
        #expect(core.counters.forged == 1)
        #expect(core.known.isEmpty)
    }

    @Test func `no cut and no flipped byte of any message is trouble`() {
        let network = settled
        var random = SeededRandom(seed: 71)
        for vector in Vectors.messages {
            let whole = vector.message.encoded()
            for count in 0..<whole.count {
                #expect(throws: WireError.self) {
                    try GossipMessage(decoding: Array(whole.prefix(count)))
                }
            }
            #expect(throws: WireError.self) { try GossipMessage(decoding: whole + [0]) }
            for round in 0..<100 {
                var bytes = whole
                bytes[random.below(bytes.count)] ^= UInt8(1 << random.below(8))
                let sender = NodeID(
                    Bytes32(first: UInt64(round), second: 1, third: 0, fourth: 0))
                network.inject(bytes, from: sender, to: 0)
            }
        }
        #expect(network.nodes[0].core.counters.malformed > 0)
        network.run(for: .seconds(5))
        #expect(network.isComplete(network.living))
    }

    @Test func `hearsay lengthens a life and never beyond the owner's signature`() {
        var settings = NetSettings(seed: 61)
        settings.gossip.signedExpiry = .minutes(3)
        settings.gossip.stateRefresh = .minutes(1)
        let network = swarm(4, settings)
        network.run(for: .seconds(4))
        network.kill(3)
        let target = network.id(3)
        let sequence = UInt32(truncatingIfNeeded: network.nodes[3].core.ownState.sequence)
        // A dishonest link claims every second to have just heard from the dead node.
        for _ in 0..<170 {
            let line = DigestItem(prefix: target.raw.first >> 16, sequence: sequence, age: 0)
            let probe = GossipMessage.probe(
                number: 1, isNeighbor: true, sequence: 0, links: [line], far: [])
            network.inject(probe.encoded(), from: network.id(1), to: 0)
            network.run(for: .seconds(1))
        }
        #expect(network.knows(0, 3))
        for _ in 0..<20 {
            let line = DigestItem(prefix: target.raw.first >> 16, sequence: sequence, age: 0)
            let probe = GossipMessage.probe(
                number: 1, isNeighbor: true, sequence: 0, links: [line], far: [])
            network.inject(probe.encoded(), from: network.id(1), to: 0)
            network.run(for: .seconds(1))
        }
        #expect(!network.knows(0, 3))
    }
}
