import Glibc
import Platform

/// A file that a command reads or writes for the user. New files are private by default, and
/// `replace` writes atomically.
final class TerminalFile {
    private let descriptor: CInt
    let path: String

    /// Opens a file, creating it if `flags` includes `O_CREAT`.
    init(_ path: String, _ flags: CInt, mode: mode_t = 0o600) throws(SystemError) {
        // The C string outlives the call.
        descriptor = unsafe open(path, flags | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw SystemError(code: errno, call: "open \(path)") }
        self.path = path
    }

    deinit { close(descriptor) }

    /// Tries to lock the file exclusively. Returns false if another process holds the lock, and
    /// true if the file system has no locks.
    func lock() -> Bool { flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK }

    var isRegular: Bool { status.st_mode & S_IFMT == S_IFREG }
    var byteCount: Int { Int(status.st_size) }

    private var status: stat {
        var status = stat()
        // The pointer refers to a local variable.
        _ = unsafe fstat(descriptor, &status)
        return status
    }

    /// Reads up to `count` bytes of the file at `offset`. Returns no bytes at the end of the file.
    func read(at offset: Int, count: Int) throws(SystemError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        while true {
            // The count is the array's size.
            let got = unsafe pread(descriptor, &bytes, bytes.count, off_t(offset))
            if got >= 0 { return Array(bytes[..<got]) }
            guard errno == EINTR else { throw SystemError(code: errno, call: "read \(path)") }
        }
    }

    /// Writes all of `text` to the file at its current position, or at its end with `O_APPEND`.
    func write(_ text: String) throws(SystemError) {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            // The pointer and the count belong to the slice.
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe Glibc.write(descriptor, buffer.baseAddress, buffer.count)
            }
            guard count > 0 || errno == EINTR else {
                throw SystemError(code: count == 0 ? ENOSPC : errno, call: "write \(path)")
            }
            rest = rest.dropFirst(max(0, count))
        }
    }

    func cut(to byteCount: Int) throws(SystemError) {
        guard ftruncate(descriptor, off_t(byteCount)) == 0 else {
            throw SystemError(code: errno, call: "truncate \(path)")
        }
    }

    /// Flushes the file's written data to disk (fsync), ignoring errors.
    func synchronize() { fsync(descriptor) }

    /// Replaces a file atomically: readers see either the old contents or the new.
    static func replace(
        _ path: String, with text: String, mode: mode_t = 0o600
    ) throws(SystemError) {
        let temporary = "\(path).\(getpid()).new"
        do throws(SystemError) {
            let file = try TerminalFile(temporary, O_WRONLY | O_CREAT | O_TRUNC, mode: mode)
            try file.write(text)
            file.synchronize()
            // Both C strings outlive the call.
            guard unsafe rename(temporary, path) == 0 else {
                throw SystemError(code: errno, call: "rename \(path)")
            }
        } catch {
            _ = unsafe unlink(temporary)
            throw error
        }
    }
}
