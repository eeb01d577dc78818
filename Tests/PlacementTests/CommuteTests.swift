import Placement
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Neighborhoods whose nodes leave and return, with mixed memory sizes and several models.
@Suite struct CommuteTests {
    /// Runs the network, and fails if a layer loses its last holder although no node left.
    private func runCovered(_ network: PlacementNetwork, _ time: Interval, _ comment: Comment) {
        let end = network.now + time
        var held = network.holderCounts.map { $0 > 0 }
        while network.now < end {
            network.run(for: .milliseconds(25))
            for (layer, count) in network.holderCounts.enumerated() {
                if held[layer], count == 0 { Issue.record("layer \(layer) uncovered, \(comment)") }
                held[layer] = held[layer] || count > 0
            }
        }
    }

    @Test(.slow, arguments: [1, 2, 3, 4] as [UInt64])
    func `evening parking: each car that comes finds something worth holding`(seed: UInt64) {
        let network = PlacementNetwork(
            layerCount: 24, capacities: Array(repeating: 4, count: 40), seed: seed, isAwake: false)
        for index in 0..<40 {
            network.park(index)
            runCovered(network, .milliseconds(250 + network.random.below(1_000)), "seed \(seed)")
        }
        runCovered(network, .seconds(30), "seed \(seed)")
        #expect(network.fewest >= 3)
        let moves = network.moveCount
        #expect(moves <= 40 * 3)
        network.run(for: .seconds(60))
        // A few late moves for speed alone are fine; nodes do not keep moving.
        #expect(network.moveCount - moves <= 4)
    }

    @Test(.slow, arguments: [1, 2, 3, 4, 5, 6] as [UInt64])
    func `morning commute: half leave within half a minute, the rest covers every layer`(
        seed: UInt64
    ) {
        let network = PlacementNetwork(
            layerCount: 24, capacities: Array(repeating: 4, count: 40), seed: seed)
        network.run(for: .seconds(30))
        var uncoveredSteps = 0
        for index in 0..<20 {
            network.leave(index, isInOrder: index % 5 != 0)
            for _ in 0..<60 {
                network.run(for: .milliseconds(25))
                uncoveredSteps += network.fewest == 0 ? 1 : 0
            }
        }
        network.run(for: .seconds(40))
        show("commute: seed \(seed): a layer uncovered for \(uncoveredSteps * 25) ms of 30 s")
        #expect(network.fewest >= 2)
        #expect(uncoveredSteps * 25 <= 1_000)
    }

    @Test(.slow, arguments: [1, 2, 3] as [UInt64])
    func `cars that come back take what lies on their disks, where that covers as well`(
        seed: UInt64
    ) {
        let network = PlacementNetwork(
            layerCount: 24, capacities: Array(repeating: 4, count: 40), seed: seed,
            layerByteCount: 40_000_000)
        network.run(for: .seconds(30))
        for index in 0..<20 { network.leave(index) }
        network.run(for: .seconds(30))
        let before = network.houses.reduce(0) { $0 + $1.fetchedLayerCount }
        for index in 0..<20 {
            network.park(index)
            network.run(for: .milliseconds(500))
        }
        network.run(for: .seconds(30))
        let after = network.houses.reduce(0) { $0 + $1.fetchedLayerCount }
        show("coming back: seed \(seed): \(after - before) of 80 layers fetched")
        #expect(network.fewest >= 3)
        #expect(after - before <= 40)
    }

    @Test(.slow, arguments: [1, 2, 3, 4] as [UInt64])
    func `nodes of very different memory and speed hold what fits them`(seed: UInt64) {
        let capacities = [32, 1, 1, 2, 16, 1, 3, 1, 8, 1, 2, 5, 1, 1, 4]
        let network = PlacementNetwork(layerCount: 32, capacities: capacities, seed: seed)
        for (index, house) in network.houses.enumerated() {
            house.layerMicroseconds = index % 3 == 0 ? 100 : 2_000
        }
        runCovered(network, .seconds(40), "seed \(seed)")
        #expect(network.fewest >= 2)
        for (index, house) in network.houses.enumerated() {
            let held = house.ready[network.model.model]?.count ?? 0
            #expect(held == min(32, capacities[index]))
        }
    }

    @Test(arguments: [1, 2, 3, 4] as [UInt64])
    func `the two holders of a layer stand in different houses`(seed: UInt64) {
        let network = PlacementNetwork(
            layerCount: 12, capacities: Array(repeating: 4, count: 8), seed: seed, isAwake: false)
        // Two owners, each with a prefix of its own; four nodes come from each.
        for (index, house) in network.houses.enumerated() {
            house.domain = FailureDomain(
                owner: UInt64(index / 4), prefix: UInt64(index / 4), region: 0)
        }
        for index in network.houses.indices { network.park(index) }
        runCovered(network, .seconds(60), "seed \(seed)")
        for layer in 0..<12 {
            let owners = Set(network.holders(of: 0, layer: layer).map { $0 / 4 })
            #expect(owners.count == 2, "layer \(layer), seed \(seed)")
        }
    }

    @Test(.slow, arguments: [1, 2, 3, 4, 5, 6] as [UInt64])
    func `movers at the same moment uncover nothing, however the news crosses`(seed: UInt64) {
        // With room for 2.5 holders per layer, many windows overlap and many moves are worthwhile.
        var random = SeededRandom(seed: seed)
        let capacities = (0..<20).map { _ in 1 + random.below(6) }
        let network = PlacementNetwork(
            layerCount: 28, capacities: capacities, seed: seed, delay: .milliseconds(450))
        network.run(for: .seconds(10))
        for round in 0..<6 {
            let index = random.below(20)
            let leaves = network.houses[index].isAlive
            let counts = network.holderCounts
            let isLast = (0..<28).contains {
                counts[$0] == 1 && network.holders(of: 0, layer: $0) == [index]
            }
            if leaves, !isLast { network.leave(index) } else if !leaves { network.park(index) }
            runCovered(network, .seconds(12), "seed \(seed), round \(round)")
        }
    }

    @Test(.slow) func `a model that nobody asks for fades to two holders, one in demand gains`() {
        for seed in [1, 2, 3] as [UInt64] {
            let network = PlacementNetwork(
                layerCount: 6, capacities: Array(repeating: 6, count: 10), seed: seed,
                modelCount: 2)
            network.run(for: .seconds(60))
            #expect((network.holderCounts(of: 0) + network.holderCounts(of: 1)).min() ?? 0 >= 2)
            follow(network, 0, .minutes(4))
            let (busy, quiet) = (network.holderCounts(of: 0), network.holderCounts(of: 1))
            show("demand: seed \(seed): in demand \(busy), not \(quiet)")
            #expect(busy.min() ?? 0 >= 7)
            #expect(quiet.min() ?? 0 >= 2 && quiet.max() ?? 0 <= 3)
            // The demand moves to the other model.
            follow(network, 1, .minutes(4))
            #expect(network.holderCounts(of: 1).min() ?? 0 >= 7)
            #expect(network.holderCounts(of: 0).min() ?? 0 >= 2)
        }
    }

    /// Applies a demand of sixteen concurrent requests to one model, shared by its holders.
    private func follow(_ network: PlacementNetwork, _ number: Int, _ time: Interval) {
        let end = network.now + time
        while network.now < end {
            network.setDemand(number, tenths: 160)
            network.setDemand(1 - number, tenths: 0)
            network.run(for: .seconds(10))
        }
    }

    @Test func `a move that loses requests waits for a gain that outweighs them`() {
        let id = NodeID(Bytes32(first: 9, second: 0, third: 0, fourth: 0))
        let model = WantedModel(
            model: Digest(.zero), layerCount: 4, layerByteCounts: Array(repeating: 1_000, count: 4),
            endsByteCount: 0)
        func holds(_ number: UInt64, _ layers: LayerRange) -> Neighbor {
            Neighbor(
                id: NodeID(Bytes32(first: number, second: 0, third: 0, fourth: 0)),
                holdings: [
                    Holding(model: model.model, layers: layers, layerCount: 4, hasEnds: false)
                ], pending: [], presence: .idle)
        }
        for (requestCount, moves) in [(0, true), (20, false)] {
            var core = PlacementCore(own: id, settings: PlacementSettings(), seed: 1, at: .origin)
            core.setBudget(memoryByteCount: 2_000, layerLimit: nil)
            core.want(model, at: .origin)
            let right = (1...3).map { holds($0, LayerRange(2, 4)) }
            core.neighborsChanged(right + [holds(4, LayerRange(0, 2))], at: .origin)
            core.held(model: model.model, layers: LayerRange(2, 4), at: .origin)
            core.setDemand(model.model, activeRequestCount: requestCount, tenths: 0)
            var now = Instant.origin
            var moved = false
            while now < .origin + .seconds(60) {
                now = now + .milliseconds(100)
                if core.nextDeadline <= now { core.fire(at: now) }
                while let event = core.nextEvent() {
                    if event == .hold(model: model.model, layers: LayerRange(0, 2)) { moved = true }
                }
            }
            #expect(moved == moves, "\(requestCount) requests")
        }
    }
}
