import Placement
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Tests two models that compete for the memory of nodes whose gossip takes up to 400 ms.
@Suite struct CompetingModelsTests {
    private func network(_ capacities: [Int], seed: UInt64) -> PlacementNetwork {
        PlacementNetwork(
            layerCount: 12, capacities: capacities, seed: seed, modelCount: 2,
            layerByteCount: 10 << 20)
    }

    private func isComplete(_ number: Int, in network: PlacementNetwork) -> Bool {
        !network.holderCounts(of: number).contains(0)
    }

    @Test(arguments: [[9, 9, 9], [16, 5, 4], [7, 7, 7, 7]], 1...6 as ClosedRange<UInt64>)
    func `models that fit together are both completed`(capacities: [Int], seed: UInt64) {
        let network = network(capacities, seed: seed)
        network.run(for: .seconds(40))
        #expect(isComplete(0, in: network) && isComplete(1, in: network))
        let count = network.moveCount
        network.run(for: .seconds(40))
        #expect(network.moveCount == count)
    }

    @Test(
        .slow, arguments: [[4, 4, 4], [9, 3, 2], [4, 4, 4, 4, 4]], 1...6 as ClosedRange<UInt64>)
    func `models that don't fit together take turns on request`(capacities: [Int], seed: UInt64) {
        let network = network(capacities, seed: seed)
        network.run(for: .seconds(5))
        for number in [0, 1, 0] {
            var seconds = 0
            while !isComplete(number, in: network), seconds < 15 {
                for house in network.houses {
                    house.core.noteRequest(for: network.models[number].model, at: network.now)
                }
                network.run(for: .seconds(1))
                seconds += 1
            }
            show("competing models: \(capacities), seed \(seed): switched in \(seconds) s")
            #expect(isComplete(number, in: network))
        }
        network.run(for: .seconds(20))
        let count = network.moveCount
        network.run(for: .seconds(40))
        #expect(network.moveCount == count && isComplete(0, in: network))
    }
}
