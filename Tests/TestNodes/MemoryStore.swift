import MeshNode
package import Pieces
package import Primitives
package import Simulation
package import Wire

/// A model store in memory. It records which chunks it has, and takes their bytes from the models.
package final class MemoryStore: SimulatedStore {
    /// The roots of the pieces that are whole.
    package var pieces: Set<Digest> = []
    /// The manifests, oldest first.
    package var manifests: [SignedManifest] = []
    /// The models that were copied from peers, whose pieces may be evicted.
    package private(set) var copies: Set<Digest> = []
    /// The chunks of the pieces that are not whole, and how many were ever written.
    package private(set) var chunks: [Digest: Set<Int>] = [:]
    package private(set) var writtenChunkCount = 0
    package var hasRoom = true
    /// Whether the disk reports back after storing a manifest, or is still busy with it.
    package var confirmsManifests = true
    private let models: [PieceModel]
    private let skipsWholeChunks: Bool

    /// - Parameter skipsWholeChunks: Whether a missing piece lacks only its last chunk, which makes
    ///   large layers cheap to download.
    package init(_ models: [PieceModel] = [], skipsWholeChunks: Bool = false) {
        self.models = models
        self.skipsWholeChunks = skipsWholeChunks
    }

    /// Stores all pieces of a model, but not its manifest.
    package func add(piecesOf manifest: ModelManifest) {
        pieces.formUnion(manifest.pieces.map(\.root))
    }

    /// Stores all of a model, as `bored pull` does.
    package func pull(_ model: PieceModel) {
        _ = add(model.signed)
        copies.remove(model.digest)
        add(piecesOf: model.signed.manifest)
    }

    package func add(_ signed: SignedManifest) -> Model? {
        let model = signed.manifest.digest
        if !manifests.contains(where: { $0.manifest.digest == model }) {
            manifests.append(signed)
            copies.insert(model)
        }
        return confirmsManifests ? find(.digest(model)) : nil
    }

    package func find(_ query: ManifestQuery) -> Model? {
        guard let signed = manifests.last(where: { query.matches($0.manifest) }) else { return nil }
        let manifest = signed.manifest
        return (signed, manifest.pieces.map(status), !copies.contains(manifest.digest))
    }

    package func delete(_ model: Digest) {
        let own = find(.digest(model))?.manifest.manifest.pieces ?? []
        manifests.removeAll { $0.manifest.digest == model }
        let used = Set(manifests.flatMap(\.manifest.pieces).map(\.root))
        for piece in own where !used.contains(piece.root) { remove(piece) }
    }

    package func chunk(_ index: Int, of piece: PieceEntry) -> [UInt8]? {
        models.lazy.compactMap { $0.chunks[piece.root] }.first?[index]
    }

    package func digests(of piece: PieceEntry) -> [Digest]? {
        hasRoom ? models.lazy.compactMap { $0.digests[piece.root] }.first : nil
    }

    package func begin(_ piece: PieceEntry, digests: [Digest]) {}

    package func write(_ bytes: [UInt8], at index: Int, of piece: PieceEntry) {
        chunks[piece.root, default: []].insert(index)
        writtenChunkCount += 1
    }

    package func finish(_ piece: PieceEntry) -> Bool {
        if hasRoom, presentChunks(of: piece).count == piece.chunkCount { pieces.insert(piece.root) }
        return pieces.contains(piece.root)
    }

    package func remove(_ piece: PieceEntry) {
        pieces.remove(piece.root)
        chunks[piece.root] = nil
    }

    private func presentChunks(of piece: PieceEntry) -> [Int] {
        let skipped = 0..<(skipsWholeChunks ? piece.chunkCount - 1 : 0)
        return chunks[piece.root, default: []].union(skipped).sorted()
    }

    private func status(of piece: PieceEntry) -> PieceStatus {
        if pieces.contains(piece.root) { return .complete }
        let present = presentChunks(of: piece)
        guard !present.isEmpty, let digests = digests(of: piece) else { return .absent }
        return .partial(chunkDigests: digests, presentChunks: present)
    }
}
