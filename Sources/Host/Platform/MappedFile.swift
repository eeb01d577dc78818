import CLinux
public import Checkpoints
import Glibc
import Primitives
package import Tensors

/// A read-only memory mapping of a whole file.
///
/// If the file is truncated or its disk fails, the process reports that and exits, unless the
/// mapping is guarded. A guarded mapping turns into zeros instead, so code that computed with it
/// must check `isLost`.
@safe
public final class MappedFile: Sendable {
    private let address: UInt
    private let byteCount: Int
    private let guardPlace: Int32

    package var isLost: Bool { bored_mapping_is_lost(guardPlace) != 0 }

    /// Maps a file; nil if it is empty. The mapping outlives the file descriptor.
    private init?(_ file: borrowing File, isGuarded: Bool = false) throws(SystemError) {
        byteCount = try file.byteCount
        guard byteCount > 0 else { return nil }
        let mapping = unsafe mmap(nil, byteCount, PROT_READ, MAP_SHARED, file.number, 0)
        guard let mapping = unsafe mapping, unsafe mapping != MAP_FAILED else {
            throw .last("mmap \(file.path)")
        }
        address = UInt(bitPattern: mapping)
        bored_mapping_explain_faults()
        guardPlace = isGuarded ? bored_mapping_guard(address, byteCount) : -1
    }

    deinit {
        bored_mapping_release(guardPlace)
        // Mapped in `init` and unmapped only here. Every user of the bytes retains this object.
        _ = unsafe munmap(UnsafeMutableRawPointer(bitPattern: address), byteCount)
    }

    private var bytes: UnsafeRawBufferPointer {
        // The mapping has this size.
        unsafe UnsafeRawBufferPointer(
            start: UnsafeRawPointer(bitPattern: address), count: byteCount)
    }

    /// Memory-maps a whole model file read-only, and returns its bytes.
    public static func open(_ path: String) throws(SystemError) -> Region {
        guard let mapping = try MappedFile(try File(path, O_RDONLY)) else { return Region([]) }
        // The region retains the mapping, and the file is not modified.
        return unsafe Region(owner: mapping, bytes: mapping.bytes)
    }

    /// Maps the weights of a piece, whose file may be replaced or removed but is never modified.
    /// The whole file is prefetched; reading a page that has not arrived yet blocks.
    package static func weights(_ file: borrowing File, isGuarded: Bool) throws(SystemError)
        -> WeightBytes
    {
        guard let mapping = try MappedFile(file, isGuarded: isGuarded),
            let base = unsafe mapping.bytes.baseAddress
        else { return WeightBytes(copying: []) }
        _ = unsafe madvise(
            UnsafeMutableRawPointer(mutating: base), mapping.byteCount, MADV_WILLNEED)
        // The mapping covers whole pages, which the owner retains until the last view is gone.
        return unsafe WeightBytes(owner: mapping, base: base, byteCount: mapping.byteCount)
    }
}
