import Glibc
import Identity
public import Platform
public import Primitives
import Synchronization
import Tensors
import Transformers
public import Wire

/// A model of the store, and which of its pieces are on the disk.
public struct StoredModel: Sendable {
    public let signed: SignedManifest
    /// By piece, as in the manifest.
    public let isComplete: [Bool]
    /// Imported by hand: its pieces are never evicted.
    public let isKept: Bool
    /// When it came, in seconds since 1970.
    public let storedAt: Int

    public var manifest: ModelManifest { signed.manifest }
    /// All that an answer needs: an MTP layer may be missing.
    public var hasAllPieces: Bool { isComplete[...manifest.layerCount].allSatisfy { $0 } }
    /// Whether this version of the program can read its shape.
    public var isReadable: Bool { (try? ModelShape(decoding: manifest.shape)) != nil }
}

/// The models on the disk: manifests, and pieces named by their hash.
///
/// Every change is a write of checked bytes or a rename, so a crash at any moment loses at most the
/// chunk that was being written. Any thread may call it. Nothing is cached: `bored model` and a
/// running node see the same files.
public final class ModelStore: Sendable {
    /// The result of storing a chunk.
    public enum ChunkVerdict: Hashable, Sendable {
        case stored
        /// It was the last missing one: the piece is complete.
        case completed
        /// It was stored before.
        case known
        /// Its hash is not the one in the chunk list: the sender lied, or bytes were damaged.
        case mismatched
        /// There is no chunk list of this piece yet.
        case unexpected
    }

    let path: String
    let files: PieceFiles
    /// Another store whose models can be read as well; nothing is ever written there.
    private let lender: ModelStore?
    private var manifestsPath: String { path + "/manifests" }
    /// An empty file beside the manifest of a model that was imported by hand.
    private func keptMark(_ digest: Digest) -> String { manifestsPath + "/\(digest).kept" }
    /// Beside the manifest of a model that came with the program: a hash of the embedded file.
    private func programMark(_ digest: Digest) -> String { manifestsPath + "/\(digest).program" }

    final class Part: Sendable {
        let piece: Mutex<PartialPiece>
        init(_ piece: consuming PartialPiece) { self.piece = Mutex(piece) }
    }
    let parts = Mutex<OrderedTable<Digest, Part>>(OrderedTable())

    /// Opens the store at `path`; directories are made when something is stored.
    public init(path: String, lender: ModelStore? = nil) {
        self.path = path
        files = PieceFiles(path: path + "/pieces")
        self.lender = lender
    }

    public convenience init(in directory: DataDirectory) {
        self.init(path: directory.path + "/models")
    }

    // MARK: models

    /// Every model with a readable manifest, in the order of their digests.
    public func models() -> [StoredModel] {
        let own = Files.list(manifestsPath).compactMap { name in
            Bytes32(hexadecimal: name).flatMap { ownModel(Digest($0)) }
        }
        guard let lender else { return own }
        let lent = lender.models().filter { model in
            model.hasAllPieces && !own.contains { $0.manifest.digest == model.manifest.digest }
        }
        return (own + lent).sorted { $0.manifest.digest < $1.manifest.digest }
    }

    /// The model of this digest, or nil.
    public func model(_ digest: Digest) -> StoredModel? {
        ownModel(digest) ?? lender?.model(digest)
    }

    private func ownModel(_ digest: Digest) -> StoredModel? {
        let path = manifestsPath + "/\(digest)"
        guard let bytes = try? Files.read(path, limit: Limits.manifestByteCount + 256) else {
            return nil
        }
        var reader = ByteReader(bytes)
        guard let signed = try? SignedManifest(from: &reader), reader.isAtEnd,
            signed.manifest.digest == digest
        else { return nil }
        return StoredModel(
            signed: signed, isComplete: signed.manifest.pieces.map { isComplete($0) },
            isKept: Files.byteCount(keptMark(digest)) != nil,
            storedAt: Files.stamp(path)?.seconds ?? 0)
    }

    /// The models that a person means by this name, preferably those that this version can read; or
    /// else those whose digest begins with these digits (at least eight).
    public func models(matching text: String) -> [StoredModel] {
        let all = models()
        let named = ModelName.find(text, among: all) { $0.manifest.name }
        let readable = named.filter(\.isReadable)
        guard named.isEmpty else { return readable.isEmpty ? named : readable }
        let digits = ModelName.folded(text)
        guard digits.utf8.count >= 8 else { return [] }
        return all.filter { $0.manifest.digest.description.hasPrefix(digits) }
    }

    /// Stores a manifest, whose signature the caller has checked.
    public func add(_ signed: SignedManifest, isDurable: Bool = true) throws(DataError) {
        var writer = ByteWriter(reserving: signed.manifest.encoded.count + 128)
        signed.write(into: &writer)
        try attempt { () throws(SystemError) in
            try Files.makeDirectory(manifestsPath)
            try Files.write(
                writer.bytes, to: manifestsPath + "/\(signed.manifest.digest)",
                isDurable: isDurable)
        }
    }

    /// Removes a model, and every piece that no other model has. Throws while an import runs,
    /// because its pieces have no manifest yet.
    public func remove(_ digest: Digest) throws(DataError) {
        let lock = try lockForChange()
        try attempt { () throws(SystemError) in
            try Files.remove(manifestsPath + "/\(digest)")
            try Files.remove(keptMark(digest))
            try Files.remove(programMark(digest))
            try Files.remove(manifestsPath + "/\(digest).sampling")
        }
        try removeUnused()
        _ = consume lock
    }

    /// Removes pieces that no model has: all such, or those among `roots`.
    func removeUnused(among roots: [Digest]? = nil) throws(DataError) {
        var wanted = OrderedTable<Digest, Bool>()
        for model in models() {
            for piece in model.manifest.pieces { wanted[piece.root] = true }
        }
        for root in roots ?? files.roots() where !wanted.contains(root) {
            parts.withLock { _ = $0.remove(root) }
            try attempt { () throws(SystemError) in try files.remove(root) }
        }
    }

    /// Marks a model as imported by hand.
    func markKept(_ digest: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            try Files.write([], to: keptMark(digest), isDurable: false)
        }
    }

    /// Marks a model as one that came with the program, with the hash of its file.
    func markFromProgram(_ digest: Digest, file: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            try Files.write(
                Array(file.description.utf8), to: programMark(digest), isDurable: false)
        }
    }

    /// The hash of the embedded file that a model came from; nil if it came otherwise.
    func programFile(_ digest: Digest) -> Digest? {
        guard let bytes = try? Files.read(programMark(digest), limit: 64),
            let raw = Bytes32(hexadecimal: String(decoding: bytes, as: UTF8.self))
        else { return nil }
        return Digest(raw)
    }

    // MARK: locks and errors

    /// The lock for importing and removing models.
    func lockForChange() throws(DataError) -> FileLock {
        let file = try attempt { () throws(SystemError) in
            try Files.makeDirectory(path)
            return try File(path + "/lock", O_RDWR | O_CREAT)
        }
        guard let lock = FileLock(file) else {
            throw DataError("Another import or removal of a model runs: try again when it is done.")
        }
        return lock
    }

    /// Runs a file operation; a failure becomes a sentence about the store.
    func attempt<Value: ~Copyable>(_ step: () throws(SystemError) -> Value) throws(DataError)
        -> Value
    {
        do { return try step() } catch {
            throw DataError(
                error.isOfFullDisk
                    ? "The disk of \(path) is full: make room there, or remove models."
                    : "The model store failed: \(error).")
        }
    }
}

/// Pieces: stored chunk by chunk, each with a checked hash, and read again.
extension ModelStore {
    /// Removes a piece and its chunk list.
    public func remove(_ entry: PieceEntry) throws(DataError) {
        parts.withLock { _ = $0.remove(entry.root) }
        try attempt { () throws(SystemError) in try files.remove(entry.root) }
    }

    public func isComplete(_ entry: PieceEntry) -> Bool { place(of: entry) != nil }

    /// The store that has the whole piece: this one or its lender; nil where neither has.
    func place(of entry: PieceEntry) -> ModelStore? {
        files.isComplete(entry) ? self : lender?.place(of: entry)
    }

    /// The hashes of a piece's chunks, or nil if they are not known yet.
    public func chunkDigests(of entry: PieceEntry) -> [Digest]? {
        (try? files.chunkDigests(of: entry)) ?? nil
    }

    /// Prepares for a piece whose chunks come next; false if the hashes don't match its root.
    /// Chunks that an earlier run of the program fetched are kept.
    ///
    /// Throws if the disk has no room for the piece. Its hashes are unknown then, also to
    /// `chunkDigests(of:)`.
    public func begin(_ entry: PieceEntry, chunkDigests: [Digest]) throws(DataError) -> Bool {
        guard entry.matches(chunkDigests: chunkDigests) else { return false }
        if files.isComplete(entry) { return true }
        try attempt { () throws(SystemError) in
            try Files.makeDirectory(files.path)
            guard hasRoom(for: entry) else {
                parts.withLock { _ = $0.remove(entry.root) }
                try Files.remove(files.chunks(entry.root))
                throw SystemError(code: ENOSPC, call: "fetch \(entry.root.short)")
            }
            try files.keep(chunkDigests: chunkDigests, of: entry)
        }
        guard let part = try part(of: entry) else { return true }
        // Its last chunk came when there was no room to finish it.
        try attempt { () throws(SystemError) in
            try part.piece.withLock { piece throws(SystemError) in
                if piece.missingCount == 0 { try finish(&piece) }
            }
        }
        return true
    }

    /// Whether what is missing of a piece fits on the disk, beside the other pieces on their way.
    /// One part in a hundred stays free for the owner.
    private func hasRoom(for entry: PieceEntry) -> Bool {
        guard let room = Files.diskRoom(at: files.path) else { return true }
        let others = parts.withLock { parts in
            parts.keys.indices.filter { parts.keys[$0] != entry.root }.map { parts.values[$0] }
        }
        let missing = others.reduce(0) { sum, part in
            sum + part.piece.withLock { $0.unwrittenByteCount }
        }
        let path = files.part(entry.root)
        let written = (try? File(path, O_RDONLY).allocatedByteCount) ?? 0
        let needed = max(0, Int(entry.byteCount) - written) + missing
        return Int(clamping: room.free) >= needed + Int(clamping: room.whole / 100)
    }

    /// Gives a piece its final name. The bytes must reach the disk before the name that says they
    /// are complete.
    private func finish(_ piece: inout PartialPiece) throws(SystemError) {
        try piece.synchronize()
        let root = piece.entry.root
        try Files.rename(files.part(root), to: files.complete(root))
        files.noteChecked(root)
    }

    /// The missing chunks; all of them while the chunk list is unknown.
    public func missingChunks(of entry: PieceEntry) throws(DataError) -> [Int] {
        if files.isComplete(entry) { return [] }
        guard let part = try part(of: entry) else { return Array(0..<entry.chunkCount) }
        return part.piece.withLock { $0.missingChunks }
    }

    /// Stores a chunk if its hash is the one in the chunk list.
    public func store(_ bytes: [UInt8], chunk index: Int, of entry: PieceEntry) throws(DataError)
        -> ChunkVerdict
    {
        guard (0..<entry.chunkCount).contains(index) else { return .unexpected }
        if files.isComplete(entry) { return .known }
        guard let part = try part(of: entry) else { return .unexpected }
        let digest = Digest.of(bytes, for: .chunk)
        let verdict = try attempt { () throws(SystemError) in
            try part.piece.withLock { piece throws(SystemError) -> ChunkVerdict in
                guard piece.chunkDigests[index] == digest else { return .mismatched }
                guard !piece.has(index) else { return .known }
                try piece.write(bytes, chunk: index)
                guard piece.missingCount == 0 else { return .stored }
                try finish(&piece)
                return .completed
            }
        }
        if verdict == .completed { parts.withLock { _ = $0.remove(entry.root) } }
        return verdict
    }

    /// A chunk that is on the disk, or nil. The receiver checks its hash.
    public func readChunk(_ index: Int, of entry: PieceEntry) throws(DataError) -> [UInt8]? {
        guard (0..<entry.chunkCount).contains(index) else { return nil }
        if let place = place(of: entry) {
            return try attempt { () throws(SystemError) in
                let file = try File(place.files.complete(entry.root), O_RDONLY)
                return try PieceFiles.readChunk(index, of: entry, from: file)
            }
        }
        guard let part = try part(of: entry) else { return nil }
        return try attempt { () throws(SystemError) in
            try part.piece.withLock { piece throws(SystemError) in
                piece.has(index) ? try piece.readChunk(index) : nil
            }
        }
    }

    /// The open part of a piece whose chunk list is known, opened where it is not.
    private func part(of entry: PieceEntry) throws(DataError) -> Part? {
        if let part = parts.withLock({ $0[entry.root] }) { return part }
        return try attempt { () throws(SystemError) -> Part? in
            guard let digests = try files.chunkDigests(of: entry) else { return nil }
            return try parts.withLock { parts throws(SystemError) -> Part in
                if let part = parts[entry.root] { return part }
                let part = Part(try PartialPiece(entry, chunkDigests: digests, in: files))
                parts[entry.root] = part
                return part
            }
        }
    }
}
