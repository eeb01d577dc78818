public import Circle
import Glibc
import Identity
public import Platform
public import Primitives
import Synchronization
import Tensors
import Transformers
public import Wire

/// A model in the store, with which of its pieces are on disk.
public struct StoredModel: Sendable {
    public let signed: SignedManifest
    /// Whether each of a stored model's pieces is complete on disk, in manifest order.
    public let isComplete: [Bool]
    /// Whether the model was imported manually, in which case its pieces are never evicted.
    public let isKept: Bool
    /// When the model's manifest was written to the store, in seconds since 1970.
    public let storedAt: Int
    /// Nil if an older release has stored the model, or only its manifest is known.
    @Indirect public internal(set) var record: ModelRecord?
    /// The stored model that this one's name means instead. Set only in lists of the store's
    /// models, like the next property.
    public internal(set) var supersededBy: Digest?
    /// Whether that model is an update, so that this one is deleted once it is unused.
    public internal(set) var isOutdated = false

    public var manifest: ModelManifest { signed.manifest }
    /// Whether every piece needed to generate from text is present. The MTP layer and the vision
    /// encoder are optional.
    public var hasAllPieces: Bool { isComplete[...manifest.layerCount].allSatisfy { $0 } }
    /// Whether no piece is missing at all.
    public var hasOptionalPiecesToo: Bool { !isComplete.contains(false) }
    /// Whether this version of the program can decode the model's shape.
    public var isReadable: Bool { (try? ModelShape(decoding: manifest.shape)) != nil }
}

/// The on-disk model store: manifests, and pieces named by their hash.
///
/// Every change is a write of verified bytes or a rename, so a crash loses at most the chunk being
/// written. The store is thread-safe. Nothing is cached, so `bored model` and a running node see
/// the same files.
public final class ModelStore: Sendable {
    /// The result of storing a chunk of a model piece that was fetched from a peer.
    public enum ChunkVerdict: Hashable, Sendable {
        case stored
        /// The stored chunk was the last one missing from its model piece, which is now complete.
        case completed
        /// The received chunk of a model piece was already on disk.
        case known
        /// The received chunk does not match its entry in the model piece's list of chunk hashes:
        /// the sender is dishonest or the data is corrupt.
        case mismatched
        /// The received chunk cannot be verified: the model piece's chunk hashes are not known yet,
        /// or the chunk index is out of range.
        case unexpected
    }

    public let path: String
    let files: PieceFiles
    /// A second, read-only model store whose models are available through this one.
    public let lender: ModelStore?
    var manifestsPath: String { path + "/manifests" }
    /// The path of the file that marks a stored model as manually imported, which protects it from
    /// eviction.
    private func keptMark(_ digest: Digest) -> String { manifestsPath + "/\(digest).kept" }
    /// The path of the file that marks a stored model as the one built into the executable. It
    /// holds a hash of the built-in GGUF file.
    private func programMark(_ digest: Digest) -> String { manifestsPath + "/\(digest).program" }

    /// A partly fetched model piece behind a lock, shared by the threads that read and write its
    /// chunks.
    final class Part: Sendable {
        let piece: Mutex<PartialPiece>
        init(_ piece: consuming PartialPiece) { self.piece = Mutex(piece) }
    }
    let parts = Mutex<OrderedTable<Digest, Part>>(OrderedTable())

    /// Opens the model store at `path`. Its directories are created on the first write.
    public init(path: String, lender: ModelStore? = nil) {
        self.path = path
        files = PieceFiles(path: path + "/pieces")
        self.lender = lender
    }

    /// Opens the store to which a data directory's new models go.
    public convenience init(in directory: DataDirectory) {
        let isShared = directory.isDefault && Installation.sharesStore
        self.init(path: isShared ? Installation.store.path : directory.path + "/models")
    }

    /// Opens the same store, through which the models of the user's other one are available too.
    public convenience init(visibleIn directory: DataDirectory) {
        self.init(visibleIn: directory.path, isDefault: directory.isDefault)
    }

    /// The same for a data directory that need not exist.
    public convenience init(visibleIn directory: String, isDefault: Bool) {
        let (own, shared) = (ModelStore(path: directory + "/models"), Installation.store)
        if isDefault, Installation.sharesStore {
            self.init(path: shared.path, lender: own)
        } else {
            self.init(path: own.path, lender: isDefault && Installation.isPresent ? shared : nil)
        }
    }

    // MARK: models

    /// Every stored model with a readable manifest, sorted by digest.
    public func models() -> [StoredModel] {
        let own = Files.list(manifestsPath).compactMap { name in
            Bytes32(hexadecimal: name).flatMap { ownModel(Digest($0)) }
        }
        guard let lender else { return markingUpdated(markingSuperseded(own)) }
        let lent = lender.models().filter { model in
            (model.hasAllPieces || model.isKept)
                && !own.contains { $0.manifest.digest == model.manifest.digest }
        }
        let all = (own + lent).sorted { $0.manifest.digest < $1.manifest.digest }
        return markingUpdated(markingSuperseded(all))
    }

    /// Looks up a stored model by its digest; nil if the store has no valid manifest for it.
    public func model(_ digest: Digest) -> StoredModel? {
        ownModel(digest) ?? lender?.model(digest)
    }

    /// Whether a model's manifest is stored. It costs one system call per store.
    public func contains(_ digest: Digest) -> Bool {
        Files.byteCount(manifestsPath + "/\(digest)") != nil || lender?.contains(digest) == true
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
            storedAt: Files.stamp(path)?.seconds ?? 0, record: readRecord(of: digest))
    }

    /// The stored models that match a name typed by the user, preferring those that this version of
    /// the program can read. If no name matches, the models whose digest starts with the text (at
    /// least eight digits).
    public func models(matching text: String) -> [StoredModel] {
        let all = models()
        let current = all.filter { $0.supersededBy == nil }
        let named = ModelName.find(text, among: current) { $0.manifest.name }
        let readable = named.filter(\.isReadable)
        guard named.isEmpty else {
            return Self.withoutNamesakes(readable.isEmpty ? named : readable)
        }
        return all.filter { ModelName.selects(text, digest: $0.manifest.digest.description) }
    }

    /// Keeps one model of each name, so that a namesake from the mesh never makes a name ambiguous:
    /// the one with a version, or else the imported one, or else the first that was stored. Two
    /// that an older release has imported both remain.
    static func withoutNamesakes(_ models: [StoredModel]) -> [StoredModel] {
        func rank(_ model: StoredModel) -> (Int, Int, Digest) {
            (
                model.record?.version ?? 0 > 0 ? 0 : model.isKept ? 1 : 2, model.storedAt,
                model.manifest.digest
            )
        }
        return models.filter { model in
            !models.contains {
                $0.manifest.name == model.manifest.name && rank($0) < rank(model)
                    && (!model.isKept || rank($0).0 == 0)
            }
        }
    }

    /// Stores a manifest, whose signature the caller has checked.
    public func add(_ signed: SignedManifest, isDurable: Bool = true) throws(DataError) {
        var writer = ByteWriter(reserving: signed.manifest.encoded.count + 128)
        signed.write(into: &writer)
        try attempt { () throws(SystemError) in
            try Files.makeDirectory(manifestsPath, mode: .inherited)
            try Files.write(
                writer.bytes, to: manifestsPath + "/\(signed.manifest.digest)", mode: .inherited,
                isDurable: isDurable)
        }
    }

    /// Removes a model and every piece that no other model uses. Throws during an import, whose
    /// pieces have no manifest yet.
    ///
    /// - Parameter sweeps: Whether to also remove the pieces that interrupted imports have left.
    public func remove(_ digest: Digest, sweeps: Bool = true) throws(DataError) {
        let lock = try lockForChange()
        let roots = ownModel(digest)?.manifest.pieces.map(\.root) ?? []
        try attempt { () throws(SystemError) in
            // The manifest is listed first.
            for name in Files.list(manifestsPath) where name.hasPrefix("\(digest)") {
                try Files.remove(manifestsPath + "/" + name)
            }
        }
        try removeUnused(among: roots)
        if sweeps { try removeUnused() }
        _ = consume lock
    }

    /// Removes a model from this store, and from the lender if that is the user's own.
    public func delete(_ digest: Digest) throws(DataError) {
        if lender?.path != Installation.store.path { try lender?.delete(digest) }
        if Files.byteCount(manifestsPath + "/\(digest)") != nil {
            try remove(digest, sweeps: false)
        }
    }

    /// Removes the pieces that no stored model's manifest lists: all of them, or only those whose
    /// hashes are among `roots`.
    public func removeUnused(among roots: [Digest]? = nil) throws(DataError) {
        // A damaged manifest may list any piece, and can still be repaired.
        guard roots != nil || damagedManifests().isEmpty else { return }
        var wanted = OrderedTable<Digest, Bool>()
        for model in models() {
            for piece in model.manifest.pieces { wanted[piece.root] = true }
        }
        for root in roots ?? files.roots() where !wanted.contains(root) {
            parts.withLock { _ = $0.remove(root) }
            try attempt { () throws(SystemError) in try files.remove(root) }
        }
    }

    /// Removes the old pieces that no stored model lists, which an abandoned import has left.
    public func removeUnused(olderThan age: Interval) throws(DataError) {
        let limit = time(nil) - Int(age.seconds)
        let old = files.roots().filter { Files.stamp(files.complete($0))?.seconds ?? .max < limit }
        // A manifest that this version can't read may still list them.
        let digests = Files.list(manifestsPath).compactMap { Bytes32(hexadecimal: $0) }
        guard !old.isEmpty, digests.allSatisfy({ ownModel(Digest($0)) != nil }) else { return }
        try removeUnused(among: old)
    }

    /// Removes a downloaded piece to free space, unless an imported model has the same piece.
    public func evict(_ entry: PieceEntry) throws(DataError) {
        guard !models().contains(where: { $0.isKept && $0.manifest.pieces.contains(entry) }) else {
            return
        }
        try remove(entry)
    }

    /// Marks a stored model as manually imported, so that its pieces are never evicted.
    package func markKept(_ digest: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            try Files.write([], to: keptMark(digest), mode: .inherited, isDurable: false)
        }
    }

    /// Marks a stored model as the one built into the executable, recording a hash of the built-in
    /// GGUF file to detect a new version.
    func markFromProgram(_ digest: Digest, file: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            try Files.write(
                Array(file.description.utf8), to: programMark(digest), mode: .inherited,
                isDurable: false)
        }
    }

    /// The hash of the executable's built-in GGUF file that a stored model was imported from; nil
    /// for any other model.
    func programFile(_ digest: Digest) -> Digest? {
        guard let bytes = try? Files.read(programMark(digest), limit: 64),
            let raw = Bytes32(hexadecimal: String(decoding: bytes, as: UTF8.self))
        else { return nil }
        return Digest(raw)
    }

    // MARK: locks and errors

    /// Why this process can't write to the store, or nil if it can.
    public var writeFailure: SystemError? {
        // A link leads nowhere while the disk to which the store was moved is not mounted.
        let places = [files.path, path, Files.parent(of: path)]
        guard
            let place = places.first(where: { Files.isDirectory($0) || Files.linkTarget($0) != nil }
            )
        else { return nil }
        // The C string is valid for the duration of the call.
        return unsafe access(place, W_OK) == 0 ? nil : .last("write to \(path)")
    }

    /// The sentences that name a store that can't be written, and the remedy; nil if it can.
    public var writeProblem: String? {
        writeFailure.map { "The model store can't be written (\($0.reason)). \(Self.writeRemedy)" }
    }

    public static let writeRemedy =
        "Check that its disk is mounted and writable, or move it with bored model move DIR."

    /// Takes the model store's exclusive lock for importing or removing a model. Throws if it is
    /// still held after `wait`.
    func lockForChange(wait: Interval = .zero) throws(DataError) -> FileLock {
        let end = SystemClock.now() + wait
        while true {
            let file = try attempt { () throws(SystemError) in
                try Files.makeDirectory(path)
                return try File(path + "/lock", O_RDWR | O_CREAT, mode: .inherited)
            }
            if let lock = FileLock(file) { return lock }
            guard SystemClock.now() < end else { break }
            usleep(20_000)
        }
        throw DataError(
            "Another import or removal of a model is in progress. Try again when it finishes.")
    }

    /// The same, but outwaits a node that is adding the built-in model or deleting an old version.
    func lockForImport() throws(DataError) -> FileLock {
        try lockForChange(wait: Limits.storeLockWait)
    }

    /// Runs a file operation on the model store and converts its error into a user-facing sentence.
    func attempt<Value: ~Copyable>(_ step: () throws(SystemError) -> Value) throws(DataError)
        -> Value
    {
        do { return try step() } catch {
            throw DataError(
                error.isOfFullDisk
                    ? "The disk that holds \(path) is full. Free up space or remove models."
                    : "Cannot access the model store: \(error)."
                        + (writeFailure == nil ? "" : " " + Self.writeRemedy))
        }
    }
}

/// Storing and reading pieces chunk by chunk. Every stored chunk is verified against its hash.
extension ModelStore {
    /// Removes a model piece and its list of chunk hashes from the store.
    public func remove(_ entry: PieceEntry) throws(DataError) {
        parts.withLock { _ = $0.remove(entry.root) }
        try attempt { () throws(SystemError) in try files.remove(entry.root) }
    }

    public func isComplete(_ entry: PieceEntry) -> Bool { place(of: entry) != nil }

    /// The model store that has a complete copy of a piece: this one or its read-only fallback
    /// store; nil if neither has it.
    func place(of entry: PieceEntry) -> ModelStore? {
        files.isComplete(entry) ? self : lender?.place(of: entry)
    }

    /// The hashes of a piece's chunks, or nil if they are not known yet.
    public func chunkDigests(of entry: PieceEntry) -> [Digest]? {
        (try? (place(of: entry) ?? self).files.chunkDigests(of: entry)) ?? nil
    }

    /// Prepares the store to receive a model piece's chunks from peers. Returns false if the given
    /// chunk hashes do not match the piece's root hash. Chunks fetched by an earlier run are kept.
    ///
    /// Throws if the disk has no room for the piece. The hashes are then discarded, and
    /// `chunkDigests(of:)` returns nil.
    public func begin(_ entry: PieceEntry, chunkDigests: [Digest]) throws(DataError) -> Bool {
        guard entry.matches(chunkDigests: chunkDigests) else { return false }
        if files.isComplete(entry) { return true }
        try attempt { () throws(SystemError) in
            try Files.makeDirectory(files.path, mode: .inherited)
            guard hasRoom(for: entry) else {
                parts.withLock { _ = $0.remove(entry.root) }
                try Files.remove(files.chunks(entry.root))
                throw SystemError(code: ENOSPC, call: "fetch \(entry.root.short)")
            }
            try files.keep(chunkDigests: chunkDigests, of: entry)
        }
        guard let part = try part(of: entry) else { return true }
        // The last chunk may have arrived when the disk was too full to finish the piece.
        try attempt { () throws(SystemError) in
            try part.piece.withLock { piece throws(SystemError) in
                if piece.missingCount == 0 { try finish(&piece) }
            }
        }
        return true
    }

    /// Whether the rest of a piece fits on the disk along with the other pieces in progress,
    /// leaving the owner's reserve.
    package func hasRoom(for entry: PieceEntry) -> Bool {
        guard let room = Files.spareByteCount(at: files.path) else { return true }
        let others = parts.withLock { parts in
            parts.keys.indices.filter { parts.keys[$0] != entry.root }.map { parts.values[$0] }
        }
        let missing = others.reduce(0) { sum, part in
            sum + part.piece.withLock { $0.unwrittenByteCount }
        }
        let path = files.part(entry.root)
        let written = (try? File(path, O_RDONLY).allocatedByteCount) ?? 0
        let needed = max(0, Int(entry.byteCount) - written) + missing
        return Int(clamping: room) >= needed
    }

    /// Syncs a fully fetched model piece and renames its file to the final name. The bytes must
    /// reach the disk before the name that says they are complete.
    private func finish(_ piece: inout PartialPiece) throws(SystemError) {
        try piece.synchronize()
        let root = piece.entry.root
        do { try Files.rename(files.part(root), to: files.complete(root)) } catch {
            // The node and a command may download the same piece, into the same file.
            guard files.isComplete(piece.entry) else { throw error }
        }
        files.noteChecked(root)
    }

    /// The indices of a model piece's chunks that are not on disk yet; all of them while the
    /// piece's chunk hashes are unknown.
    public func missingChunks(of entry: PieceEntry) throws(DataError) -> [Int] {
        if files.isComplete(entry) { return [] }
        guard let part = try part(of: entry) else { return Array(0..<entry.chunkCount) }
        return part.piece.withLock { $0.missingChunks }
    }

    /// Stores a received chunk of a model piece, provided that it matches the piece's list of chunk
    /// hashes.
    public func store(_ bytes: [UInt8], chunk index: Int, of entry: PieceEntry) throws(DataError)
        -> ChunkVerdict
    {
        guard (0..<entry.chunkCount).contains(index) else { return .unexpected }
        if files.isComplete(entry) {
            parts.withLock { _ = $0.remove(entry.root) }
            return .known
        }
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

    /// Reads a chunk of a model piece to send to a peer, which verifies its hash; nil if the chunk
    /// is not on disk.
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

    /// The state of a partly fetched model piece, whose file is opened on first use; nil if the
    /// piece's chunk hashes are unknown.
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
