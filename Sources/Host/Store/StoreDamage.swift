public import Circle
import Identity
package import Platform
public import Primitives
import Synchronization
public import Wire

/// A piece that was found damaged. The store's file `damage` has a line for each, from which every
/// process learns that weights in its memory may be wrong.
public struct Damage: Hashable, Sendable {
    public let root: Digest
    public let unixSeconds: UInt64
    /// Tells two findings within a second apart.
    fileprivate let number: UInt64
}

extension ModelStore {
    fileprivate var damagePath: String { path + "/damage" }

    /// The pieces that were ever found damaged, oldest first.
    public func damage() -> [Damage] {
        let bytes = (try? Files.read(damagePath, limit: 128 * Limits.damageLogCount)) ?? []
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ")
            guard words.count == 3, let number = UInt64(words[0]), let seconds = UInt64(words[1]),
                let root = Bytes32(hexadecimal: words[2])
            else { return nil }
            return Damage(root: Digest(root), unixSeconds: seconds, number: number)
        }
    }

    /// Names the store's disk for its owner, without a path.
    public var diskName: String {
        Files.deviceName(of: path).map { "the disk \($0)" } ?? "the model store's disk"
    }

    /// Takes a damaged piece out of use. Its good chunks need not be downloaded again.
    func quarantine(_ piece: PieceEntry) throws(DataError) {
        parts.withLock { _ = $0.remove(piece.root) }
        try attempt { () throws(SystemError) in
            try Files.rename(files.complete(piece.root), to: files.part(piece.root))
        }
        try? want(piece)
        let old = damage().suffix(Limits.damageLogCount - 1)
        let new = Damage(
            root: piece.root, unixSeconds: SystemClock.wallSeconds(),
            number: (old.last?.number ?? 0) &+ 1)
        let text = (old + [new]).map { "\($0.number) \($0.unixSeconds) \($0.root)\n" }.joined()
        try? Files.write(Array(text.utf8), to: damagePath, mode: .inherited, isShared: true)
    }

    /// Has the node download a piece, even if it doesn't run that layer.
    package func want(_ piece: PieceEntry) throws(DataError) {
        try attempt { () throws(SystemError) in
            try Files.write([], to: files.wanted(piece.root), mode: .inherited, isDurable: false)
        }
    }

    /// The pieces of a model that this computer should have, and lacks.
    public func lostPieces(of model: StoredModel) -> [Int] {
        model.isComplete.indices.filter {
            !model.isComplete[$0]
                && (model.isKept
                    || Files.byteCount(files.wanted(model.manifest.pieces[$0].root)) != nil)
        }
    }

    /// The models that lack a piece because it was found damaged.
    public func damagedModels() -> [Digest] {
        let roots = Set(damage().map(\.root))
        guard !roots.isEmpty else { return [] }
        return models().filter { model in
            lostPieces(of: model).contains { roots.contains(model.manifest.pieces[$0].root) }
        }.map(\.manifest.digest)
    }

    /// The models whose manifests don't match their digests, with their records if they have any.
    public func damagedManifests() -> [(model: Digest, record: ModelRecord?)] {
        Files.list(manifestsPath).compactMap { name in
            guard let model = Bytes32(hexadecimal: name).map({ Digest($0) }),
                let bytes = try? Files.read(
                    manifestsPath + "/" + name, limit: Limits.manifestByteCount + 256)
            else { return nil }
            // A later release's manifest can't be decoded, but has the right hash.
            var reader = ByteReader(bytes)
            let manifest = (try? reader.readBlob(limit: Limits.manifestByteCount)) ?? []
            let isIntact =
                Digest.of(manifest, for: .manifest) == model && (try? reader.readBytes(96)) != nil
                && reader.isAtEnd
            return isIntact ? nil : (model, readRecord(of: model))
        }
    }
}

/// Notices the damage that any process finds in a store. A look costs one system call.
public struct DamageWatch: Sendable {
    private let store: ModelStore
    private var stamp: Files.Stamp?
    private var known: Set<Damage> = []

    public init(_ store: ModelStore) {
        self.store = store
        _ = takeNews()
    }

    /// The root hashes of the pieces that were found damaged since the last call.
    public mutating func takeNews() -> Set<Digest> {
        let latest = Files.stamp(store.damagePath)
        guard exchange(&stamp, with: latest) != latest else { return [] }
        let all = Set(store.damage())
        let roots = Set(all.subtracting(exchange(&known, with: all)).map(\.root))
        store.parts.withLock { $0.removeAll { root, _ in roots.contains(root) } }
        return roots
    }
}

extension ModelManifest {
    public func hasPiece(among roots: Set<Digest>) -> Bool {
        pieces.contains { roots.contains($0.root) }
    }
}
