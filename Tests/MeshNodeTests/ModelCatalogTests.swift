import MeshNode
import Primitives
import Testing
import Wire

/// Tests the catalog's decisions directly, without a node or a network.
@Suite struct ModelCatalogTests {
    private let model = PieceModel(name: "tiny", layerCount: 4)

    /// A catalog that serves the model and has the pieces at `present` on disk.
    private func catalog(present: [Int], quotaPieceCount: Int? = nil) -> ModelCatalog {
        var catalog = ModelCatalog(
            diskByteLimit: quotaPieceCount.map { UInt64($0 * PieceModel.pieceByteCount) },
            firstSequence: 10)
        let pieces = model.pieces.indices.map {
            present.contains($0) ? PieceStatus.complete : .absent
        }
        _ = catalog.add(model.signed, pieces: pieces, isServed: true, isKept: false)
        return catalog
    }

    private func fetchedIndices(_ events: [CatalogEvent]) -> [Int] {
        events.compactMap { if case .fetchPiece(_, let index, _, _) = $0 { index } else { nil } }
    }

    private func removedPieces(_ events: [CatalogEvent]) -> [PieceEntry] {
        events.compactMap { if case .removePiece(let piece) = $0 { piece } else { nil } }
    }

    @Test func `chosen layers are loaded once their last piece is stored`() {
        var catalog = catalog(present: [1])
        let layers = LayerRange(0, 3)
        let load = CatalogEvent.layers(.load(model: model.digest, layers))
        let chosen = catalog.hold(layers, of: model.digest) { _, _ in 0 }
        #expect(fetchedIndices(chosen) == [2, 3])
        let first = catalog.pieceStored(2, of: model.digest, isWhole: true) { _, _ in 0 }
        let last = catalog.pieceStored(3, of: model.digest, isWhole: true) { _, _ in 0 }
        #expect(!first.contains(load) && last.contains(load))
        _ = catalog.layersLoaded(layers, of: model.digest, layerMicroseconds: 9) { _, _ in 0 }
        #expect(!catalog.isBusy)
    }

    @Test func `the gossiped state lists loaded and pending layers`() {
        var catalog = catalog(present: [1, 2])
        _ = catalog.hold(LayerRange(0, 2), of: model.digest) { _, _ in 0 }
        _ = catalog.layersLoaded(LayerRange(0, 2), of: model.digest, layerMicroseconds: 9) { _, _ in
            0
        }
        var state = NodeState(id: NodeID(.zero), sequence: 1)
        catalog.describe(in: &state) { _ in LayerRange(2, 4) }
        #expect(state.holdings.map(\.layers) == [LayerRange(0, 2)] && state.layerMicroseconds == 9)
        #expect(state.pending.map(\.layers) == [LayerRange(2, 4)] && state.memoryUsedMebibytes == 1)
    }

    @Test func `a new choice replaces a download in progress`() {
        var catalog = catalog(present: [])
        _ = catalog.hold(LayerRange(0, 2), of: model.digest) { _, _ in 0 }
        let events = catalog.hold(LayerRange(2, 4), of: model.digest) { _, _ in 0 }
        #expect(events.contains(.abandonFetches(Array(model.pieces[0...2]), model.signed)))
        #expect(fetchedIndices(events) == [3, 4])
        #expect(!catalog.awaits(pieceIndex: 1, of: model.digest))
    }

    @Test func `the most replicated piece is evicted first`() {
        var catalog = catalog(present: [1, 2], quotaPieceCount: 2)
        let events = catalog.hold(LayerRange(3, 4), of: model.digest) { _, index in 1 + index }
        #expect(removedPieces(events) == [model.pieces[2]])
        #expect(fetchedIndices(events) == [4])
    }

    @Test func `a piece with only one other holder is never evicted`() {
        var catalog = catalog(present: [1, 2], quotaPieceCount: 2)
        let events = catalog.hold(LayerRange(3, 4), of: model.digest) { _, _ in 1 }
        #expect(removedPieces(events).isEmpty && fetchedIndices(events).isEmpty)
        #expect(events.contains(.layers(.unavailable(model: model.digest))))
    }

    @Test func `a failed write is reported to the driver that requested the piece`() {
        var catalog = catalog(present: [])
        let requested = catalog.requestPiece(0, of: model.digest)
        #expect(fetchedIndices(requested) == [0])
        let events = catalog.pieceStored(0, of: model.digest, isWhole: false) { _, _ in 0 }
        #expect(events.contains(.pieceFailed(model: model.digest, index: 0)))
        #expect(!catalog.awaits(pieceIndex: 0, of: model.digest))
    }

    @Test func `a popular model is advertised again only when its holding changes`() {
        var (catalog, random) = (catalog(present: [1]), SeededRandom(seed: 1))
        func advertise(among count: Int) -> UInt64? {
            catalog.advertise(model.digest, expectedHolderCount: count, random: &random)?.sequence
        }
        #expect(advertise(among: 1) == 11)
        #expect(advertise(among: 1 << 30) == nil)
        _ = catalog.pieceStored(0, of: model.digest, isWhole: true) { _, _ in 0 }
        #expect(advertise(among: 1 << 30) == 12)
    }
}
