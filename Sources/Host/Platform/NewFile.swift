import CLinux
package import Glibc
import Primitives

/// A file that is written under a temporary name and renamed when complete, or removed if it is
/// never completed.
///
/// A durable file is written in whole blocks that bypass the page cache (open(2), O_DIRECT) if the
/// file system allows it: copying them into the cache takes about as long as hashing them.
package struct NewFile: ~Copyable {
    private let file: File
    private let isDurable: Bool
    private var isDirect = false
    package private(set) var byteCount = 0
    private var isNamed = false

    /// Creates a file under a temporary name, to be renamed when complete. A leftover from a crash
    /// is removed first, because it may have a different mode.
    package init(at path: String, mode: mode_t = 0o644, isDurable: Bool) throws(SystemError) {
        try Files.remove(path)
        file = try File(path, O_WRONLY | O_CREAT | O_EXCL, mode: mode)
        self.isDurable = isDurable
    }

    deinit {
        if !isNamed { try? Files.remove(file.path) }
    }

    package mutating func append(_ bytes: [UInt8]) throws(SystemError) {
        try file.write(bytes, at: byteCount)
        byteCount += bytes.count
    }

    /// Appends the first `count` bytes of an aligned buffer to the file, with direct I/O where
    /// possible. Only the file's last buffer may be partly filled.
    package mutating func append(_ block: Block, count: Int) throws(SystemError) {
        if byteCount == 0, isDurable { isDirect = bored_file_bypass_cache(file.number, 1) == 0 }
        // Direct writes must cover whole sectors.
        if count % Block.alignment != 0 { useCache() }
        var written = 0
        while written < count {
            let put = block.write(
                from: written, upTo: count, to: file.number, at: byteCount + written)
            if put < 0, errno != EINTR, isDirect {
                // The file system may need a different alignment. A real disk error will recur with
                // buffered I/O.
                useCache()
                continue
            }
            guard put >= 0 || errno == EINTR else { throw .last("write \(file.path)") }
            written += max(0, put)
        }
        byteCount += count
    }

    private mutating func useCache() {
        guard isDirect else { return }
        isDirect = false
        bored_file_bypass_cache(file.number, 0)
    }

    /// Renames a completely written file from its temporary name to its final one, replacing any
    /// existing file.
    package consuming func name(_ path: String) throws(SystemError) {
        if isDurable { try file.synchronize() }
        try Files.rename(file.path, to: path, isDurable: isDurable)
        isNamed = true
    }
}

/// A buffer for one block of a file, aligned for direct I/O. Only one thread uses it at a time.
@safe
package final class Block: Sendable {
    package static let byteCount = Limits.importBlockByteCount
    /// The alignment of buffers for direct I/O: a multiple of every usual page and sector size.
    static let alignment = 4_096

    // Only the thread that holds the block uses it.
    nonisolated(unsafe) private let memory: UnsafeMutableRawPointer

    package init() {
        unsafe memory = .allocate(byteCount: Self.byteCount, alignment: Self.alignment)
    }

    deinit { unsafe memory.deallocate() }

    /// Copies bytes into the direct I/O buffer at `offset`. Traps if they don't fit.
    package func write(_ bytes: ArraySlice<UInt8>, at offset: Int) {
        precondition(offset >= 0 && bytes.count <= Self.byteCount - offset)
        unsafe bytes.withUnsafeBytes { source in
            guard let base = source.baseAddress else { return }
            // In bounds: checked above.
            unsafe (memory + offset).copyMemory(from: base, byteCount: source.count)
        }
    }

    /// Calls `body` with the first `count` bytes of the direct I/O buffer, which must have been
    /// filled.
    package func withBytes<Result>(_ count: Int, _ body: (Span<UInt8>) -> Result) -> Result {
        precondition((0...Self.byteCount).contains(count))
        // In bounds: checked above.
        let bytes = unsafe UnsafeRawBufferPointer(start: memory, count: count)
        return unsafe body(Span(_unsafeBytes: bytes))
    }

    /// Writes the bytes `start..<end` of the direct I/O buffer to a file at `offset`, and returns
    /// the result of pwrite(2).
    package func write(from start: Int, upTo end: Int, to descriptor: CInt, at offset: Int) -> Int {
        precondition(start >= 0 && start <= end && end <= Self.byteCount)
        // In bounds: checked above.
        return unsafe pwrite(descriptor, memory + start, end - start, off_t(offset))
    }
}
