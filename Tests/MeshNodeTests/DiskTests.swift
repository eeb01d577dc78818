import MeshNode
import Pieces
import Primitives
import TestNetwork
import Testing
import Wire

/// Pieces on a disk that is lent in part: what makes room for what.
@Suite struct DiskTests {
    let old = PieceModel(name: "old", layerCount: 4)
    let new = PieceModel(name: "new", layerCount: 4)

    /// Providers with both models, and a taker that has fetched all layers of the old one and
    /// serves none of them.
    private func network(providerCount: Int, diskPieceCount: Int) -> (DiskNetwork, taker: Int) {
        let network = DiskNetwork([old, new])
        for _ in 0..<providerCount {
            let index = network.add()
            network.give(old, to: index)
            network.give(new, to: index)
        }
        let taker = network.add {
            $0.diskByteLimit = UInt64(diskPieceCount * PieceModel.pieceByteCount)
        }
        network.run(for: .seconds(8))
        let (digest, count) = (old.digest, old.pieces.count)
        network.act(taker) { node, now, outbox in
            node.findModel(.digest(digest), isServed: false, at: now, into: &outbox)
        }
        network.run(for: .seconds(3))
        for index in 1..<count {
            network.act(taker) { node, now, outbox in
                node.fetch(model: digest, pieceIndex: index, at: now, into: &outbox)
            }
        }
        network.run(for: .seconds(5))
        return (network, taker)
    }

    private func wantNew(_ network: DiskNetwork, _ taker: Int) {
        let digest = new.digest
        network.act(taker) { node, now, outbox in
            node.findModel(.digest(digest), isServed: true, at: now, into: &outbox)
        }
        network.run(for: .seconds(12))
    }

    private func count(_ model: PieceModel, _ network: DiskNetwork, _ index: Int) -> Int {
        model.pieces.dropFirst().count { network.nodes[index].disk.contains($0.root) }
    }

    @Test func `pieces that others hold make room for what is chosen`() {
        let (network, taker) = network(providerCount: 3, diskPieceCount: 6)
        #expect(count(old, network, taker) == 4)
        wantNew(network, taker)
        #expect(network.nodes[taker].loaded[new.digest] == LayerRange(0, 4))
        #expect(count(new, network, taker) == 4)
        // No more was given up than was needed.
        #expect(count(old, network, taker) == 2)
    }

    @Test
    func `the copy of a layer that only one other has stays, and the disk is said to be full`() {
        let (network, taker) = network(providerCount: 1, diskPieceCount: 4)
        wantNew(network, taker)
        #expect(count(old, network, taker) == 4)
        #expect(network.nodes[taker].loaded[new.digest] == nil)
        #expect(
            network.nodes[taker].notes.contains {
                if case .diskFull = $0 { true } else { false }
            })
    }

    @Test func `a node whose disk is full says so, and goes on when there is room again`() {
        let network = DiskNetwork([old])
        let provider = network.add()
        network.give(old, to: provider)
        let taker = network.nodes[network.add()]
        taker.store.hasRoom = false
        network.run(for: .seconds(3))
        let digest = old.digest
        network.act(1) { node, now, outbox in
            node.findModel(.digest(digest), isServed: true, at: now, into: &outbox)
        }
        network.run(for: .seconds(60))
        func isFull(_ note: NodeLogEntry) -> Bool {
            if case .diskFull = note { true } else { false }
        }
        let count = taker.notes.count(where: isFull)
        #expect((1...8).contains(count), "\(count) lines in a minute")
        #expect(taker.loaded[digest] == nil)
        taker.store.hasRoom = true
        network.run(for: .seconds(70))
        #expect(taker.loaded[digest] == LayerRange(0, 4))
    }

    @Test func `layers that can't be loaded are told of and tried again`() {
        let network = DiskNetwork([old])
        let index = network.add()
        let house = network.nodes[index]
        house.canLoad = false
        network.give(old, to: index)
        network.run(for: .seconds(3))
        #expect(house.notes.contains(.loadFailed(model: "old", LayerRange(0, 4))))
        #expect(house.loaded[old.digest] == nil)
        house.canLoad = true
        network.run(for: .seconds(10))
        #expect(house.loaded[old.digest] == LayerRange(0, 4))
    }

    @Test func `what was imported by hand neither counts nor goes`() {
        let network = DiskNetwork([old, new])
        for _ in 0..<3 {
            let index = network.add()
            network.give(old, to: index)
            network.give(new, to: index)
        }
        let taker = network.add { $0.diskByteLimit = UInt64(4 * PieceModel.pieceByteCount) }
        network.give(old, to: taker, isServed: false, isKept: true)
        network.run(for: .seconds(8))
        wantNew(network, taker)
        #expect(count(old, network, taker) == 4)
        #expect(count(new, network, taker) == 4)
    }

    @Test func `what has come of a piece need not come again when the owner leaves again`() {
        let large = PieceModel(name: "large", layerCount: 2, wholeChunkCount: 20)
        let network = DiskNetwork([large])
        network.give(large, to: network.add())
        let index = network.add()
        let taker = network.nodes[index]
        network.run(for: .seconds(3))
        let digest = large.digest
        network.act(index) { node, now, outbox in
            node.findModel(.digest(digest), isServed: true, at: now, into: &outbox)
        }
        for _ in 0..<3_000 where taker.store.writtenChunkCount < 10 {
            network.run(for: .milliseconds(5))
        }
        let first = taker.store.writtenChunkCount
        #expect((10..<42).contains(first))
        for presence in [Presence.userActive, .idle] {
            network.act(index) { node, now, outbox in
                node.setPresence(presence, at: now, into: &outbox)
            }
            network.run(for: .seconds(3))
            if presence != .idle { #expect(taker.loaded[digest] == nil) }
        }
        network.run(for: .seconds(20))
        #expect(taker.loaded[digest] == LayerRange(0, 2))
        #expect(taker.store.writtenChunkCount == 42)
    }
}
