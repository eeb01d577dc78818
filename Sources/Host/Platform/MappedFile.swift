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
    /// A descriptor for reads that bypass the page cache. Negative unless they are wanted and
    /// possible.
    private let direct: CInt

    /// The alignment that such reads need, in the file and in memory.
    package static let pageByteCount = 4_096

    package var isLost: Bool { bored_mapping_is_lost(guardPlace) != 0 }

    /// Maps a file; nil if it is empty. The mapping outlives the file descriptor.
    ///
    /// - Parameter isCopied: whether parts of it will be read with `copy`.
    package init?(
        _ file: borrowing File, isGuarded: Bool = false, isCopied: Bool = false
    ) throws(SystemError) {
        let byteCount = try file.byteCount
        guard byteCount > 0 else { return nil }
        let mapping = unsafe mmap(nil, byteCount, PROT_READ, MAP_SHARED, file.number, 0)
        guard let mapping = unsafe mapping, unsafe mapping != MAP_FAILED else {
            throw .last("mmap \(file.path)")
        }
        self.byteCount = byteCount
        address = UInt(bitPattern: mapping)
        direct = isCopied ? bored_reopen_direct(file.number) : -1
        bored_mapping_explain_faults()
        guardPlace = isGuarded ? bored_mapping_guard(address, byteCount) : -1
    }

    deinit {
        if direct >= 0 { close(direct) }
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

    /// Starts reading the file, or a range of it. Reading a page that has not arrived yet blocks.
    package func prefetch(_ range: Range<Int>? = nil) {
        let range = range?.clamped(to: 0..<byteCount) ?? 0..<byteCount
        let start = range.lowerBound - range.lowerBound % Int(getpagesize())
        // Inside the mapping.
        _ = unsafe madvise(
            UnsafeMutableRawPointer(bitPattern: address + UInt(start)), range.upperBound - start,
            MADV_WILLNEED)
    }

    /// Reads the whole file into memory now. Before Linux 5.14, its first use does that instead.
    package func populate() {
        // Where the file system allows, the kernel then reads it into huge pages, or moves it there
        // later. Generating is a few percent faster with those.
        _ = unsafe madvise(UnsafeMutableRawPointer(bitPattern: address), byteCount, MADV_HUGEPAGE)
        let populateRead: CInt = 22
        let slice = 16 << 20
        // In slices, because the process can't map memory meanwhile. They are inside the mapping.
        for start in stride(from: 0, to: byteCount, by: slice) {
            _ = unsafe madvise(
                UnsafeMutableRawPointer(bitPattern: address + UInt(start)),
                min(slice, byteCount - start), populateRead)
        }
    }

    /// Stops counting the pages that have been read so far as this process's memory.
    package func forgetPages() {
        // The mapping has this size, and its pages are read from the file again when touched.
        _ = unsafe madvise(UnsafeMutableRawPointer(bitPattern: address), byteCount, MADV_DONTNEED)
    }

    /// Does the same for the pages that overlap a range of addresses.
    package func forgetPages(at addresses: Range<Int>) {
        let range = addresses.clamped(to: Int(address)..<Int(address) + byteCount)
        let start = range.lowerBound - range.lowerBound % Int(getpagesize())
        // Inside the mapping.
        _ = unsafe madvise(
            UnsafeMutableRawPointer(bitPattern: start), range.upperBound - start, MADV_DONTNEED)
    }

    /// Copies whole pages of the file, of which the last may be cut short by its end. Where
    /// possible they come straight from the disk, and so take no memory in the page cache.
    package func copy(_ pages: Range<Int>, to target: UnsafeMutableRawPointer) {
        let count = pages.clamped(to: 0..<byteCount).count
        // The caller provides room for all pages.
        if direct >= 0,
            unsafe pread(direct, target, pages.count, off_t(pages.lowerBound)) == count
        {
            return
        }
        // If the disk has failed, this is where the mapping notices.
        unsafe UnsafeMutableRawBufferPointer(start: target, count: count).copyMemory(
            from: UnsafeRawBufferPointer(rebasing: bytes[pages.lowerBound...].prefix(count)))
    }
}
