import Identity
import Kademlia
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// The live node closest to a target.
func nearest(_ target: NodeID, in world: KademliaNetwork, except own: Int) -> NodeID {
    var best: NodeID?
    for index in 0..<world.nodes.count where index != own && world.nodes[index].isUp {
        let id = world.id(index)
        if let known = best, target.distance(to: known) < target.distance(to: id) { continue }
        best = id
    }
    return best ?? NodeID(.zero)
}

@Suite struct `Lookups` {
    @Test(.slow, arguments: [(20, UInt64(1)), (80, UInt64(2))])
    func `a lookup finds the truly nearest node`(count: Int, seed: UInt64) {
        let world = KademliaNetwork(count: count, seed: seed)
        world.bootstrap(settling: .seconds(12))
        var random = SeededRandom(seed: seed)
        var found = 0
        for _ in 0..<20 {
            let target = NodeID(Bytes32(random: &random))
            let asker = random.below(count)
            let lookup = world.act(asker) { core, now, outgoing in
                core.findNodes(near: target, urgent: false, at: now, into: &outgoing)
            }
            world.run(for: .seconds(2))
            for event in world.takeEvents(asker) {
                guard case .foundNodes(lookup, let records) = event else { continue }
                if records.first?.id == nearest(target, in: world, except: asker) { found += 1 }
            }
        }
        #expect(found == 20)
        var (hops, lookups): (UInt64, UInt64) = (0, 0)
        for index in 0..<count {
            let counters = world.nodes[index].core.counters
            hops += counters.hopCount
            lookups += counters.lookupsFinished
        }
        // Every node is within a few hops: log2(N / 16), and the buckets are large.
        #expect(hops < 3 * lookups)
    }
}
