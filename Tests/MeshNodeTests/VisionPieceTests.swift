import Identity
import MeshNode
import Pieces
import Primitives
import TestNetwork
import Testing
import Wire

/// Tests who downloads and who offers a model's vision encoder.
@Suite struct VisionPieceTests {
    private static let text = PieceModel(name: "tiny", layerCount: 4)
    private let seeing = PieceModel(seeing: text)
    private let network = DiskNetwork([PieceModel(seeing: text)])

    /// Adds a node that has some of the seeing model's pieces on disk.
    private func node(with indices: [Int], isServed: Bool) -> Int {
        let index = network.add { if !isServed { $0.flags = [.transient] } }
        network.nodes[index].disk.formUnion(indices.map { seeing.pieces[$0].root })
        let pieces = (0..<6).map { indices.contains($0) ? PieceStatus.complete : .absent }
        network.act(index) { node, now, outbox in
            node.addModel(seeing.signed, pieces: pieces, isServed: isServed, at: now, into: &outbox)
        }
        network.run(for: .seconds(20))
        return index
    }

    @Test(arguments: [[0, 1, 2, 3, 4, 5], [0, 1, 5]])
    func `only a client that asks gets the encoder, even from an importer without all layers`(
        imported: [Int]
    ) {
        _ = node(with: imported, isServed: true)
        let stage = network.nodes[node(with: [], isServed: true)]
        let client = node(with: [0], isServed: false)
        network.act(client) { node, now, outbox in
            node.fetch(model: seeing.digest, pieceIndex: 5, at: now, into: &outbox)
        }
        network.run(for: .seconds(10))
        #expect(network.nodes[client].disk.contains(seeing.pieces[5].root))
        #expect(!stage.disk.contains(seeing.pieces[5].root))
        #expect(imported.count < 6 || stage.loaded[seeing.digest] != nil)
    }

    @Test func `the stages of a text model serve it with an encoder too, but don't claim that`() {
        network.give(Self.text, to: network.add())
        network.give(seeing, to: network.add(), isServed: false)
        network.run(for: .seconds(20))
        let alias = network.nodes[0].node.ownState.holding(of: seeing.digest)
        #expect(alias?.layers == LayerRange(0, 4) && alias?.hasAllPieces == false)
    }

    @Test func `a model does not cancel the download of layers that it shares with another`() {
        let wider = PieceModel(seeing: Self.text, shape: [3])
        var catalog = ModelCatalog(diskByteLimit: nil, firstSequence: 1)
        for model in [Self.text, wider] {
            let pieces = model.pieces.map { _ in PieceStatus.absent }
            let events = catalog.add(model.signed, pieces: pieces, isServed: true, isKept: false)
            #expect(events.contains(.layers(.serve(model.signed.manifest))))
        }
        _ = catalog.hold(LayerRange(0, 2), of: Self.text.digest) { _, _ in 0 }
        let events = catalog.hold(LayerRange(2, 4), of: wider.digest) { _, _ in 0 }
        #expect(events.contains(.abandonFetches([wider.pieces[0], wider.pieces[5]], wider.signed)))
    }
}
