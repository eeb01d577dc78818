import Checkpoints
import Glibc

/// A few byte ranges of a remote file, which parsers can read as the whole file with zeros in the
/// gaps.
struct SparseFile {
    let name: String
    let byteCount: Int
    var parts: [(offset: Int, bytes: [UInt8])]

    /// Lays a remote file's known ranges out in an anonymous memory mapping of the file's size. The
    /// gaps take no memory.
    func region() throws(DownloadError) -> NamedRegion {
        if parts.count == 1, parts[0].bytes.count == byteCount {
            return NamedRegion(name: name, region: Region(parts[0].bytes))
        }
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
        let base = unsafe mmap(nil, byteCount, PROT_READ | PROT_WRITE, flags, -1, 0)
        guard let base = unsafe base, unsafe base != MAP_FAILED else {
            throw .cannot("reserve address space for \(name)", errno)
        }
        let owner = Mapping(address: UInt(bitPattern: base), byteCount: byteCount)
        let memory = unsafe UnsafeMutableRawBufferPointer(start: base, count: byteCount)
        for (offset, bytes) in parts {
            precondition(offset >= 0 && bytes.count <= byteCount - offset)
            // In bounds as checked above.
            unsafe UnsafeMutableRawBufferPointer(rebasing: memory[offset...]).copyBytes(from: bytes)
        }
        // The region retains the mapping, which is never written again.
        return NamedRegion(
            name: name, region: unsafe Region(owner: owner, bytes: UnsafeRawBufferPointer(memory)))
    }
}

/// Owns an anonymous memory mapping, and unmaps it when the last reference is gone.
private final class Mapping: Sendable {
    private let address: UInt
    private let byteCount: Int

    init(address: UInt, byteCount: Int) {
        self.address = address
        self.byteCount = byteCount
    }

    deinit { _ = unsafe munmap(UnsafeMutableRawPointer(bitPattern: address), byteCount) }
}
