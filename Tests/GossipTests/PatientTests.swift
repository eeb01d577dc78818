import Gossip
import Identity
import Primitives
import TestFigures
import TestNetwork
import Testing

/// Patient nodes assume that quiet neighbors are alive, and send little while nothing changes.
@Suite struct PatientTests {
    private func swarm(_ count: Int, oldCount: Int = 0, seed: UInt64) -> GossipNetwork {
        let network = GossipNetwork(NetSettings(seed: seed))
        for index in 0..<count { network.add(flags: index < oldCount ? [] : .patient) }
        for index in 1..<count { network.join(index, through: 0) }
        return network
    }

    private func statesGone(_ network: GossipNetwork) -> Int {
        network.living.reduce(0) { count, index in
            count
                + network.nodes[index].events.count {
                    if case .stateGone = $0 { true } else { false }
                }
        }
    }

    @Test(.slow, arguments: [12, 64])
    func `patient nodes at rest say little, and take nobody for dead`(count: Int) {
        let network = swarm(count, seed: 61)
        network.run(for: .minutes(10))
        let before = network.sentByteCount
        for index in network.living { network.nodes[index].events = [] }
        network.run(for: .minutes(20))
        let rate = (network.sentByteCount - before) / 1_200 / count
        show("gossip: \(count) patient nodes at rest: \(rate) B/s a node")
        #expect(rate < 150)
        #expect(statesGone(network) == 0)
        #expect(network.isComplete(network.living))
    }

    @Test(.slow, arguments: [(12, 10, 10), (12, 900, 20), (40, 900, 20)])
    func `a killed patient node is gone from every view soon, the sooner the less it was quiet`(
        count: Int, seconds: Int, limit: Int
    ) {
        for seed in UInt64(1)...3 {
            let network = swarm(count, seed: seed)
            network.run(for: .seconds(seconds))
            network.kill(2)
            let time = network.run(atMost: .minutes(2)) {
                network.living.allSatisfy { !network.knows($0, 2) }
            }
            show("gossip: killed after \(seconds) s, gone after \(time?.milliseconds ?? 0) ms")
            #expect((time ?? .minutes(9)) <= .seconds(limit), "seed \(seed)")
            #expect(network.isComplete(network.living))
        }
    }

    @Test(.slow) func `nodes of the first release among patient ones miss nobody`() {
        let network = swarm(14, oldCount: 3, seed: 67)
        network.run(for: .minutes(5))
        for index in network.living { network.nodes[index].events = [] }
        network.run(for: .minutes(10))
        #expect(statesGone(network) == 0)
        #expect(network.isComplete(network.living))
        network.kill(5)
        let time = network.run(atMost: .minutes(1)) {
            network.living.allSatisfy { !network.knows($0, 5) }
        }
        #expect((time ?? .minutes(9)) <= .seconds(10))
    }

    @Test func `who claims not to reach a living node has nobody forget it`() {
        let network = swarm(8, seed: 71)
        network.run(for: .minutes(5))
        for index in network.living { network.nodes[index].events = [] }
        for liar in network.nodes[1].core.activePeers where liar != network.id(3) {
            let claim = GossipMessage.probeRequest(number: 7, target: network.id(3))
            network.inject(claim.encoded(), from: liar, to: 1)
        }
        network.run(for: .seconds(20))
        #expect(statesGone(network) == 0)
        #expect(network.knows(1, 3))
    }
}
