import Placement
import Primitives
import TestFigures
import TestNetwork
import Testing

/// A model of 48 layers and 17 GB, which the first computer has pulled.
@Suite struct `a household's layout` {
    private func household(_ capacities: [Int], seed: UInt64) -> PlacementNetwork {
        let network = PlacementNetwork(
            layerCount: 48, capacities: capacities, seed: seed, layerByteCount: 350 << 20,
            isAwake: false)
        network.settings.isHome = true
        network.houses[0].disk[0] = Set(0..<48)
        for index in capacities.indices { network.park(index) }
        #expect(request(network))
        network.run(for: .seconds(10))
        return network
    }

    /// Lets a request wait, and returns whether it gets all layers.
    private func request(_ network: PlacementNetwork) -> Bool {
        for _ in 0..<40 {
            for house in network.houses where house.isAlive {
                house.core.noteRequest(for: network.model.model, at: network.now)
            }
            network.run(for: .seconds(1))
        }
        return network.fewest > 0
    }

    private func copied(_ network: PlacementNetwork) -> [Int] {
        network.houses.map(\.fetchedLayerCount)
    }

    @Test(.slow, arguments: [[17, 17, 17], [11, 16, 27], [27, 11, 16], [24, 24, 24, 24]])
    func `survives ten restarts in any order without a copy`(capacities: [Int]) {
        for seed in 1...5 as ClosedRange<UInt64> {
            let network = household(capacities, seed: seed)
            let before = copied(network)
            var random = SeededRandom(seed: seed)
            for _ in 0..<10 {
                let order = capacities.indices.shuffled(using: &random)
                let away = order.prefix(1 + random.below(order.count))
                for index in away { network.leave(index, isInOrder: random.below(2) == 0) }
                for index in away {
                    network.run(for: .seconds(10 + random.below(50)))
                    network.park(index)
                }
                network.run(for: .seconds(15))
                #expect(network.fewest > 0 && copied(network) == before, "seed \(seed)")
            }
        }
    }

    @Test func `reserves no memory for a share that does not fit`() {
        let network = PlacementNetwork(layerCount: 8, capacities: [4], seed: 1, modelCount: 2)
        network.houses[0].core.setShares { $0 == network.model.model ? LayerRange(0, 6) : nil }
        network.run(for: .seconds(10))
        #expect(network.models.map { network.houses[0].ready[$0.model]?.count } == [nil, 4])
    }

    @Test(arguments: 0..<3) func `stays as it is while a request waits for a reboot`(index: Int) {
        let network = household([20, 20, 20], seed: 1)
        let others = network.houses.filter { $0 !== network.houses[index] }
        let (moves, copies) = (others.map { $0.core.moveCount }, copied(network))
        network.leave(index)
        #expect(!request(network))
        network.park(index)
        #expect(request(network))
        #expect(others.map { $0.core.moveCount } == moves && copied(network) == copies)
    }

    @Test(arguments: [true, false]) func `does without a computer that is lost`(isUrgent: Bool) {
        let network = PlacementNetwork(
            layerCount: 4, capacities: [2, 2, 2], seed: 1, layerByteCount: 4 << 30, isAwake: false)
        network.settings.isHome = true
        for (index, layers) in [0..<2, 0..<2, 2..<4].enumerated() {
            network.houses[index].disk[0] = Set(layers)
            network.park(index)
        }
        network.run(for: .seconds(10))
        network.kill(2)
        network.run(for: .minutes(2))
        #expect(copied(network) == [0, 0, 0])
        if isUrgent { _ = request(network) } else { network.run(for: .minutes(9)) }
        #expect(network.fewest == 1 && copied(network).reduce(0, +) == 2)
    }
}
