import Checkpoints
import Identity
import Platform
import Primitives
import Store
import TestHost
import Testing
import Wire

/// Tests model imports that hand pieces to other computers.
struct HandOffTests {
    private let scratch = Scratch()
    private let checkpoint: Checkpoint
    private var store: ModelStore { ModelStore(path: scratch.path) }

    init() throws {
        checkpoint = try GGUF.open(NamedRegion(name: "a.gguf", region: EmbeddedModel.region))
    }

    private func add(_ name: String, _ hook: PieceHandOff?) throws -> StoredModel {
        var sizes: [UInt64] = []
        let signed = try store.importModel(
            checkpoint, name: name, keys: .seeded(1), isNameUnique: true, source: nil,
            handOff: { plan in
                sizes = plan.pieceByteCounts
                #expect(plan.hasRoomForAll)
                return hook
            }, progress: { _ in })
        #expect(sizes == signed.manifest.pieces.map(\.byteCount))
        return try #require(store.model(signed.manifest.digest))
    }

    @Test func `pieces that others take are deleted unless another model uses them`() throws {
        let store = store
        let first = try add("one") { index, piece in store.isComplete(piece) && index > 1 }
        #expect(first.isComplete == first.isComplete.indices.map { $0 <= 1 } && !first.isKept)
        let second = try add("two") { _, _ in true }
        #expect(second.hasAllPieces && !second.isKept)
    }

    @Test func `a resumable import keeps its pieces and leaves the store unlocked`() throws {
        let store = store
        let stopped = try PieceImport(checkpoint, name: "one", into: store, resumeKey: "key")
        var roots: [Int: String] = [:]
        for index in [2, 1] {
            roots[index] = try stopped.convert(index).root.description
            try stopped.offer(index) { index, piece in store.isComplete(piece) && index == 1 }
        }
        try store.remove(Digest(.zero))
        let job = try PieceImport(checkpoint, name: "one", into: store, resumeKey: "key")
        #expect(try job.resume(roots) == [2])
        let plan = job.plan()
        #expect(plan.neededByteCount(isHandingOff: true) <= plan.missingByteCount)
        for index in plan.pieceByteCounts.indices.reversed() where index != 2 {
            _ = try job.convert(index)
            try job.offer(index) { _, _ in false }
        }
        let digest = try job.finish(keys: .seeded(1), source: nil).manifest.digest
        let model = try #require(store.model(digest))
        #expect(model.hasAllPieces && model.isKept)
        for piece in model.manifest.pieces { _ = try store.readPiece(piece) }
    }
}
