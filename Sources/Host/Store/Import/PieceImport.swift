public import Checkpoints
import Glibc
public import Identity
public import Platform
import Primitives
import Transformers
public import Wire

/// A model import in progress, which converts a checkpoint's pieces in any order and writes the
/// manifest last.
///
/// A plain import holds the store's lock from start to end. A resumable one can last as long as a
/// download, so it gathers its pieces in a directory of its own under `imports`, where they survive
/// an interruption, and holds the lock only while it moves pieces into the store.
public final class PieceImport {
    private let store: ModelStore
    private let builder: any PieceSource
    /// The manifest of the model being imported, complete except for the piece hashes.
    private let planned: ModelManifest
    private let isDurable: Bool
    private let isNameUnique: Bool
    private let provenance: Provenance
    /// Where a model import writes new pieces: its own directory, or the store's.
    private let files: PieceFiles
    private var lock: FileLock?
    private var namesakes: Namesakes
    private var entries: [PieceEntry?]
    /// The indices of the imported pieces that other computers have taken.
    private var handedOff: Set<Int> = []
    /// The root hashes of the pieces that a model import has added to the disk.
    private var made: [Digest] = []
    private var progress: ImportProgress

    /// Whether a model import failed because the checkpoint has weights that can't be converted.
    public private(set) var hasInvalidWeights = false

    /// Begins a model import. Throws if the model can't be run.
    ///
    /// - Parameters:
    ///   - isDurable: syncs everything to disk; not needed for a model that can be imported again.
    ///   - isNameUnique: throws as soon as the model differs from a stored one with its name,
    ///     unless it is an update.
    ///   - resumeKey: makes the import resumable, and identifies it to a later run.
    public convenience init(
        _ checkpoint: Checkpoint, name: String?, into store: ModelStore, isDurable: Bool = true,
        isNameUnique: Bool = true, resumeKey: String? = nil, provenance: Provenance = Provenance()
    ) throws(DataError) {
        let builder = try ModelBuilder(checkpoint)
        let source: any PieceSource =
            provenance.fileHashes.isEmpty
            ? builder : try PiecePlan(builder, provenance, store: store)
        try self.init(
            from: source, name: name, into: store, isDurable: isDurable,
            isNameUnique: isNameUnique, resumeKey: resumeKey, provenance: provenance)
    }

    init(
        from builder: any PieceSource, name: String?, into store: ModelStore,
        isDurable: Bool = true, isNameUnique: Bool = true, resumeKey: String? = nil,
        provenance: Provenance = Provenance()
    ) throws(DataError) {
        let planned = try builder.plannedManifest(name: name)
        let files = resumeKey.map(store.stagedFiles) ?? store.files
        let lock: FileLock? = resumeKey == nil ? try store.lockForImport() : nil
        let namesakes = Namesakes(
            of: planned, from: builder,
            in: isNameUnique && provenance.previous == nil ? store.models() : [])
        try namesakes.requireOne()
        if isNameUnique, resumeKey == nil { try store.removeUnused() }
        try store.attempt { () throws(SystemError) in
            for path in [store.files.path, files.path] {
                try Files.makeDirectory(path, mode: .inherited)
            }
        }
        (self.store, self.builder, self.provenance) = (store, builder, provenance)
        (self.planned, self.files, self.namesakes) = (planned, files, namesakes)
        (self.isDurable, self.isNameUnique) = (isDurable, isNameUnique)
        self.lock = lock
        entries = Array(repeating: nil, count: planned.pieces.count)
        progress = ImportProgress(builder)
    }

    private var isResumable: Bool { files.path != store.files.path }

    /// The index of the vision encoder among a model import's pieces, or nil if it has none.
    public var visionIndex: Int? { planned.visionIndex }

    /// The checkpoint tensors that each piece of a model import reads, or nil for a piece that is
    /// already converted.
    public var remainingTensors: [[TensorEntry]?] {
        entries.indices.map { entries[$0] == nil ? builder.tensors(of: $0) : nil }
    }

    // MARK: disk space

    /// The piece sizes of a model import and the room for them.
    ///
    /// - Parameter downloadByteCount: the space that a download will take on the store's disk.
    public func plan(downloadByteCount: Int = 0) -> ImportPlan {
        let missing = entries.indices.filter { entries[$0] == nil && !namesakes.hasPiece($0) }
        return ImportPlan(
            name: planned.name, layerCount: planned.layerCount,
            pieceByteCounts: planned.pieces.map(\.byteCount),
            missingByteCount: missing.reduce(0) { $0 + planned.pieces[$1].byteCount },
            downloadByteCount: UInt64(downloadByteCount),
            freeByteCount: Files.spareByteCount(at: files.path), hasEncoder: visionIndex != nil)
    }

    /// Throws if the store's disk has no room for a model import.
    public func requireRoom(for plan: ImportPlan, isHandingOff: Bool) throws(DataError) {
        let byteCount = plan.neededByteCount(isHandingOff: isHandingOff)
        guard let free = plan.freeByteCount, free < byteCount else { return }
        let unit = UInt64(1 << 20)
        let temporary = plan.downloadByteCount / unit
        let part = temporary > 0 ? " \(temporary) MiB is needed only during the download." : ""
        throw DataError(
            "The model needs \(byteCount / unit + 1) MiB, but \(store.files.path) has only "
                + "\(free / unit) MiB free, besides a reserve. Free up space, or use another "
                + "disk with bored model move DIR or --data.\(part)")
    }

    // MARK: converting

    /// Takes over the pieces that an interrupted run of a resumable import converted, as far as
    /// they are still on disk, and deletes its other pieces. Returns the indices taken over.
    ///
    /// - Parameter roots: the root hashes of the converted pieces in hexadecimal, by index.
    public func resume(_ roots: [Int: String]) throws(DataError) -> [Int] {
        for index in entries.indices where entries[index] == nil {
            guard let root = roots[index].flatMap({ Bytes32(hexadecimal: $0[...]) }) else {
                continue
            }
            let entry = PieceEntry(byteCount: planned.pieces[index].byteCount, root: Digest(root))
            if files.isUsable(entry) || store.files.isUsable(entry) { try add(entry, at: index) }
        }
        try store.attempt { () throws(SystemError) in
            try Files.remove(files.imported)
            for root in files.roots()
            where isResumable && !entries.contains(where: { $0?.root == root }) {
                try files.remove(root)
            }
        }
        return entries.indices.filter { entries[$0] != nil }
    }

    /// Takes over the text model's pieces from a stored model that was imported from the same files
    /// with another vision encoder or without one, so that they need not be converted again.
    func reusePieces(importedFrom source: ModelFiles.Source) throws(DataError) {
        let variant = namesakes.alike.first { model in
            (model.manifest.visionIndex ?? visionIndex) != nil && store.source(of: model) == source
        }
        for (index, entry) in (variant?.manifest.textPieces ?? []).enumerated() {
            try reuse(entry, at: index)
        }
    }

    /// Takes over the stored pieces that were made from the same inputs. Returns whether layers
    /// were left on other computers.
    ///
    /// - Parameter elsewhere: The pieces that other computers have. They count only if no layer
    ///   has changed, so that the model keeps its places.
    public func reuseKnownPieces(elsewhere: Set<PieceEntry> = []) throws(DataError) -> Bool {
        let known = builder.knownPieces
        for case (let index, let entry?) in known.enumerated() { try reuse(entry, at: index) }
        let missing = (1...planned.layerCount).filter { entries[$0] == nil }
        guard !known.isEmpty, missing.allSatisfy({ known[$0].map(elsewhere.contains) == true })
        else {
            return false
        }
        for case (let index, let entry?) in missing.map({ ($0, known[$0]) }) {
            try add(entry, at: index)
            handedOff.insert(index)
        }
        return !missing.isEmpty
    }

    /// Takes over a stored piece as one of the imported model's, if it is on disk and intact.
    func reuse(_ entry: PieceEntry, at index: Int) throws(DataError) {
        store.verify([entry])
        if store.files.isUsable(entry) { try add(entry, at: index) }
    }

    /// Converts one piece of a model import and writes it to disk.
    public func convert(_ index: Int) throws(DataError) -> PieceEntry {
        let maker = try store.attempt { () throws(SystemError) in
            try PieceMaker(builder, pieces: [index])
        }
        defer { maker.finish() }
        return try keep(index, from: maker) { _ in }
    }

    /// Converts the remaining pieces of a model import in order, and offers every piece to
    /// `handOff` if it is given.
    ///
    /// - Parameter tell: called after each block and each piece.
    public func convertAll(handOff: PieceHandOff?, tell: (ImportProgress) -> Void) throws {
        let maker = try store.attempt { () throws(SystemError) in
            try PieceMaker(builder, pieces: entries.indices.filter { entries[$0] == nil })
        }
        defer { maker.finish() }
        for index in entries.indices {
            if entries[index] == nil {
                _ = try keep(index, from: maker, tell: tell)
                tell(progress)
            }
            if let handOff { try offer(index, to: handOff) }
        }
    }

    /// Writes the next piece of a model import to disk, reporting the progress after every block
    /// but the last. Whether the store already has the piece is known only at the end, from its
    /// hash.
    private func keep(_ index: Int, from maker: PieceMaker, tell: (ImportProgress) -> Void)
        throws(DataError) -> PieceEntry
    {
        var file: NewFile
        do { file = try NewFile(at: files.imported, mode: .inherited, isDurable: isDurable) } catch
        {
            throw DataError(error)
        }
        var digests: [Digest] = []
        while true {
            let part: PieceMaker.Part
            do { part = try maker.next() } catch {
                hasInvalidWeights = true
                throw DataError("Cannot import the model: \(ModelStore.sentence(of: error)).")
            }
            do { try file.append(part.block, count: part.byteCount) } catch {
                throw DataError(error)
            }
            digests += part.chunkDigests
            maker.reuse(part.block)
            if part.isLast { break }
            var state = progress
            state.byteCount += UInt64(file.byteCount)
            tell(state)
        }
        let entry = PieceEntry(
            byteCount: UInt64(file.byteCount), root: PieceEntry.root(of: digests))
        if !made.contains(entry.root) { store.verify([entry]) }
        let place = store.files.isComplete(entry) ? store.files : files
        do {
            try place.keep(chunkDigests: digests, of: entry, isDurable: isDurable)
            if !place.isComplete(entry) {
                try file.name(place.complete(entry.root))
                made.append(entry.root)
                place.noteChecked(entry.root)
                try Files.remove(place.part(entry.root))
            }
        } catch {
            throw DataError(error)
        }
        try add(entry, at: index)
        return entry
    }

    private func add(_ entry: PieceEntry, at index: Int) throws(DataError) {
        try namesakes.compare(entry, at: index)
        entries[index] = entry
        progress.finishedPieceCount += 1
        progress.finishedTensorCount += builder.tensorCount(of: index)
        progress.byteCount += entry.byteCount
    }

    // MARK: single pieces

    /// The tensors that a piece reads, or nil if the checkpoint has no such piece of that size.
    public func tensors(ofPiece index: Int, byteCount: UInt64) -> [TensorEntry]? {
        planned.pieces.dropFirst(index).first?.byteCount == byteCount
            ? builder.tensors(of: index) : nil
    }

    /// Converts one piece of a resumable import, and moves it into the store if it is the expected
    /// one. The store must have a manifest that lists it.
    public func store(_ index: Int, ifEqualTo expected: PieceEntry) throws(DataError) -> Bool {
        guard try convert(index) == expected else { return false }
        _ = try move(expected, from: files, to: store.files)
        return true
    }

    // MARK: handing off

    /// Offers a converted piece to other computers. If one takes it, the local copy is deleted,
    /// unless a stored model already had it, or another piece of this import has the same bytes.
    public func offer(_ index: Int, to handOff: PieceHandOff) throws {
        guard let entry = entries[index] else { preconditionFailure("the piece is not converted") }
        if isResumable { lock = try store.lockForImport() }
        defer { if isResumable { lock = nil } }
        let isMoved = try move(entry, from: files, to: store.files)
        // Outside the import's own directory, a piece without a manifest counts as garbage.
        defer { if isMoved { _ = try? move(entry, from: store.files, to: files) } }
        guard try handOff(index, entry) else { return }
        handedOff.insert(index)
        let isShared = entries.indices.contains { entries[$0] == entry && !handedOff.contains($0) }
        guard !isShared else { return }
        // A repeated import finds the manifest of the first, which lists every piece.
        if made.contains(entry.root) {
            try store.evict(entry)
        } else {
            try store.removeUnused(among: [entry.root])
        }
    }

    /// Moves a piece between a resumable import's directory and the store's. Returns false if there
    /// is nothing to move, or if the target already had the piece.
    private func move(_ entry: PieceEntry, from source: PieceFiles, to target: PieceFiles)
        throws(DataError) -> Bool
    {
        guard isResumable, source.isUsable(entry) else { return false }
        let (root, isNew) = (entry.root, !target.isComplete(entry))
        try store.attempt { () throws(SystemError) in
            try Files.rename(source.chunks(root), to: target.chunks(root))
            try Files.rename(source.complete(root), to: target.complete(root))
            target.noteChecked(root)
            try Files.remove(target.part(root))
            try source.remove(root)
        }
        return isNew
    }

    // MARK: ending

    /// Writes the manifest of a completely converted model. The model is protected from eviction
    /// unless some of its pieces were handed to other computers.
    ///
    /// - Parameter source: the source files, by which the model can be looked up later.
    public func finish(keys: NodeKeys, source: ModelFiles.Source?) throws(DataError)
        -> SignedManifest
    {
        let pieces = entries.compactMap { $0 }
        precondition(pieces.count == entries.count, "a piece is not converted")
        if isResumable { lock = try store.lockForImport() }
        defer { lock = nil }
        if isResumable { try moveIntoStore(pieces) }
        let manifest = try builder.manifest(name: planned.name, pieces: pieces)
        if provenance.previous != nil, !store.contains(manifest.digest), handedOff.isEmpty {
            do { try store.tryChat(with: manifest) } catch {
                hasInvalidWeights = true
                try? store.removeUnused(among: made)
                throw error
            }
        }
        let signed = SignedManifest(manifest, keys: keys)
        try store.giveName(to: manifest, isDurable: isDurable)
        try store.add(signed, isDurable: isDurable)
        try store.keep(builder.advisedSampling, of: manifest.digest)
        if let type = builder.modelType { store.noteModelType(type, of: manifest.digest) }
        builder.inputs.keep(for: manifest.digest, in: store)
        if handedOff.isEmpty { try store.markKept(manifest.digest, source) }
        if isNameUnique {
            try store.recordImport(of: manifest, sampling: builder.advisedSampling, provenance)
        }
        guard isResumable else { return signed }
        files.removeDirectory()
        try? store.removeUnused()
        return signed
    }

    /// Moves a resumable import's pieces into the store, after checking for what other commands may
    /// have changed there while the import did not hold the lock.
    private func moveIntoStore(_ pieces: [PieceEntry]) throws(DataError) {
        var namesakes = Namesakes(
            of: planned, from: builder,
            in: isNameUnique && provenance.previous == nil ? store.models() : [])
        for (index, entry) in pieces.enumerated() {
            try namesakes.compare(entry, at: index)
            guard handedOff.contains(index) || files.isUsable(entry) || store.files.isUsable(entry)
            else {
                throw DataError(
                    "A piece of the model was removed during the import. Run the same command "
                        + "again.")
            }
        }
        for entry in pieces { _ = try move(entry, from: files, to: store.files) }
    }

    /// Deletes the pieces of a model import that has failed and will not be resumed.
    public func discard() {
        guard !isResumable else { return files.removeDirectory() }
        if lock == nil { lock = try? store.lockForChange() }
        if lock != nil, !made.isEmpty { try? store.removeUnused(among: made) }
        lock = nil
    }
}

extension ModelStore {
    /// The directory in which a resumable model import gathers its pieces.
    fileprivate func stagedFiles(_ key: String) -> PieceFiles {
        PieceFiles(path: "\(path)/imports/\(Digest.of(Array(key.utf8), for: .chunk).short)")
    }

    /// Deletes the pieces that a resumable model import has gathered.
    public func discardImport(resumeKey: String) { stagedFiles(resumeKey).removeDirectory() }
}

extension PieceFiles {
    /// Whether a piece is on disk together with its chunk hashes.
    fileprivate func isUsable(_ entry: PieceEntry) -> Bool {
        isComplete(entry) && (try? chunkDigests(of: entry)) != nil
    }

    /// Deletes a resumable import's directory, and the `imports` directory if that leaves it empty.
    fileprivate func removeDirectory() {
        for name in Files.list(path) { try? Files.remove(path + "/" + name) }
        // The C strings are needed only during the calls.
        for folder in [path, Files.parent(of: path)] { _ = unsafe rmdir(folder) }
    }
}
