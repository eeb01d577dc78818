import MeshNode
import Pieces
import Primitives
import TestNetwork
import Testing
import Wire

/// Tests the layers that a node chooses when it has less disk quota than memory.
@Suite struct DiskQuotaTests {
    /// Starts a node that downloads some models from a single provider, and lets it settle.
    private func settle(_ names: [String], quotaPieceCount: Int) -> Peer {
        let models = names.map { PieceModel(name: $0, layerCount: 4) }
        let network = DiskNetwork(models)
        let provider = network.add()
        for model in models { network.give(model, to: provider) }
        let taker = network.add {
            $0.diskByteLimit = UInt64(quotaPieceCount * PieceModel.pieceByteCount)
        }
        for name in names {
            network.act(taker) { node, now, outbox in
                node.findModel(.name(name), isServed: true, at: now, into: &outbox)
            }
        }
        network.run(for: .seconds(30))
        return network.nodes[taker]
    }

    @Test(arguments: 1...4)
    func `a node holds as many layers as its quota allows`(count: Int) {
        let taker = settle(["one"], quotaPieceCount: count)
        #expect(taker.loaded.values.map(\.count) == [count] && taker.disk.count == count)
        #expect(!taker.notes.contains(.diskFull(model: "one")))
    }

    @Test func `two models share one quota`() {
        let taker = settle(["one", "two"], quotaPieceCount: 6)
        #expect(taker.loaded.values.map(\.count).sorted() == [2, 4] && taker.disk.count == 6)
    }
}
