import Gossip
import Identity
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// `count` nodes that start together, with the first as the bootstrap peer of the others.
func swarm(_ count: Int, _ settings: NetSettings = NetSettings()) -> GossipNetwork {
    let network = GossipNetwork(settings)
    for _ in 0..<count { network.add() }
    for index in 1..<count { network.join(index, through: 0) }
    return network
}

@Suite struct LifeTests {
    @Test(.slow, arguments: [(2, 1), (5, 2), (12, 3), (40, 4), (64, 5)])
    func `nodes that start together know each other within two seconds`(
        count: Int, seed: Int
    ) {
        let network = swarm(count, NetSettings(seed: UInt64(seed)))
        let time = network.run(atMost: .seconds(10)) { network.isComplete(network.living) }
        show("gossip: \(count) nodes know each other after \(time?.milliseconds ?? 0) ms")
        #expect((time ?? .seconds(99)) <= .seconds(2))
    }

    @Test(arguments: [12, 40])
    func `a node that leaves in order is gone from every view within a second`(count: Int) {
        let network = swarm(count, NetSettings(seed: 7))
        network.run(for: .seconds(10))
        network.on(3) { core, now, outgoing in core.leave(at: now, into: &outgoing) }
        network.kill(3)
        let time = network.run(atMost: .seconds(9)) {
            network.living.allSatisfy { !network.knows($0, 3) }
        }
        show("gossip: a leaver is gone from \(count) nodes after \(time?.milliseconds ?? 0) ms")
        #expect((time ?? .seconds(99)) <= .seconds(1))
    }

    @Test(.slow, arguments: [5, 12, 40])
    func `a killed node is gone from every view within ten seconds`(count: Int) {
        let network = swarm(count, NetSettings(seed: 11))
        network.run(for: .seconds(10))
        network.kill(2)
        network.kill(0)
        let time = network.run(atMost: .seconds(20)) {
            network.living.allSatisfy { !network.knows($0, 2) && !network.knows($0, 0) }
        }
        show("gossip: the killed are gone from \(count) nodes after \(time?.milliseconds ?? 0) ms")
        #expect((time ?? .seconds(99)) <= .seconds(10))
        #expect(network.isComplete(network.living))
    }

    @Test(.slow) func `a node on a metered line sends a tenth, and is missed within two minutes`() {
        let network = swarm(12, NetSettings(seed: 17))
        network.run(for: .seconds(10))
        let metered = NodeRecord(
            keys: network.nodes[4].keys, sequence: 2_000, addresses: [.numbered(4)], flags: .metered
        )
        network.on(4) { core, now, outgoing in
            core.update(record: metered, at: now, into: &outgoing)
        }
        network.run(for: .minutes(10))
        #expect(network.isComplete(network.living))
        let others = [0, 4].map { network.nodes[$0].core.counters.sentByteCount }
        network.run(for: .minutes(10))
        let rates = zip([0, 4], others).map { index, before in
            (network.nodes[index].core.counters.sentByteCount - before) / 600
        }
        show("gossip: a node on a metered line sends \(rates[1]) B/s, another \(rates[0]) B/s")
        #expect(rates[1] < 50 && rates[0] < 1_000)
        #expect(network.isComplete(network.living))
        network.kill(4)
        let time = network.run(atMost: .seconds(150)) {
            network.living.allSatisfy { !network.knows($0, 4) }
        }
        show("gossip: it is gone after \(time?.milliseconds ?? 0) ms")
        #expect((time ?? .seconds(999)) <= .seconds(120))
    }

    @Test(.slow) func `five minutes of five percent loss take nobody for dead`() {
        var settings = NetSettings(seed: 13)
        settings.lossPerMillion = 50_000
        let network = swarm(16, settings)
        network.run(for: .seconds(20))
        for index in network.living { network.nodes[index].events = [] }
        let before = network.sentByteCount
        network.run(for: .minutes(5))
        var gone = 0
        for index in network.living {
            gone +=
                network.nodes[index].events.filter {
                    if case .stateGone = $0 { true } else { false }
                }
                .count
        }
        let suspicions = network.living.reduce(0) {
            $0 + Int(network.nodes[$1].core.counters.suspicions)
        }
        let downs = network.living.reduce(0) { $0 + Int(network.nodes[$1].core.counters.downs) }
        let rate = (network.sentByteCount - before) / 16 / 300
        show("gossip: 16 nodes, 5 % loss: \(suspicions) suspicions, \(rate) B/s a node")
        #expect(gone == 0)
        #expect(downs == 0)
        #expect(network.isComplete(network.living))
    }
}
