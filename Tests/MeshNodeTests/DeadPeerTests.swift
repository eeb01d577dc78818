import MeshNode
import Primitives
import TestFigures
import TestNetwork
import Testing

/// What a node still sends to peers that are gone.
struct DeadPeerTests {
    @Test(.slow) func `peers that are gone are tried ever more rarely`() {
        let network = NodeNetwork()
        let survivor = network.add(1)
        let others = (2...4).map { network.add($0, meeting: [survivor.address]) }
        network.run(for: .minutes(1))
        let places = Set(others.map(\.address))
        for other in others { network.remove(other) }
        let start = network.now
        network.run(for: .hours(2))
        let minutes = network.log.filter { places.contains($0.to) && $0.sentAt > start }
            .map { $0.sentAt.since(start).seconds / 60 }
        let (early, late) = (minutes.count { $0 < 2 }, minutes.count { $0 >= 60 })
        #expect(early > 0 && late < 120, "\(early) in two minutes, \(late) in the second hour")
    }
}
