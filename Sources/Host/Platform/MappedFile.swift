import CLinux
public import Checkpoints
import Glibc
import Primitives
package import Tensors

/// A read-only memory mapping of a whole file. Where the file is shortened meanwhile, or its disk
/// fails, this process says so and ends, unless the mapping is guarded: then all of it turns into
/// zeros, and whoever has computed with it must look at `isLost`.
@safe
public final class MappedFile: Sendable {
    private let address: UInt
    private let byteCount: Int
    private let guardPlace: Int32

    package var isLost: Bool { bored_mapping_is_lost(guardPlace) != 0 }

    /// Nil where the file is empty. The mapping outlives the file's descriptor.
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
        // Mapped in `init`, unmapped here only; whoever has the bytes keeps this object alive.
        _ = unsafe munmap(UnsafeMutableRawPointer(bitPattern: address), byteCount)
    }

    private var bytes: UnsafeRawBufferPointer {
        // The mapping has this size.
        unsafe UnsafeRawBufferPointer(
            start: UnsafeRawPointer(bitPattern: address), count: byteCount)
    }

    /// The bytes of a model's file.
    public static func open(_ path: String) throws(SystemError) -> Region {
        guard let mapping = try MappedFile(try File(path, O_RDONLY)) else { return Region([]) }
        // The region keeps the mapping, and the file is not changed.
        return unsafe Region(owner: mapping, bytes: mapping.bytes)
    }

    /// The weights of a piece, whose file is replaced and removed, but never written. The disk is
    /// asked for all of it at once; who reads a page that is not there yet waits for it.
    package static func weights(_ file: borrowing File, isGuarded: Bool) throws(SystemError)
        -> WeightBytes
    {
        guard let mapping = try MappedFile(file, isGuarded: isGuarded),
            let base = unsafe mapping.bytes.baseAddress
        else { return WeightBytes(copying: []) }
        _ = unsafe madvise(
            UnsafeMutableRawPointer(mutating: base), mapping.byteCount, MADV_WILLNEED)
        // Whole pages, which the owner keeps until the last view is gone.
        return unsafe WeightBytes(owner: mapping, base: base, byteCount: mapping.byteCount)
    }
}
