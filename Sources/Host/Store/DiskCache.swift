import Glibc
public import Platform
public import Primitives
import Synchronization

/// The directory in which stages keep encrypted blocks of KV caches, within limits.
///
/// Any file may be lost or damaged, so nothing is synced and no error is reported. All state is on
/// disk, because a node and its owner's commands may use the directory together.
public final class DiskCache: Sendable {
    /// What the cache may take of a disk.
    public struct Allowance: Sendable {
        public var byteCount: Int
        public var dailyByteCount: Int
        /// The free space that the cache leaves, and gives back.
        public var spareByteCount: Int

        public init(diskByteCount: Int) {
            byteCount = min(diskByteCount / 10, 32 << 30)
            dailyByteCount = byteCount
            spareByteCount = min(max(diskByteCount / 10, 1 << 30), 16 << 30)
        }
    }

    /// The contents of the file `usage`.
    public struct Usage: Hashable, Sendable {
        var day = 0
        public var writtenByteCount = 0
        public var byteCount = 0
    }

    /// Small files count as this much, which limits their number.
    private static let leastFileByteCount = 128 << 10
    private static let keepSeconds = 30 * 86_400

    public let path: String
    private let keyPath: String
    /// The files in which nodes record `--keep`: this directory's, and then the service's.
    private let policyPaths: [String]
    /// This process's own `--keep`, which holds even if its file could not be written.
    private let ownKeepSeconds = Mutex<Int?>(nil)
    public let allowance: Allowance
    /// The time in seconds since 1970.
    public let calendar: @Sendable () -> Int
    private let lock = Mutex(())

    public init(
        in directory: DataDirectory, allowance: Allowance? = nil,
        calendar: (@Sendable () -> Int)? = nil
    ) {
        let whole = Files.diskRoom(at: directory.path)?.whole ?? 0
        path = directory.file("kv-cache")
        keyPath = directory.cacheKeyPath
        policyPaths = ([directory.path] + (directory.isDefault ? [Installation.path] : []))
            .map { $0 + "/cache-keep" }
        self.calendar = calendar ?? { time(nil) }
        self.allowance = allowance ?? Allowance(diskByteCount: Int(clamping: whole))
    }

    private func path(of name: Digest) -> String { "\(path)/\(name)" }

    // MARK: policy

    /// The time for which this computer holds prompts in memory, if it keeps them off its disk. It
    /// is read anew each time, because a server outlives a restart of its node.
    public var memoryOnlyTime: Interval? {
        if let own = ownKeepSeconds.withLock({ $0 }) { return .seconds(own) }
        guard let path = policyPaths.first(where: { Files.byteCount($0) != nil }) else {
            return nil
        }
        // A damaged file still keeps prompts off the disk.
        let seconds = Files.text(path).flatMap { Int($0) }
            .flatMap { (0...Limits.cacheKeepSecondsMaximum).contains($0) ? $0 : nil }
        return seconds.map { .seconds($0) } ?? Limits.cacheKeepTimeDefault
    }

    /// Makes a node's `--keep`, or its absence, the policy of every process beside it.
    public func setMemoryOnly(seconds: Int?) throws(SystemError) {
        ownKeepSeconds.withLock { $0 = seconds }
        guard let seconds else { return try Files.remove(policyPaths[0]) }
        try Files.write(Array("\(seconds)\n".utf8), to: policyPaths[0])
        try erase()
    }

    // MARK: files

    public func contains(_ name: Digest) -> Bool { Files.byteCount(path(of: name)) != nil }

    /// Up to `count` bytes of a file, or nil if it can't be read.
    public func read(_ name: Digest, at offset: Int = 0, count: Int) -> [UInt8]? {
        try? File(path(of: name), O_RDONLY).read(at: offset, count: count)
    }

    public func remove(_ name: Digest) {
        lock.withLock { _ in
            let path = path(of: name)
            guard let size = Files.byteCount(path), (try? Files.remove(path)) != nil else { return }
            var usage = usage
            usage.byteCount -= min(usage.byteCount, max(size, Self.leastFileByteCount))
            try? save(usage)
        }
    }

    /// Marks a file as used, and returns whether it exists. Of files with the same time, those of
    /// later blocks are evicted first, because a block is useless without those before it.
    @discardableResult
    public func touch(_ name: Digest, at seconds: Int, block: Int) -> Bool {
        let time = timespec(tv_sec: seconds, tv_nsec: 999_999_000 - 1_000 * block)
        // The C string and the array outlive the call.
        return unsafe utimensat(AT_FDCWD, path(of: name), [time, time], 0) == 0
    }

    /// Adds a file, and evicts others if needed. Returns false if a limit or the disk forbids it.
    @discardableResult
    public func write(_ bytes: [UInt8], as name: Digest) -> Bool {
        guard memoryOnlyTime == nil else { return false }
        do {
            guard try reserve(byteCount: bytes.count) else { return false }
            // Outside the lock, so that a pool's threads can write a block's layers at once.
            try Files.write(
                bytes, to: path(of: name), mode: 0o600, isDurable: false, isShared: true)
        } catch { return false }
        return true
    }

    /// Counts a file before it is written. Returns false if a limit forbids it.
    private func reserve(byteCount: Int) throws -> Bool {
        try lock.withLock { _ in
            let size = max(byteCount, Self.leastFileByteCount)
            var usage = tidied(adding: size)
            guard usage.writtenByteCount + byteCount <= allowance.dailyByteCount,
                excess(usage, adding: size) <= 0
            else { return false }
            usage.writtenByteCount += byteCount
            usage.byteCount += size
            try prepare()
            try save(usage)
            return true
        }
    }

    // MARK: limits

    public var usage: Usage {
        let numbers = (Files.text(path + "/usage") ?? "").split(separator: " ").compactMap {
            Int($0).flatMap { (0..<1 << 50).contains($0) ? $0 : nil }
        }
        guard numbers.count == 3 else { return Usage() }
        return Usage(day: numbers[0], writtenByteCount: numbers[1], byteCount: numbers[2])
    }

    /// The cache's size for people, and what keeps it from growing. Nil if there is nothing to say.
    public var sentence: String? {
        guard !isDenied(R_OK | W_OK | X_OK, to: path), !isDenied(R_OK | W_OK, to: path + "/usage")
        else {
            return "Only in memory, because kv-cache in the data directory has the wrong owner or "
                + "permissions. Delete it as root."
        }
        let usage = usage
        guard usage.byteCount > 0 else {
            if memoryOnlyTime != nil { return "Only in memory, because of the node's --keep." }
            guard excess(usage, adding: 0) > 0 else { return nil }
            return "Only in memory, because less than "
                + "\(sizeText(allowance.spareByteCount)) of the disk is free."
        }
        let isSpent = usage.writtenByteCount >= allowance.dailyByteCount / 100 * 99
        return "\(sizeText(usage.byteCount)) of at most \(sizeText(allowance.byteCount)) "
            + "on this computer's disk. "
            + (isSpent ? "It has used up today's writes. " : "")
            + "To erase it, run bored clear-cache."
    }

    /// Deletes expired files, gives space back if the disk has filled up, and restores a lost
    /// record of `--keep`.
    public func tidy() {
        if let own = ownKeepSeconds.withLock({ $0 }), Files.byteCount(policyPaths[0]) == nil {
            try? setMemoryOnly(seconds: own)
        }
        if usage.byteCount > 0, memoryOnlyTime != nil { try? erase() }
        lock.withLock { _ in _ = tidied(adding: 0) }
    }

    /// Also deletes the data directory's key, which makes its blocks on other computers useless.
    public func eraseWithKey() throws(SystemError) {
        let key = Result { () throws(SystemError) in try Files.remove(keyPath) }
        try erase()
        try key.get()
    }

    /// Deletes all blocks, whoever wrote them. Throws if any may be left.
    public func erase() throws(SystemError) {
        guard Files.isDirectory(path) else { return }
        // A directory that can't be read looks empty.
        _ = try File(path, O_RDONLY)
        lock.withLock { _ in
            var usage = usage
            usage.byteCount = evict(toFit: 0)
            try? save(usage)
        }
        for name in blockNames { try Files.remove("\(path)/\(name)") }
    }

    /// Whether a data directory, which may be another user's, has ever had blocks or has a key.
    public static func mayExist(in folder: String) -> Bool {
        // The C strings are valid for the duration of the calls.
        ["/kv-cache", "/cache-key"].contains {
            unsafe access(folder + $0, F_OK) == 0 || errno != ENOENT
        }
    }

    private var blockNames: [String] { Files.list(path).filter { $0.utf8.count >= 64 } }

    private func excess(_ usage: Usage, adding size: Int) -> Int {
        let free = Int(clamping: Files.diskRoom(at: Files.parent(of: path))?.free ?? 0)
        return size + max(usage.byteCount - allowance.byteCount, allowance.spareByteCount - free)
    }

    private func tidied(adding size: Int) -> Usage {
        var usage = usage
        let (day, excess) = (calendar() / 86_400, excess(usage, adding: size))
        guard usage.day != day || excess > 0 && usage.byteCount > 0 else { return usage }
        if usage.day != day { (usage.day, usage.writtenByteCount) = (day, 0) }
        // A tenth more goes, so that the directory is seldom listed.
        usage.byteCount = evict(
            toFit: excess > 0 ? (usage.byteCount - excess) / 10 * 9 : allowance.byteCount)
        try? save(usage)
        return usage
    }

    /// Keeps the most recently used files up to a size, and returns what is left.
    private func evict(toFit limit: Int) -> Int {
        let files = blockNames.compactMap { name in
            Files.stamp("\(path)/\(name)").map { (name: name, stamp: $0) }
        }.sorted {
            ($0.stamp.seconds, $0.stamp.nanoseconds) > ($1.stamp.seconds, $1.stamp.nanoseconds)
        }
        var (sum, left) = (0, 0)
        for (name, stamp) in files {
            let size = max(stamp.byteCount, Self.leastFileByteCount)
            sum += size
            let isKept = sum <= limit && calendar() - Self.keepSeconds < stamp.seconds
            if isKept || (try? Files.remove("\(path)/\(name)")) == nil { left += size }
        }
        return left
    }

    /// Overwrites the file in place, since replacing it would make some file systems flush it.
    private func save(_ usage: Usage) throws(SystemError) {
        let text = "\(usage.day) \(usage.writtenByteCount) \(usage.byteCount)"
        let line = Array(text.utf8) + repeatElement(0x20, count: 64 - text.utf8.count)
        try File(path + "/usage", O_WRONLY | O_CREAT, mode: 0o600).write(line, at: 0)
    }

    private func prepare() throws(SystemError) {
        guard !Files.isDirectory(path) else { return }
        try Files.makeDirectory(path, mode: 0o700)
        // Backup programs skip a directory with this tag.
        let tag = "Signature: 8a477f597d28d172789f06886806bc55\n"
        try Files.write(Array(tag.utf8), to: path + "/CACHEDIR.TAG", isDurable: false)
    }
}

extension DataDirectory {
    /// The secret from which this user's cache tags are made; nil if it can't be saved. Without it,
    /// no computer can find or decrypt the user's blocks.
    public func cacheKey() -> Digest? {
        let path = cacheKeyPath
        if let size = Files.byteCount(path), size != 32 || isDenied(R_OK, to: path) {
            try? Files.remove(path)
        }
        if Files.byteCount(path) == nil {
            _ = try? Files.create(SystemEntropy.bytes(32), at: path, mode: 0o600)
        }
        guard let bytes = try? Files.read(path, limit: 32), bytes.count == 32 else { return nil }
        return Digest(Bytes32(bytes))
    }

    fileprivate var cacheKeyPath: String { file("cache-key") }
}

/// Whether a file exists, but its owner or its permissions keep this process from using it.
private func isDenied(_ access: Int32, to path: String) -> Bool {
    // The C string is valid for the duration of the call.
    unsafe faccessat(AT_FDCWD, path, access, AT_EACCESS) != 0 && errno == EACCES
}
