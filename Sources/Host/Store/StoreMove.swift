import Glibc
public import Platform
import Primitives
public import Wire

/// Moves a model store to another directory, and leaves a symbolic link in its place. The old files
/// go only once the new ones are on disk and in use, and an interrupted move can be repeated.
public struct StoreMove {
    /// The store's new directory.
    public let target: String
    private let store: ModelStore
    /// The old store, or a link to it, from the switch until it has been deleted.
    private var formerPath: String { store.path + ".old" }

    /// - Parameter directory: An existing directory, in which the store gets one of its own.
    public init(_ store: ModelStore, into directory: String) throws(DataError) {
        guard Files.isDirectory(directory) else {
            throw DataError("\(directory) is not a directory. Create it, or mount its disk.")
        }
        let (real, current) = (Files.realPath(directory), Files.realPath(store.path))
        (self.store, target) = (
            store, real == current ? real : (real == "/" ? "" : real) + "/bored-models"
        )
        guard !target.hasPrefix(current + "/"), !current.hasPrefix(target + "/") else {
            throw DataError("\(directory) overlaps the store. Choose another directory.")
        }
    }

    /// The move of a curated swarm's layers, which have a store of their own inside the new
    /// directory. Nil if the computer has none.
    public func companion(in folder: String) -> StoreMove? {
        let path = CuratedSwarmFiles(in: folder).storePath
        return Files.isDirectory(path)
            ? StoreMove(ModelStore(path: path), target: target + CuratedSwarmFiles.movedStore) : nil
    }

    private init(_ store: ModelStore, target: String) {
        (self.store, self.target) = (store, target)
    }

    /// Whether the store is already in its new place.
    public var isDone: Bool { Files.realPath(store.path) == Files.realPath(target) }

    /// Copies the files that the new directory lacks. Nodes may use the store meanwhile.
    ///
    /// - Parameter progress: Receives the bytes copied so far, and their total.
    public func copy(progress: (Int, Int) -> Void) throws(DataError) {
        guard !isDone else { return }
        try store.copy(names(under: "", depth: 3), to: ModelStore(path: target), progress: progress)
    }

    /// Copies what has changed since `copy`, and switches to the new directory. No node may be
    /// using the store.
    public func finish() throws(DataError) {
        if !isDone {
            let isInUse = Files.isDirectory(store.path) && store.writeFailure == nil
            let lock: FileLock? = isInUse ? try store.lockForChange() : nil
            try copy { _, _ in }
            do throws(SystemError) {
                try Files.makeLink(at: store.path + ".new", to: target)
                if Files.isDirectory(store.path) { try Files.rename(store.path, to: formerPath) }
                try Files.rename(store.path + ".new", to: store.path)
            } catch { throw DataError(error) }
            _ = consume lock
        }
        let former = Files.realPath(formerPath)
        if former != Files.realPath(target) {
            // A link that was made by hand may lead to a directory with other files.
            for name in Self.entries + ["lock", "damage"] { Files.removeAll(former + "/" + name) }
            Files.removeEmptyDirectories(former, upTo: former)
        }
        try? Files.remove(formerPath)
    }

    /// The store's directories. Manifests come last, so that no model appears without its pieces.
    private static let entries = ["pieces", "imports", "manifests"]

    private func names(under prefix: String, depth: Int) -> [String] {
        let found = prefix.isEmpty ? Self.entries : Files.list(store.path + "/" + prefix)
        return found.flatMap { name -> [String] in
            if Files.isDirectory("\(store.path)/\(prefix)\(name)") {
                return depth > 0 ? names(under: prefix + name + "/", depth: depth - 1) : []
            }
            // These describe the old files, or are incomplete.
            return [".checked", ".new", ".part"].contains(where: name.hasSuffix)
                ? [] : [prefix + name]
        }
    }
}

extension ModelStore {
    /// Copies a model to another store.
    public func copy(_ model: ModelManifest, to other: ModelStore, progress: (Int, Int) -> Void)
        throws(DataError)
    {
        let lock = try other.lockForChange()
        let pieces = model.pieces.flatMap { ["pieces/\($0.root).chunks", "pieces/\($0.root)"] }
        let marks = Files.list(manifestsPath).filter { $0.hasPrefix("\(model.digest)") }
        try copy(pieces + marks.reversed().map { "manifests/" + $0 }, to: other, progress: progress)
        _ = consume lock
    }

    /// Copies files durably and with their times, except those that the other store has.
    fileprivate func copy(_ names: [String], to other: ModelStore, progress: (Int, Int) -> Void)
        throws(DataError)
    {
        let missing = names.compactMap { name -> (name: String, stamp: Files.Stamp)? in
            guard let stamp = Files.stamp(path + "/" + name),
                Files.byteCount(other.path + "/" + name) != stamp.byteCount
            else { return nil }
            return (name, stamp)
        }
        var (done, total) = (0, missing.reduce(0) { $0 + $1.stamp.byteCount })
        if let free = other.diskRoom?.free, free < total {
            throw DataError(
                "\(other.path) needs \(sizeText(total)), and its disk has \(sizeText(Int(free))) "
                    + "free. Remove models, or choose another disk.")
        }
        try other.attempt { () throws(SystemError) in
            try Files.makeDirectory(other.path)
            for (name, stamp) in missing where Files.stamp(path + "/" + name) != nil {
                let source = try File(path + "/" + name, O_RDONLY)
                let destination = other.path + "/" + name
                try Files.makeDirectory(Files.parent(of: destination), mode: .inherited)
                var file = try NewFile(at: destination + ".new", mode: .inherited, isDurable: true)
                while case let bytes = try source.read(at: file.byteCount, count: 4 << 20),
                    !bytes.isEmpty
                {
                    try file.append(bytes)
                    done += bytes.count
                    progress(done, total)
                }
                // A manifest's time says which model is the newest. The array has both entries.
                let time = timespec(tv_sec: stamp.seconds, tv_nsec: stamp.nanoseconds)
                _ = unsafe utimensat(AT_FDCWD, destination + ".new", [time, time], 0)
                try file.name(destination)
            }
        }
    }
}
