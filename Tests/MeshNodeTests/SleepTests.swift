import Identity
import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Lids that are closed, containers that are paused, clocks that jump.
@Suite struct SleepTests {
    /// Three nodes that hold every layer, and an entry that holds none.
    private func village(_ network: NodeNetwork) -> (Peer, [Peer]) {
        let first = network.add(1, layers: 4)
        let others = [UInt8(2), 3].map { network.add($0, meeting: [first.address], layers: 4) }
        let entry = network.add(20, meeting: [first.address])
        let isReady = network.run(for: .seconds(20)) {
            ([first] + others).allSatisfy { $0.loaded(network.digest) != nil && entry.knows($0) }
        }
        #expect(isReady)
        return (entry, [first] + others)
    }

    /// The peer is seen again, holds layers, and takes part in a right answer where it is the only
    /// one that may.
    private func expectBack(_ peer: Peer, _ others: [Peer], _ entry: Peer, _ network: NodeNetwork) {
        let isBack = network.run(for: .seconds(15)) {
            entry.knows(peer) && peer.knows(entry) && peer.loaded(network.digest) != nil
                && others.allSatisfy { $0.knows(peer) && peer.knows($0) }
        }
        #expect(isBack)
        for other in others { network.with(other) { $0.leave(at: network.now, into: &$1) } }
        network.run(for: .seconds(1))
        let request = network.open(entry, patience: .seconds(10))
        #expect(network.run(for: .seconds(10)) { entry.opened[request] != nil })
        #expect(entry.opened[request]?.map(\.node) == [peer.id])
        let rows = (0..<16).map { UInt8($0) }
        network.with(entry) {
            _ = $0.step(
                request, position: 0, rowCount: 1, resultCount: 1, rows: rows, at: network.now,
                into: &$1)
        }
        #expect(network.run(for: .seconds(2)) { !entry.done.isEmpty })
        #expect(entry.done.first?.rows == NodeNetwork.run(LayerRange(0, 4), rows))
    }

    @Test(.slow, arguments: [30, 3_600])
    func `a node that slept reads old datagrams, and is back`(seconds: Int) {
        let network = NodeNetwork()
        let (entry, holders) = village(network)
        let sleeper = holders[2]
        network.pause(sleeper, backlogLimit: 256)
        network.run(for: .seconds(seconds))
        #expect(!entry.knows(sleeper), "no ghost is left")
        network.resume(sleeper)
        expectBack(sleeper, Array(holders.prefix(2)), entry, network)
    }

    @Test(arguments: [60, 3_600, 86_400])
    func `a clock that jumps ahead costs a node a moment at most`(seconds: Int) {
        let network = NodeNetwork()
        let (entry, holders) = village(network)
        network.moveClock(of: holders[2], ahead: .seconds(seconds))
        network.run(for: .seconds(5))
        expectBack(holders[2], Array(holders.prefix(2)), entry, network)
    }
}
