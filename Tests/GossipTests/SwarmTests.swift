import Gossip
import Identity
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

@Suite struct SwarmTests {
    private func small(_ seed: UInt64) -> NetSettings {
        var settings = NetSettings(seed: seed)
        settings.gossip.activeLimit = 4
        settings.gossip.passiveLimit = 12
        settings.gossip.neighbourhoodLimit = 24
        settings.gossip.smallSwarmLimit = 12
        return settings
    }

    @Test(.slow, arguments: [1, 2] as [UInt64])
    func `views far smaller than the swarm keep its graph in one piece`(seed: UInt64) {
        let network = GossipNetwork(small(seed))
        var random = SeededRandom(seed: seed)
        for index in 0..<80 {
            network.add()
            if index > 0 { network.join(index, through: random.below(index)) }
            network.run(for: .milliseconds(20))
        }
        network.run(for: .seconds(30))
        #expect(network.reachableCount(network.living) == 80)
        for index in 0..<20 { network.kill(index * 4) }
        network.run(for: .seconds(30))
        #expect(network.reachableCount(network.living) == 60)
        for index in network.living {
            let core = network.nodes[index]
            #expect(core.core.activePeers.count <= 4)
            #expect(core.core.passivePeers.count <= 12)
            #expect(core.core.known.count <= 24)
            for peer in core.core.activePeers { #expect(network.nodes[network.index(peer)].isUp) }
        }
    }

    @Test func `a node with a full table does not ask for states that it would refuse`() {
        var settings = small(1)
        (settings.gossip.neighbourhoodLimit, settings.gossip.smallSwarmLimit) = (7, 4)
        let network = GossipNetwork(settings)
        for index in 0..<24 {
            network.add()
            if index > 0 { network.join(index, through: index / 2) }
            network.run(for: .milliseconds(20))
        }
        func sum(_ count: (GossipCounters) -> UInt64) -> UInt64 {
            network.nodes.reduce(0) { $0 + count($1.core.counters) }
        }
        network.run(for: .seconds(90))
        let (refusedCount, probeCount) = (sum(\.statesRefused), sum(\.probesSent))
        network.run(for: .seconds(30))
        #expect(sum(\.statesRefused) - refusedCount < sum(\.probesSent) - probeCount)
    }

    @Test(.slow) func `links are symmetric once the swarm has settled`() {
        let network = swarm(40, NetSettings(seed: 21))
        network.run(for: .seconds(20))
        var oneSided = 0
        for index in network.living {
            for peer in network.nodes[index].core.activePeers {
                let other = network.nodes[network.index(peer)]
                if !other.core.activePeers.contains(network.id(index)) { oneSided += 1 }
            }
        }
        #expect(oneSided == 0)
    }

    @Test func `a swarm that was split finds itself again`() {
        let network = swarm(24, NetSettings(seed: 23))
        network.run(for: .seconds(10))
        for index in 0..<24 { network.nodes[index].side = index % 2 }
        network.run(for: .seconds(40))
        let (even, odd) = (
            network.living.filter { $0 % 2 == 0 }, network.living.filter { $0 % 2 == 1 }
        )
        #expect(network.isComplete(even) && network.isComplete(odd))
        #expect(!network.knows(0, 1) && !network.knows(1, 0))
        for index in 0..<24 { network.nodes[index].side = 0 }
        let time = network.run(atMost: .seconds(60)) { network.isComplete(network.living) }
        show("gossip: a split of 24 heals after \(time?.milliseconds ?? 0) ms")
        #expect((time ?? .seconds(99)) <= .seconds(30))
    }

    @Test(.slow, arguments: [(9, 3), (9, 5), (9, 9), (18, 9), (3, 9), (1, 11), (9, 30)])
    func `a crowd that joins a full swarm at once becomes one with it`(old: Int, new: Int) {
        var slowest = Interval.zero
        for seed in UInt64(1)...10 {
            let network = GossipNetwork(NetSettings(seed: seed))
            var random = SeededRandom(seed: seed)
            for index in 0..<old + new {
                network.add()
                for contact in 0..<min(3, index) { network.join(index, through: contact) }
                network.run(
                    for: random.interval(.milliseconds(1), .milliseconds(index < old ? 50 : 5)))
            }
            let time = network.run(atMost: .seconds(20)) {
                network.reachableCount(network.living) == old + new
            }
            slowest = max(slowest, time ?? .seconds(99))
            network.run(for: .seconds(5))
            #expect(network.reachableCount(network.living) == old + new, "seed \(seed)")
        }
        show("gossip: \(new) join \(old): one piece after \(slowest.milliseconds) ms")
        #expect(slowest <= .seconds(2))
    }

    @Test func `a newcomer that knows any living node joins after the first contact died`() {
        let network = swarm(12, NetSettings(seed: 29))
        network.run(for: .seconds(5))
        network.kill(0)
        network.run(for: .seconds(12))
        let newcomer = network.add()
        network.join(newcomer, through: 7)
        let time = network.run(atMost: .seconds(5)) { network.isComplete(network.living) }
        #expect((time ?? .seconds(99)) <= .seconds(2))
    }

    @Test func `a change of state reaches forty nodes within three seconds`() {
        let network = swarm(40, NetSettings(seed: 31))
        network.run(for: .seconds(10))
        network.on(5) { core, now, outgoing in
            var state = core.ownState
            state.activeRequestCount = 3
            core.setState(state, at: now, into: &outgoing)
        }
        let time = network.run(atMost: .seconds(9)) {
            network.living.allSatisfy {
                $0 == 5
                    || network.nodes[$0].core.known[network.id(5)]?.state.activeRequestCount == 3
            }
        }
        show("gossip: a change reached 40 nodes after \(time?.milliseconds ?? 0) ms")
        #expect((time ?? .seconds(99)) <= .seconds(3))
    }

    @Test func `a node that changes all the time sends a burst, then one state a second`() {
        let network = swarm(2, NetSettings(seed: 37))
        network.run(for: .seconds(20))
        let first = network.nodes[1].core.ownState.sequence
        for round in 0..<200 {
            network.on(1) { core, now, outgoing in
                var state = core.ownState
                state.activeRequestCount = round
                core.setState(state, at: now, into: &outgoing)
            }
            network.run(for: .milliseconds(50))
        }
        let signed = network.nodes[1].core.ownState.sequence - first
        #expect(signed >= 18 && signed <= 22)
        network.run(for: .seconds(2))
        #expect(network.nodes[0].core.known[network.id(1)]?.state.activeRequestCount == 199)
    }

    @Test func `an observer gets every state and enters no view`() {
        let network = swarm(40, NetSettings(seed: 41))
        network.run(for: .seconds(5))
        let observer = network.add(flags: .transient)
        let target = network.id(3)
        network.on(observer) { core, now, outgoing in
            core.askStates(of: target, at: now, into: &outgoing)
        }
        network.run(for: .milliseconds(500))
        #expect(network.nodes[observer].core.known.count == 40)
        #expect(network.nodes[observer].events.contains(.statesAnswered(from: target, count: 40)))
        network.run(for: .seconds(5))
        for index in 0..<40 {
            #expect(!network.knows(index, observer))
            #expect(!network.nodes[index].core.activePeers.contains(network.id(observer)))
        }
    }

    @Test func `an idle observer wakes about once a second`() {
        let network = swarm(4, NetSettings(seed: 42))
        let observer = network.add(flags: .transient)
        network.on(observer) { core, start, outgoing in
            var wakeCount = 0
            while core.nextDeadline < start + .seconds(60), wakeCount < 1_000 {
                core.fire(at: max(start, core.nextDeadline), into: &outgoing)
                wakeCount += 1
            }
            #expect((60..<90).contains(wakeCount))
        }
    }

    @Test func `a restarted node replaces what it said before`() {
        let network = swarm(8, NetSettings(seed: 43))
        network.run(for: .seconds(5))
        network.on(2) { core, now, outgoing in core.leave(at: now, into: &outgoing) }
        network.kill(2)
        network.run(for: .seconds(1))
        #expect(!network.knows(4, 2))
        let again = network.add(keySeed: 43 << 20 | 2, sequence: 50_000)
        network.join(again, through: 5)
        network.run(for: .seconds(2))
        #expect(network.nodes[4].core.known[network.id(2)]?.state.sequence ?? 0 >= 50_000)
    }

    @Test func `a node that slept does not take its absence for the others'`() {
        let network = swarm(6, NetSettings(seed: 47))
        network.run(for: .seconds(5))
        network.nodes[0].isUp = false
        network.run(for: .seconds(6))
        network.nodes[0].isUp = true
        network.run(for: .seconds(3))
        #expect(network.nodes[0].core.counters.stalls == 1)
        #expect(network.nodes[0].core.known.count == 5)
    }

    @Test(.slow, arguments: [12, 64])
    func `bytes at rest stay below the written budget`(count: Int) {
        let network = swarm(count, NetSettings(seed: 53))
        // Each node re-signs its state after 20 s, and then at intervals that double up to 5 min.
        network.run(for: .seconds(320))
        let before = (network.sentByteCount, network.sentCount)
        network.run(for: .minutes(5))
        let bytes = (network.sentByteCount - before.0) / 300 / count
        let messages = (network.sentCount - before.1) * 10 / 300 / count
        show("gossip: \(count) nodes at rest: \(bytes) B/s, \(messages)/10 messages/s a node")
        #expect(bytes < 1_000)
    }
}
