import Checkpoints
import Glibc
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
        #expect(second.isComplete == first.isComplete && !second.isKept)
    }

    @Test func `eviction and the sweep of abandoned pieces spare an imported model`() throws {
        let (store, model) = (store, try add("one", nil))
        try store.evict(model.manifest.pieces[1])
        try store.removeUnused(olderThan: .zero)
        #expect(store.model(model.manifest.digest)?.hasAllPieces == true)
        let abandoned = scratch.path + "/pieces/" + Digest.of([1], for: .token).description
        var past = utimbuf(actime: 0, modtime: time(nil) - 7_200)
        try Files.write([1], to: abandoned)
        // `past` outlives the call.
        #expect(unsafe utime(abandoned, &past) == 0)
        try store.removeUnused(olderThan: .hours(3))
        #expect(Files.byteCount(abandoned) == 1)
        try store.removeUnused(olderThan: .hours(1))
        #expect(Files.byteCount(abandoned) == nil)
    }

    @Test func `a namesake from the mesh leaves a name to the imported model`() throws {
        let own = try add("one", nil).manifest
        let other = ModelManifest(
            version: own.version, name: "one", license: "other", layerCount: own.layerCount,
            hiddenSize: own.hiddenSize, shape: own.shape, pieces: own.pieces)
        try store.add(SignedManifest(other, keys: .seeded(2)))
        #expect(store.models(matching: "one").map(\.manifest) == [own])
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
