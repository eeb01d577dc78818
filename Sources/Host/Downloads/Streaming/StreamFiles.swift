internal import CCurl
import Glibc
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
        let file: OpenFile
        /// Whether downloaded bytes have been written to the file since it was last flushed.
        fileprivate var isDirty = false

        fileprivate init(_ order: FileOrder, range: Range<Int>) throws(DownloadError) {
            self.order = order
            self.range = range
            try Disk.makeFolder(Disk.folder(of: order.path))
            file = try OpenFile(order.path, O_RDWR | O_CREAT | O_NOFOLLOW)
            guard file.resize(order.byteCount) else {
                throw Disk.error("Can't resize \(order.path) to \(order.byteCount) bytes", errno)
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
    private var saved: StreamRecord?
    private let lock: OpenFile

    /// Opens a streaming download's files in `folder`, which is emptied unless it has saved
    /// progress for `identity`. A nil identity never resumes.
    init(_ orders: [FileOrder], in folder: String, identity: String?) throws(DownloadError) {
        try Disk.makeFolder(folder)
        let lock = try OpenFile(folder + "/.lock", O_RDWR | O_CREAT)
        guard lock.lock() else {
            throw DownloadError("Another process is downloading \(folder). Wait for it to finish.")
        }
        var ranges: [Range<Int>] = []
        for order in orders {
            let start = ((ranges.last?.upperBound ?? 0) / Self.pageByteCount + 1)
            ranges.append(start * Self.pageByteCount..<start * Self.pageByteCount + order.byteCount)
        }
        var found: StreamRecord?
        if let identity, let text = Disk.text(folder + "/.state"),
            orders.allSatisfy({ Disk.byteCount($0.path) == $0.byteCount })
        {
            found = StreamRecord(text: text, identity: identity, files: ranges)
        }
        if found == nil {
            for name in Disk.names(in: folder) where name != ".lock" {
                Disk.removeTree("\(folder)/\(name)")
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
        defer { Disk.remove(path) }
        guard let file = try? OpenFile(path, O_RDWR | O_CREAT), file.resize(pageByteCount) else {
            return false
        }
        return bored_file_punch_hole(file.descriptor, 0, Int64(pageByteCount)) == 0
    }

    /// The streamed file that holds an offset in the files' shared address space.
    func entry(at offset: Int) -> Entry {
        guard let entry = entries.first(where: { $0.range.contains(offset) }) else {
            preconditionFailure("the offset is in no file")
        }
        return entry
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
        _ = bored_file_start_writeback(entry.file.descriptor, Int64(offset), Int64(range.count))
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
            let bytes = entry.file.read(at: start, count: count)
            guard bytes.count == count else {
                throw Disk.error("Can't read \(entry.order.path)", errno)
            }
            try record.hashes[index].add(bytes, isLast: isLast)
            if isLast, record.hashes[index].digits != digest.digits {
                throw DownloadError.mismatched(entry.order.url).with(.discard)
            }
            budget -= count
            if budget < ResumableHash.blockByteCount { return true }
        }
        return false
    }

    /// Whether every streamed file has been hashed to its end, and matches its checksum if it has
    /// one.
    var isVerified: Bool {
        zip(entries, record.hashes).allSatisfy { entry, hash in
            hash.byteCount == entry.range.count
                && entry.order.digest.map { $0.digits == hash.digits } ?? true
        }
    }

    // MARK: saving and freeing

    /// The downloaded bytes on disk that are hashed and not among those still `needed`.
    func spareByteCount(keeping needed: RangeSet<Int>) -> Int {
        record.present.intersection(hashed).subtracting(needed).byteCount
    }

    /// Saves a streaming download's progress, and frees the hashed bytes that are not `needed`.
    func save(keeping needed: RangeSet<Int>) throws(DownloadError) {
        let spare = hashed.subtracting(needed)
        // The first call also frees what a killed run had already taken out of its record.
        let holes = spare.ranges.filter {
            saved == nil || !record.present.intersection(RangeSet($0)).isEmpty
        }
        record.present.subtract(spare)
        if record != saved {
            for entry in entries where entry.isDirty {
                guard entry.file.synchronize() else {
                    throw Disk.error("Can't write \(entry.order.path) to disk", errno)
                }
                entry.isDirty = false
            }
            guard Disk.write(record.text, to: folder + "/.state", isDurable: true) else {
                throw Disk.error("Can't save the progress in \(folder)", errno)
            }
            saved = record
        }
        for hole in holes {
            let entry = entry(at: hole.lowerBound)
            let offset = hole.lowerBound - entry.range.lowerBound
            let code = bored_file_punch_hole(
                entry.file.descriptor, Int64(offset), Int64(hole.count))
            guard code == 0 else { throw Disk.error("Can't shrink \(entry.order.path)", -code) }
        }
    }
}
