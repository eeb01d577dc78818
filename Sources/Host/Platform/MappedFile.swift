import CLinux
import Glibc
import Primitives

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
    package init?(_ file: borrowing File, isGuarded: Bool = false) throws(SystemError) {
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

    /// The file's contents, which are valid as long as this object lives.
    package var bytes: UnsafeRawBufferPointer {
        // The mapping has this size.
        unsafe UnsafeRawBufferPointer(
            start: UnsafeRawPointer(bitPattern: address), count: byteCount)
    }

    /// Starts reading the whole file. Reading a page that has not arrived yet blocks.
    package func prefetch() {
        // The mapping has this size.
        _ = unsafe madvise(UnsafeMutableRawPointer(bitPattern: address), byteCount, MADV_WILLNEED)
    }
}
