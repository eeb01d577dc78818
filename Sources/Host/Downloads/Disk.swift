import Glibc

/// File system operations for downloads. Failures are reported as messages for the user.
enum Disk {
    /// Creates a directory and any missing parents.
    static func makeFolder(_ path: String) throws(DownloadError) {
        // The C strings, here and below, are needed only during the call.
        guard unsafe mkdir(path, 0o755) != 0, errno != EEXIST else { return }
        guard errno == ENOENT, let slash = path.lastIndex(of: "/"), slash > path.startIndex else {
            throw error("Can't create \(path)", errno)
        }
        try makeFolder(String(path[..<slash]))
        guard unsafe mkdir(path, 0o755) == 0 || errno == EEXIST else {
            throw error("Can't create \(path)", errno)
        }
    }

    /// The size of a regular file, or nil if there is none at the path.
    static func byteCount(_ path: String) -> Int? {
        var status = stat()
        // `status` outlives the call.
        guard unsafe stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            return nil
        }
        return Int(status.st_size)
    }

    /// The disk space that a file uses, which is less than its size if the file is sparse.
    static func usedByteCount(_ path: String) -> Int {
        var status = stat()
        // `status` outlives the call.
        return unsafe stat(path, &status) == 0 ? Int(status.st_blocks) * 512 : 0
    }

    static func folder(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
    }

    static func name(of path: String) -> String { String(path.split(separator: "/").last ?? "") }

    /// The sorted names in a directory, or an empty list if it can't be read.
    static func names(in path: String) -> [String] {
        guard let folder = unsafe opendir(path) else { return [] }
        // The directory stays open until this function returns, and each entry is copied
        // immediately.
        defer { unsafe closedir(folder) }
        var names: [String] = []
        while let entry = unsafe readdir(folder), names.count < 100_000 {
            let name = unsafe withUnsafePointer(to: &entry.pointee.d_name) { tuple in
                unsafe tuple.withMemoryRebound(to: CChar.self, capacity: 256) { text in
                    unsafe String(cString: text)
                }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    /// Reads a small text file. Returns nil on failure.
    static func text(_ path: String) -> String? {
        guard let file = try? OpenFile(path, O_RDONLY) else { return nil }
        return String(validating: file.read(at: 0, count: 1 << 20), as: UTF8.self)
    }

    /// Atomically replaces a small text file, and waits until it is on disk if `isDurable`. Returns
    /// false on failure.
    static func write(_ text: String, to path: String, isDurable: Bool = false) -> Bool {
        let draft = path + ".new"
        guard let file = try? OpenFile(draft, O_WRONLY | O_CREAT | O_TRUNC) else { return false }
        let bytes = Array(text.utf8)
        // The buffer is passed with its length.
        guard unsafe Glibc.write(file.descriptor, bytes, bytes.count) == bytes.count else {
            return false
        }
        guard !isDurable || file.synchronize(), unsafe Glibc.rename(draft, path) == 0 else {
            return false
        }
        return !isDurable || (try? OpenFile(folder(of: path), O_RDONLY).synchronize()) == true
    }

    /// The target of a symbolic link, or nil if the path is not a link.
    static func link(at path: String) -> String? {
        var text = [CChar](repeating: 0, count: Int(PATH_MAX))
        // The buffer is passed with its length.
        let count = unsafe readlink(path, &text, text.count)
        guard count > 0 else { return nil }
        return String(decoding: text.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Replaces whatever is at `path` with a symbolic link. Returns false if the file system
    /// doesn't support links.
    static func makeLink(at path: String, to target: String) -> Bool {
        _ = unsafe unlink(path)
        return unsafe symlink(target, path) == 0
    }

    static func rename(_ path: String, to target: String) throws(DownloadError) {
        guard unsafe Glibc.rename(path, target) == 0 else {
            throw error("Can't rename \(path)", errno)
        }
    }

    static func remove(_ path: String) { _ = unsafe unlink(path) }

    /// Removes a file, or a directory with its contents. Symbolic links are not followed.
    static func removeTree(_ path: String) {
        guard unsafe unlink(path) != 0, errno == EISDIR else { return }
        for name in names(in: path) { removeTree("\(path)/\(name)") }
        _ = unsafe rmdir(path)
    }

    /// Removes `path` and its parents up to `top`, stopping at the first directory that is not
    /// empty.
    static func removeEmptyFolders(_ path: String, upTo top: String) {
        var path = path
        while path.hasPrefix(top), path.count >= top.count, unsafe rmdir(path) == 0,
            let slash = path.lastIndex(of: "/")
        {
            path = String(path[..<slash])
        }
    }

    /// The free space available to this user at `path`, or nil if it is unknown.
    static func freeByteCount(at path: String) -> Int? {
        var status = statvfs()
        // `status` outlives the call.
        guard unsafe statvfs(path, &status) == 0 else { return nil }
        let (count, isHuge) = Int(clamping: status.f_bavail).multipliedReportingOverflow(
            by: Int(clamping: status.f_frsize))
        return isHuge ? Int.max : count
    }

    /// Builds a download's error message from a failed file operation's errno, with advice if the
    /// disk is full.
    static func error(_ what: String, _ code: Int32) -> DownloadError {
        if code == ENOSPC || code == EDQUOT {
            return DownloadError(
                "The disk is full. Free up space and run the same command again to resume.")
        }
        // The C library owns the string, which is copied immediately.
        let reason = unsafe strerror(code).map { unsafe String(cString: $0) } ?? "errno \(code)"
        return DownloadError("\(what): \(reason).")
    }
}

/// A file descriptor that is closed when this value is destroyed.
struct OpenFile: ~Copyable {
    let descriptor: Int32

    init(_ path: String, _ flags: Int32) throws(DownloadError) {
        descriptor = unsafe open(path, flags | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { throw Disk.error("Can't open \(path)", errno) }
    }

    deinit { close(descriptor) }

    /// Reads up to `count` bytes of a file at `offset`; fewer at the end of the file or after an
    /// error.
    func read(at offset: Int, count: Int) -> [UInt8] {
        unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count {
                // The write stays in bounds because `filled` is less than the buffer's size.
                let got = unsafe pread(
                    descriptor, buffer.baseAddress?.advanced(by: filled), count - filled,
                    offset + filled)
                if got < 0, errno == EINTR { continue }
                guard got > 0 else { break }
                filled += got
            }
        }
    }

    /// Takes an exclusive lock until the file is closed. Returns false if another process holds it.
    func lock() -> Bool { flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK }

    func resize(_ byteCount: Int) -> Bool { ftruncate(descriptor, byteCount) == 0 }

    /// Flushes the file's written data to disk (fsync). Returns false on failure.
    func synchronize() -> Bool { fsync(descriptor) == 0 || errno == EINVAL }
}
