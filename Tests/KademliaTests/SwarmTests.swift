import Identity
import Kademlia
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

@Suite struct `Swarms` {
    let model = Digest(Bytes32(first: 7, second: 7, third: 7, fourth: 7))

    func ad(
        of index: Int, in world: KademliaNetwork, lifetimeSeconds: UInt32 = 600,
        sequence: UInt64 = 1
    )
        -> Ad
    {
        let member = world.nodes[index]
        let holding = Holding(
            model: model, layers: LayerRange(0, 8), layerCount: 16, hasEnds: false)
        return Ad(
            holding: holding, sequence: sequence, lifetimeSeconds: lifetimeSeconds,
            record: member.record, keys: member.keys)
    }

    var topic: NodeID { Topic.layers(of: model, block: 0) }

    func findAds(_ world: KademliaNetwork, by index: Int, wanted: Int) -> [NodeID] {
        let topic = topic
        let lookup = world.act(index) { core, now, outgoing in
            core.findAds(topic: topic, wanted: wanted, urgent: true, at: now, into: &outgoing)
        }
        world.run(for: .seconds(3))
        for event in world.takeEvents(index) {
            if case .foundAds(lookup, let ads) = event { return ads.map(\.record.id) }
        }
        return []
    }

    @Test func `ads are found across a swarm until they expire`() {
        let world = KademliaNetwork(count: 40, seed: 4)
        world.bootstrap(settling: .seconds(5))
        for holder in [3, 17, 29] {
            let (ad, topic) = (ad(of: holder, in: world), topic)
            world.act(holder) { core, now, outgoing in
                core.publish(ad, topics: [topic], at: now, into: &outgoing)
            }
        }
        world.run(for: .seconds(3))
        let published = world.takeEvents(3).compactMap {
            if case .published(topic, let holderCount) = $0 { holderCount } else { nil }
        }
        #expect(published == [16])
        let holders = [3, 17, 29].map { world.id($0) }.sorted()
        #expect(findAds(world, by: 8, wanted: 10) == holders)
        #expect(!findAds(world, by: 35, wanted: 1).isEmpty)
        world.run(for: .seconds(600))
        #expect(findAds(world, by: 8, wanted: 10).isEmpty)
        #expect(world.nodes.allSatisfy { $0.core.adCount == 0 })
    }

    /// Brute-forces keys whose IDs are within `distance` of the topic.
    private func keysBeside(_ topic: NodeID, within distance: UInt64, count: Int) -> [NodeKeys] {
        var found: [NodeKeys] = []
        var seed: UInt64 = 5_000_000
        while found.count < count {
            seed += 1
            let keys = NodeKeys.seeded(seed, suite: .simulated)
            if keys.id.distance(to: topic).first <= distance { found.append(keys) }
        }
        return found
    }

    /// How many of 15 lookups find a holder while sixteen Sybil nodes that store nothing are closer
    /// to the topic than any honest node.
    private func foundUnderSiege(keepsRegions: Bool) -> Int {
        let honestCount = 120
        var settings = KademliaSettings()
        settings.keepsRegions = keepsRegions
        let world = KademliaNetwork(count: honestCount, seed: 21, settings: settings)
        world.bootstrap(settling: .seconds(20))
        let nearest = world.nodes.map { $0.record.id.distance(to: topic).first }.min() ?? 0
        for keys in keysBeside(topic, within: nearest, count: 16) { world.add(keys) }
        for index in honestCount..<world.nodes.count { world.establish(index, index % 7) }
        world.run(for: .seconds(20))
        let besiegers = Set(world.nodes[honestCount...].map(\.address))
        world.filter = { packet in
            // A Sybil node replies that it knows neither provider records nor nodes.
            if besiegers.contains(packet.from), packet.bytes[0] == 0x15 {
                packet.bytes = Array(packet.bytes[0..<5]) + [0, 0]
            }
            return true
        }
        let holders = [3, 17, 29]
        for holder in holders {
            let (ad, topic) = (ad(of: holder, in: world), topic)
            world.act(holder) { core, now, outgoing in
                core.publish(ad, topics: [topic], at: now, into: &outgoing)
            }
        }
        world.run(for: .seconds(5))
        var found = 0
        for asker in [8, 40, 60, 80, 100] {
            let names = findAds(world, by: asker, wanted: 10)
            found += names.count { name in holders.contains { world.id($0) == name } }
        }
        return found
    }

    @Test(.slow) func `ids placed beside a topic hide its ads where no region keeps them`() {
        let (without, with) = (
            foundUnderSiege(keepsRegions: false), foundUnderSiege(keepsRegions: true)
        )
        show("found under siege: \(without) of 15 without regions, \(with) with them")
        #expect(without < 5 && with >= 2 * without && with >= 8)
    }

    @Test func `a third of the nodes may die at once`() {
        let world = KademliaNetwork(count: 45, seed: 5)
        world.bootstrap(settling: .seconds(6))
        for index in stride(from: 0, to: 45, by: 3) { world.kill(index) }
        var random = SeededRandom(seed: 5)
        var found = 0
        for round in 0..<10 {
            let target = NodeID(Bytes32(random: &random))
            let asker = 1 + 3 * round
            let lookup = world.act(asker) { core, now, outgoing in
                core.findNodes(near: target, urgent: false, at: now, into: &outgoing)
            }
            world.run(for: .seconds(12))
            for event in world.takeEvents(asker) {
                guard case .foundNodes(lookup, let records) = event else { continue }
                if records.first?.id == nearest(target, in: world, except: asker) { found += 1 }
            }
        }
        #expect(found == 10)
        world.run(for: .seconds(300))
        let dead = stride(from: 0, to: 45, by: 3).map { world.id($0) }
        for index in 0..<45 where world.nodes[index].isUp {
            let known = world.nodes[index].core.closest(to: world.id(index), count: 1_000)
            #expect(!known.contains { dead.contains($0.id) })
        }
    }

    @Test(.slow) func `a newcomer to a large swarm meets few strangers, and finds everybody`() {
        let world = KademliaNetwork(count: 200, seed: 31)
        world.bootstrap(settling: .seconds(15))
        world.add(NodeKeys.seeded(31_000_000, suite: .simulated))
        world.establish(200, 5)
        world.run(for: .seconds(20))
        let asked = world.nodes[200].core.counters.strangersAsked
        show("kademlia: a newcomer to 200 nodes shook \(asked) hands")
        #expect(asked <= Limits.joinStrangerCount)
        var random = SeededRandom(seed: 31)
        var found = 0
        for _ in 0..<10 {
            let target = NodeID(Bytes32(random: &random))
            let lookup = world.act(200) { core, now, outgoing in
                core.findNodes(near: target, urgent: false, at: now, into: &outgoing)
            }
            world.run(for: .seconds(3))
            for event in world.takeEvents(200) {
                guard case .foundNodes(lookup, let records) = event else { continue }
                if records.first?.id == nearest(target, in: world, except: 200) { found += 1 }
            }
        }
        #expect(found == 10)
    }

    @Test func `an ad that is published again goes straight to its keepers`() {
        let world = KademliaNetwork(count: 40, seed: 32)
        world.bootstrap(settling: .seconds(5))
        let topic = topic
        var requests: [UInt64] = []
        for sequence in [UInt64(1), 2] {
            let before = world.nodes[3].core.counters.requestsSent
            let ad = ad(of: 3, in: world, sequence: sequence)
            world.act(3) { core, now, outgoing in
                core.publish(ad, topics: [topic], at: now, into: &outgoing)
            }
            world.run(for: .seconds(2))
            requests.append(world.nodes[3].core.counters.requestsSent - before)
        }
        let published = world.takeEvents(3).compactMap {
            if case .published(topic, let holderCount) = $0 { holderCount } else { nil }
        }
        #expect(published == [16, 16])
        #expect(requests[1] == 16 && requests[0] >= 32, "\(requests)")
    }

    @Test func `a node that starts again elsewhere is found again`() {
        let world = KademliaNetwork(count: 25, seed: 6)
        world.bootstrap(settling: .seconds(5))
        let address = PeerAddress(10, 9, 9, 9, port: 5_000)
        world.restart(11, sequence: 2, at: address)
        world.establish(11, 4)
        world.run(for: .seconds(10))
        let target = world.id(11)
        _ = world.act(20) { core, now, outgoing in
            core.findNodes(near: target, urgent: true, at: now, into: &outgoing)
        }
        world.run(for: .seconds(5))
        #expect(world.nodes[20].core.record(of: target)?.addresses == [address])
    }

    @Test func `the same seed gives the same messages`() {
        func digest(_ seed: UInt64) -> Digest {
            let world = KademliaNetwork(count: 16, seed: seed)
            world.link.lossPerMillion = 50_000
            world.bootstrap(settling: .seconds(8))
            return world.digest
        }
        let first = digest(9)
        #expect(first == digest(9))
        #expect(first != digest(10))
    }

    @Test func `with lost messages everybody is still found`() {
        let world = KademliaNetwork(count: 20, seed: 12)
        world.link.lossPerMillion = 100_000
        world.bootstrap(settling: .seconds(75))
        for index in world.nodes.indices { #expect(world.nodes[index].core.tableCount >= 15) }
    }
}
