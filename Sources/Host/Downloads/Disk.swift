import Glibc

/// The file calls of downloads; each that fails ends in a sentence for the person.
enum Disk {
    /// Makes a folder with those above it.
    static func makeFolder(_ path: String) throws(DownloadError) {
        // C strings for the length of the call, here and below.
        guard unsafe mkdir(path, 0o755) != 0, errno != EEXIST else { return }
        guard errno == ENOENT, let slash = path.lastIndex(of: "/"), slash > path.startIndex else {
            throw error("\(path) can't be made", errno)
        }
        try makeFolder(String(path[..<slash]))
        guard unsafe mkdir(path, 0o755) == 0 || errno == EEXIST else {
            throw error("\(path) can't be made", errno)
        }
    }

    /// The size of a regular file, or nil where there is none.
    static func byteCount(_ path: String) -> Int? {
        var status = stat()
        // The structure lives for the length of the call.
        guard unsafe stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            return nil
        }
        return Int(status.st_size)
    }

    /// The bytes that a file takes on the disk, which are fewer where it has gaps.
    static func usedByteCount(_ path: String) -> Int {
        var status = stat()
        // The structure lives for the length of the call.
        return unsafe stat(path, &status) == 0 ? Int(status.st_blocks) * 512 : 0
    }

    static func folder(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
    }

    /// The names in a folder, sorted; none where it can't be read.
    static func names(in path: String) -> [String] {
        guard let folder = unsafe opendir(path) else { return [] }
        // Open until the end of this function, and each entry is copied at once.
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

    /// A small text, or nil where it can't be read.
    static func text(_ path: String) -> String? {
        guard let file = try? OpenFile(path, O_RDONLY) else { return nil }
        return String(validating: file.read(at: 0, count: 1 << 20), as: UTF8.self)
    }

    /// Replaces a small text at once: there is the old one or the new one. False where it can't.
    static func write(_ text: String, to path: String) -> Bool {
        let draft = path + ".new"
        guard let file = try? OpenFile(draft, O_WRONLY | O_CREAT | O_TRUNC) else { return false }
        let bytes = Array(text.utf8)
        // The buffer's own size is passed.
        guard unsafe Glibc.write(file.descriptor, bytes, bytes.count) == bytes.count else {
            return false
        }
        return unsafe Glibc.rename(draft, path) == 0
    }

    /// Where a symbolic link leads, or nil where the path is none.
    static func link(at path: String) -> String? {
        var text = [CChar](repeating: 0, count: Int(PATH_MAX))
        // The buffer's own size is passed.
        let count = unsafe readlink(path, &text, text.count)
        guard count > 0 else { return nil }
        return String(decoding: text.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Makes a symbolic link in place of whatever has its name; false where the disk knows none.
    static func makeLink(at path: String, to target: String) -> Bool {
        _ = unsafe unlink(path)
        return unsafe symlink(target, path) == 0
    }

    static func rename(_ path: String, to target: String) throws(DownloadError) {
        guard unsafe Glibc.rename(path, target) == 0 else {
            throw error("\(path) can't get its name", errno)
        }
    }

    static func remove(_ path: String) { _ = unsafe unlink(path) }

    /// Removes folders from this one up to `top`, as far as they are empty.
    static func removeEmptyFolders(_ path: String, upTo top: String) {
        var path = path
        while path.hasPrefix(top), path.count >= top.count, unsafe rmdir(path) == 0,
            let slash = path.lastIndex(of: "/")
        {
            path = String(path[..<slash])
        }
    }

    /// What this user may still write where the path is; nil where that is unknown.
    static func freeByteCount(at path: String) -> Int? {
        var status = statvfs()
        // The structure lives for the length of the call.
        guard unsafe statvfs(path, &status) == 0 else { return nil }
        let (count, isHuge) = Int(clamping: status.f_bavail).multipliedReportingOverflow(
            by: Int(clamping: status.f_frsize))
        return isHuge ? Int.max : count
    }

    /// The C library's words for an error, and what to do about a full disk.
    static func error(_ what: String, _ code: Int32) -> DownloadError {
        if code == ENOSPC || code == EDQUOT {
            return DownloadError(
                "The disk is full: make room and give the same command again, which goes on from "
                    + "here.")
        }
        // The text is the C library's own, copied at once.
        let reason = unsafe strerror(code).map { unsafe String(cString: $0) } ?? "errno \(code)"
        return DownloadError("\(what): \(reason).")
    }
}

/// An open file, closed with this value.
struct OpenFile: ~Copyable {
    let descriptor: Int32

    init(_ path: String, _ flags: Int32) throws(DownloadError) {
        descriptor = unsafe open(path, flags | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { throw Disk.error("\(path) can't be opened", errno) }
    }

    deinit { close(descriptor) }

    /// Up to `count` bytes; fewer where the file ends or can't be read.
    func read(at offset: Int, count: Int) -> [UInt8] {
        unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count {
                // Within the buffer: `filled` is below its size.
                let got = unsafe pread(
                    descriptor, buffer.baseAddress?.advanced(by: filled), count - filled,
                    offset + filled)
                if got < 0, errno == EINTR { continue }
                guard got > 0 else { break }
                filled += got
            }
        }
    }

    /// Whether this process is the only one that has locked the file, until it is closed.
    func lock() -> Bool { flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK }

    func resize(_ byteCount: Int) -> Bool { ftruncate(descriptor, byteCount) == 0 }

    /// Waits until the disk has everything.
    func synchronize() -> Bool { fsync(descriptor) == 0 || errno == EINVAL }
}
