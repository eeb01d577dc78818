internal import CCurl
import Glibc
import Platform
import Primitives

/// The sparse files of a streaming download, with the record of which bytes they hold and how far
/// they are hashed. The files share one address space.
///
/// Bytes are on disk before the saved record lists them, and leave the saved record before they are
/// freed. A download can therefore resume after a crash or a power failure.
final class StreamFiles {
    /// One weight file of a streaming download, and its place in the files' shared address space.
    final class Entry {
        let order: FileOrder
        let range: Range<Int>
        let file: File
        /// Whether downloaded bytes have been written to the file since it was last flushed.
        fileprivate var isDirty = false

        fileprivate init(_ order: FileOrder, range: Range<Int>) throws(DownloadError) {
            self.order = order
            self.range = range
            try Files.makeParent(of: order.path)
            file = try File.open(order.path, O_RDWR | O_CREAT | O_NOFOLLOW)
            do { try file.resize(order.byteCount) } catch {
                throw .cannot("resize \(order.path) to \(order.byteCount) bytes", error.code)
            }
        }
    }

    /// The unit in which file systems allocate and free disk space.
    static let pageByteCount = 4_096

    let folder: String
    let entries: [Entry]
    /// Whether a streaming download continues from the progress that an earlier run saved.
    let isResumed: Bool
    var record: StreamRecord
    /// The files that go into no piece, so that only their headers are downloaded.
    var unused = RangeSet<Int>()
    private var saved: StreamRecord?
    private let lock: FileLock

    /// Opens a streaming download's files in `folder`, which is emptied unless it has saved
    /// progress for `identity`. A nil identity never resumes.
    init(_ orders: [FileOrder], in folder: String, identity: String?) throws(DownloadError) {
        let lockPath = folder + "/.lock"
        try Files.makeParent(of: lockPath)
        let lock = try FileLock.take(lockPath, forDownloading: folder)
        var ranges: [Range<Int>] = []
        for order in orders {
            let start = ((ranges.last?.upperBound ?? 0) / Self.pageByteCount + 1)
            ranges.append(start * Self.pageByteCount..<start * Self.pageByteCount + order.byteCount)
        }
        var found: StreamRecord?
        if let identity, let text = Files.smallText(folder + "/.state"),
            orders.allSatisfy({ Files.byteCount($0.path) == $0.byteCount })
        {
            found = StreamRecord(text: text, identity: identity, files: ranges)
        }
        if found == nil {
            for name in Files.list(folder) where name != ".lock" {
                Files.removeAll("\(folder)/\(name)")
            }
        }
        entries = try zip(orders, ranges).map { order, range throws(DownloadError) in
            try Entry(order, range: range)
        }
        self.folder = folder
        self.lock = lock
        isResumed = found != nil
        record = found ?? StreamRecord(identity: identity ?? "", fileCount: orders.count)
    }

    /// Whether the file system of a directory can free parts of a file.
    static func canPunchHoles(in folder: String) -> Bool {
        let path = folder + "/.probe-\(getpid())"
        defer { try? Files.remove(path) }
        guard let file = try? File(path, O_RDWR | O_CREAT) else { return false }
        do { try file.resize(pageByteCount) } catch { return false }
        return bored_file_punch_hole(file.number, 0, Int64(pageByteCount)) == 0
    }

    /// The streamed file that holds an offset in the files' shared address space.
    private func entry(at offset: Int) -> Entry {
        guard let entry = entries.first(where: { $0.range.contains(offset) }) else {
            preconditionFailure("the offset is in no file")
        }
        return entry
    }

    /// The file into which the bytes at an offset are downloaded.
    func destination(at offset: Int) -> RangeFetcher.Destination {
        let entry = entry(at: offset)
        return RangeFetcher.Destination(
            order: entry.order, descriptor: entry.file.number, start: entry.range.lowerBound)
    }

    /// The start of each streamed file that its hash has passed.
    var hashed: RangeSet<Int> {
        RangeSet(
            zip(entries, record.hashes).map { entry, hash in
                entry.range.lowerBound..<entry.range.lowerBound + hash.byteCount
            })
    }

    /// Records that a range of a streamed file has been downloaded.
    func add(_ range: Range<Int>) {
        guard !range.isEmpty else { return }
        record.present.insert(contentsOf: range)
        entry(at: range.lowerBound).isDirty = true
    }

    /// Starts writing a downloaded range to disk, so that saving the progress does not wait for it.
    func startFlushing(_ range: Range<Int>) {
        let entry = entry(at: range.lowerBound)
        let offset = range.lowerBound - entry.range.lowerBound
        _ = bored_file_start_writeback(entry.file.number, Int64(offset), Int64(range.count))
    }

    // MARK: hashing

    /// Hashes the next few megabytes that have arrived in order. Returns whether more are waiting.
    /// Throws if a file turns out not to match its checksum.
    func hashMore() throws(DownloadError) -> Bool {
        var budget = 8 << 20
        for (index, entry) in entries.enumerated() {
            let start = record.hashes[index].byteCount
            guard start < entry.range.count else { continue }
            let rest = entry.range.dropFirst(start)
            var count = min(record.present.firstGap(in: rest) - rest.lowerBound, budget)
            let isLast = count == rest.count
            if !isLast { count -= count % ResumableHash.blockByteCount }
            guard count > 0 else { continue }
            guard let digest = entry.order.digest else {
                record.hashes[index].byteCount += count
                if count == budget { return true }
                continue
            }
            let bytes: [UInt8]
            do { bytes = try entry.file.read(at: start, count: count) } catch {
                throw .cannot("read \(entry.order.path)", error.code)
            }
            guard bytes.count == count else { throw .cannot("read \(entry.order.path)", ENODATA) }
            try record.hashes[index].add(bytes, isLast: isLast)
            if isLast, record.hashes[index].digits != digest.digits {
                throw DownloadError.mismatched(entry.order.url).with(.discard)
            }
            budget -= count
            if budget < ResumableHash.blockByteCount { return true }
        }
        return false
    }

    /// Whether every used file has been hashed to its end, and matches its checksum if it has one.
    var isVerified: Bool {
        zip(entries, record.hashes).allSatisfy { entry, hash in
            unused.contains(entry.range.lowerBound)
                || hash.byteCount == entry.range.count
                    && entry.order.digest.map { $0.digits == hash.digits } ?? true
        }
    }

    // MARK: saving and freeing

    /// The downloaded bytes on disk that are hashed and not among those still `needed`.
    func spareByteCount(keeping needed: RangeSet<Int>) -> Int {
        record.present.intersection(hashed).subtracting(needed).byteCount
    }

    /// Saves a streaming download's progress, and frees the hashed bytes that are not `needed`.
    ///
    /// - Parameter unhashed: Further bytes to free, which no checksum has to cover.
    func save(keeping needed: RangeSet<Int>, freeing unhashed: RangeSet<Int> = RangeSet())
        throws(DownloadError)
    {
        let spare = hashed.union(unhashed).subtracting(needed)
        // The first call also frees what a killed run had already taken out of its record.
        let holes = spare.ranges.filter {
            saved == nil || !record.present.intersection(RangeSet($0)).isEmpty
        }
        record.present.subtract(spare)
        if record != saved {
            for entry in entries where entry.isDirty {
                do { try entry.file.synchronize() } catch {
                    throw .cannot("write \(entry.order.path) to disk", error.code)
                }
                entry.isDirty = false
            }
            do { try Files.write(Array(record.text.utf8), to: folder + "/.state") } catch {
                throw .cannot("save the progress in \(folder)", error.code)
            }
            saved = record
        }
        for hole in holes {
            let entry = entry(at: hole.lowerBound)
            let offset = hole.lowerBound - entry.range.lowerBound
            let code = bored_file_punch_hole(
                entry.file.number, Int64(offset), Int64(hole.count))
            guard code == 0 else { throw .cannot("shrink \(entry.order.path)", -code) }
        }
    }
}
