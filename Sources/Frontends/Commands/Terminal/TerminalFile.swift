import Glibc
import Runtime

/// A file that a command writes for a person: private unless it says otherwise, and whole at any
/// time.
final class TerminalFile {
    private let descriptor: CInt
    let path: String

    /// Opens a file, and makes it where `flags` has `O_CREAT`.
    init(_ path: String, _ flags: CInt, mode: mode_t = 0o600) throws(SystemError) {
        // A C string for the length of the call.
        descriptor = unsafe open(path, flags | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw SystemError(code: errno, call: "open \(path)") }
        self.path = path
    }

    deinit { close(descriptor) }

    /// False where another process has it locked. Without locks in the file system nothing tells.
    func lock() -> Bool { flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK }

    var isRegular: Bool { status.st_mode & S_IFMT == S_IFREG }
    var byteCount: Int { Int(status.st_size) }

    private var status: stat {
        var status = stat()
        // The structure is this function's own.
        _ = unsafe fstat(descriptor, &status)
        return status
    }

    /// Up to `count` bytes from `offset`; none at the end of the file.
    func read(at offset: Int, count: Int) throws(SystemError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        while true {
            // The array's own size is passed.
            let got = unsafe pread(descriptor, &bytes, bytes.count, off_t(offset))
            if got >= 0 { return Array(bytes[..<got]) }
            guard errno == EINTR else { throw SystemError(code: errno, call: "read \(path)") }
        }
    }

    /// Writes everything where the file's position is, which `O_APPEND` puts at its end.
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

    /// Waits until the disk has everything.
    func synchronize() { fsync(descriptor) }

    /// Puts a text in a file's place: whoever reads it gets the old one or the new one.
    static func replace(
        _ path: String, with text: String, mode: mode_t = 0o600
    ) throws(SystemError) {
        let temporary = "\(path).\(getpid()).new"
        do throws(SystemError) {
            let file = try TerminalFile(temporary, O_WRONLY | O_CREAT | O_TRUNC, mode: mode)
            try file.write(text)
            file.synchronize()
            // Two C strings for the length of the call.
            guard unsafe rename(temporary, path) == 0 else {
                throw SystemError(code: errno, call: "rename \(path)")
            }
        } catch {
            _ = unsafe unlink(temporary)
            throw error
        }
    }
}
