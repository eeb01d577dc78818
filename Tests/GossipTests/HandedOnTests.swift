import Gossip
import Identity
import Primitives
import TestNetwork
import Testing
import Wire

/// A dishonest node tries to make an honest one forward forgeries. The next node must not mistake
/// the honest one for the forger.
@Suite struct `what honest nodes hand on` {
    private let liar = NodeKeys.seeded(901, suite: .simulated)
    private let other = NodeKeys.seeded(902, suite: .simulated)

    private func record(_ keys: NodeKeys, sequence: UInt64, spoilt: Bool = false) throws
        -> NodeRecord
    {
        var bytes = NodeRecord(keys: keys, sequence: sequence, addresses: [.numbered(999)])
            .encoded
        if spoilt { bytes[bytes.count - 1] ^= 1 }
        return try NodeRecord(decoding: bytes)
    }

    /// A signed state with an attached record, which may be forged.
    private func state(_ keys: NodeKeys, _ sequence: UInt64, with record: NodeRecord) throws
        -> SignedState
    {
        let own = NodeRecord(keys: keys, sequence: 1, addresses: [])
        let signed = SignedState(
            NodeState(id: keys.id, sequence: sequence), record: own, keys: keys)
        var writer = ByteWriter()
        writer.write(record)
        writer.writeBlob(signed.encoded)
        var reader = ByteReader(writer.bytes)
        return try SignedState(from: &reader)
    }

    /// Four linked nodes, with the dishonest node linked to the first.
    private func network() throws -> GossipNetwork {
        let network = swarm(4, NetSettings(seed: 71))
        network.run(for: .seconds(4))
        let truth = try state(liar, 1, with: record(liar, sequence: 9))
        network.inject(GossipMessage.neighbor(.high, truth).encoded(), from: liar.id, to: 0)
        #expect(network.nodes[0].core.activePeers.contains(liar.id))
        network.run(for: .milliseconds(500))
        return network
    }

    private func expectTrust(_ network: GossipNetwork) {
        network.run(for: .seconds(1))
        for index in 0..<4 {
            #expect(network.nodes[index].core.counters.ignored == 0)
            let links = network.nodes[index].core.activePeers.filter { $0 != liar.id }
            #expect(links.count == 3)
        }
    }

    @Test func `a shuffle's records are looked at before they go on`() throws {
        for isOrigin in [true, false] {
            let network = try network()
            let (good, bad) = (
                try record(liar, sequence: 9), try record(other, sequence: 1, spoilt: true)
            )
            let message = GossipMessage.shuffle(
                hopsLeft: 3, origin: isOrigin ? bad : good, isOrigin ? [] : [bad])
            network.inject(message.encoded(), from: liar.id, to: 0)
            expectTrust(network)
            #expect(network.nodes[0].core.counters.forged == 1)
            #expect(!network.nodes[0].core.activePeers.contains(liar.id))
        }
    }

    @Test func `a shuffle goes on without records that nobody keeps`() throws {
        let network = try network()
        let forged = try record(network.nodes[0].keys, sequence: 99, spoilt: true)
        let message = GossipMessage.shuffle(
            hopsLeft: 2, origin: try record(liar, sequence: 9), [forged])
        for _ in 0..<9 { network.inject(message.encoded(), from: liar.id, to: 0) }
        expectTrust(network)
    }

    @Test func `an old record beside a new state is looked at`() throws {
        let network = try network()
        let forged = try state(liar, 2, with: record(liar, sequence: 3, spoilt: true))
        let item = StateItem(hopCount: 0, age: 0, signed: forged)
        network.inject(
            GossipMessage.states(answerCount: nil, [item]).encoded(), from: liar.id, to: 0)
        expectTrust(network)
        #expect(network.nodes[0].core.counters.forged == 1)
        #expect(network.nodes[0].core.known[liar.id]?.state.sequence == 1)
    }

    @Test func `a true old record does not take the place of a newer one`() throws {
        let network = try network()
        let old = try state(liar, 2, with: record(liar, sequence: 3))
        let item = StateItem(hopCount: 0, age: 0, signed: old)
        network.inject(
            GossipMessage.states(answerCount: nil, [item]).encoded(), from: liar.id, to: 0)
        #expect(network.nodes[0].core.known[liar.id]?.state.sequence == 2)
        #expect(network.nodes[0].core.record(of: liar.id)?.sequence == 9)
    }

    @Test func `of a known newcomer the state that is known goes on`() throws {
        let network = try network()
        // Fill all link slots, so that the walk continues.
        for number in 0..<5 {
            let keys = NodeKeys.seeded(910 + UInt64(number), suite: .simulated)
            let truth = try state(keys, 1, with: record(keys, sequence: 1))
            network.inject(GossipMessage.neighbor(.high, truth).encoded(), from: keys.id, to: 0)
        }
        #expect(network.nodes[0].core.activePeers.count == 8)
        // Only the first node knows `other`. The dishonest node sends it an older, forged state.
        let truth = try state(other, 7, with: record(other, sequence: 1))
        let item = StateItem(hopCount: 2, age: 0, signed: truth)
        network.inject(
            GossipMessage.states(answerCount: nil, [item]).encoded(), from: liar.id, to: 0)
        let forged = try state(other, 6, with: record(other, sequence: 2, spoilt: true))
        for _ in 0..<20 {
            network.inject(
                GossipMessage.forwardJoin(hopsLeft: 3, forged).encoded(), from: liar.id, to: 0)
        }
        for index in 0..<4 {
            network.run(for: .milliseconds(100))
            #expect(network.nodes[index].core.counters.ignored == 0)
            #expect(network.nodes[index].core.counters.forged == 0)
        }
    }

    @Test func `whoever was asked for a link and behaves as if it had one takes no extra place`()
        throws
    {
        let network = swarm(1, NetSettings(seed: 72))
        let strangers = (0..<40).map { NodeKeys.seeded(1_000 + $0, suite: .simulated) }
        for keys in strangers {
            let record = try record(keys, sequence: 1)
            network.on(0) { core, now, outgoing in
                core.peerEstablished(record, address: .numbered(9), at: now, into: &outgoing)
            }
        }
        let probe = GossipMessage.probe(
            number: 1, isNeighbor: true, sequence: 0, links: [], far: [])
        // The node contacts the peers one by one, and asks each that answers for a link.
        for _ in 0..<120 {
            network.run(for: .seconds(1))
            for keys in strangers {
                network.inject(GossipMessage.shuffleReply([]).encoded(), from: keys.id, to: 0)
                network.inject(probe.encoded(), from: keys.id, to: 0)
            }
            #expect(network.nodes[0].core.activePeers.count <= 8)
        }
    }

    @Test func `one question names this node once, however often it does`() throws {
        let network = try network()
        let before = network.nodes[0].core.counters.sent
        let question = GossipMessage.askStates(
            [UInt64](repeating: network.id(0).raw.first >> 16, count: 64))
        network.inject(question.encoded(), from: liar.id, to: 0)
        #expect(network.nodes[0].core.counters.sent == before + 1)
    }

    @Test func `somebody else's state is never as near as a link`() throws {
        let network = try network()
        let truth = try state(other, 7, with: record(other, sequence: 1))
        let item = StateItem(hopCount: 0, age: 0, signed: truth)
        network.inject(
            GossipMessage.states(answerCount: nil, [item]).encoded(), from: liar.id, to: 0)
        #expect(network.nodes[0].core.known[other.id]?.hopCount == 2)
    }

    /// The owners of the states that the first node sends to a peer whose link request it refuses.
    private func told(_ network: GossipNetwork, to keys: NodeKeys) throws -> [NodeID] {
        let own = try state(keys, 1, with: record(keys, sequence: 1))
        var owners: [NodeID] = []
        network.on(0) { core, now, outgoing in
            let question = GossipMessage.neighbor(.high, own).encoded()
            core.receive(question, from: keys.id, at: now, into: &outgoing)
            while let sent = outgoing.next() {
                guard case .states(_, let items)? = try? GossipMessage(decoding: sent.bytes),
                    sent.recipient == keys.id
                else { continue }
                owners += items.map(\.signed.record.id)
            }
        }
        return owners
    }

    @Test func `of a crowd that brings one state only the latest are remembered`() throws {
        let network = try network()
        for number in 0..<4 {
            let keys = NodeKeys.seeded(910 + UInt64(number), suite: .simulated)
            let truth = try state(keys, 1, with: record(keys, sequence: 1))
            network.inject(GossipMessage.neighbor(.high, truth).encoded(), from: keys.id, to: 0)
        }
        let truth = try state(other, 7, with: record(other, sequence: 1))
        let bytes = GossipMessage.states(
            answerCount: nil, [StateItem(hopCount: 1, age: 0, signed: truth)]
        ).encoded()
        let crowd = (0..<70).map { NodeKeys.seeded(2_000 + $0, suite: .simulated) }
        for keys in crowd { network.inject(bytes, from: keys.id, to: 0) }
        #expect(network.nodes[0].core.activePeers.count == 8)
        let (early, late) = (try told(network, to: crowd[1]), try told(network, to: crowd[69]))
        #expect(early.contains(other.id) && !late.contains(other.id))
    }
}
