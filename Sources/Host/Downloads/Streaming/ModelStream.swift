public import Checkpoints
import Platform
import Primitives

/// A model download that is converted while it arrives, and never on disk as a whole.
///
/// The caller calls `fetchHeaders`, opens the checkpoint at `path` and calls `schedule`. It then
/// converts each piece that `nextPiece` returns, and calls `release`. The weight files are sparse:
/// only their headers and the tensors of the next few pieces are on disk. Every method runs on the
/// caller's thread, and transfers pause between calls. After an error whose recovery is
/// `discard` or `downloadWholeFiles`, the caller must call `remove`.
public final class ModelStream {
    /// The path from which to open a streamed model: a GGUF file or a safetensors directory.
    public let path: String
    /// The path of the mmproj file that is streamed with a GGUF model, if any.
    public internal(set) var projectorPath: String?
    private let files: StreamFiles
    private let download: ModelDownload
    private let explanation: Explanation
    /// The bytes that opening a streamed checkpoint reads, which are never freed.
    private var pinned = RangeSet<Int>()
    private var plan: StreamSchedule?
    private var fetcher: RangeFetcher?
    /// How many of the scheduled pieces of a streaming download have been released.
    private var turn = 0

    init(path: String, files: StreamFiles, download: ModelDownload, explanation: Explanation) {
        self.path = path
        self.files = files
        self.download = download
        self.explanation = explanation
    }

    /// The directory that holds a streaming download's files and saved progress.
    public var folder: String { files.folder }
    /// Whether a streaming download continues from the progress that an earlier run saved.
    public var isResumed: Bool { files.isResumed }
    /// The root hashes of the pieces converted from a streaming download in any run, by index.
    public var receipts: [Int: String] { files.record.receipts }

    /// How much more disk space a scheduled streaming download takes at most, without its pieces.
    public var growthByteCount: Int {
        max(0, (plan?.peakByteCount ?? 0) - files.record.present.byteCount)
    }

    /// Downloads the bytes that opening a streamed checkpoint reads, so that the file's checksum
    /// covers exactly the bytes that the import uses.
    public func fetchHeaders() throws(DownloadError) {
        guard let (_, outline, headers) = download.inspected else { return }
        pinned = bytes(of: outline.shapingTensors, in: outline)
        for (name, range) in headers { pinned.insert(contentsOf: pages(range, ofFile: name)) }
        try requireUnfreed(pinned)
        try fetch(pinned)
    }

    /// Downloads only some tensors, in place of a schedule, and frees all others. No checksum
    /// covers them, so the caller must verify what it makes of them.
    ///
    /// - Parameter progress: Receives the fraction of their bytes that is on disk.
    public func fetchUnverified(
        _ tensors: [TensorEntry], of checkpoint: Checkpoint, progress: (Double) -> Void
    ) throws(DownloadError) {
        let wanted = bytes(of: tensors, in: checkpoint).union(pinned)
        try files.save(keeping: wanted, freeing: files.record.present)
        try fetch(wanted) {
            progress(Double(files.record.present.byteCount) / Double(max(1, wanted.byteCount)))
        }
    }

    private func fetch(_ bytes: RangeSet<Int>, onTurn: () -> Void = {}) throws(DownloadError) {
        let missing = bytes.subtracting(files.record.present)
        try download.requireRoom(for: missing.byteCount, in: folder)
        let requests = missing.split(every: Limits.downloadPartByteCount)
        let all = RangeSet(files.entries.map(\.range))
        try run(fetcher(for: requests), until: requests.count, keeping: all, onTurn: onTurn)
    }

    /// Plans the rest of a streaming download, and frees what an earlier run no longer needs.
    ///
    /// - Parameters:
    ///   - pieces: the tensors that each piece reads, or nil for a piece that the caller still has
    ///     from an earlier run.
    ///   - checkpoint: the checkpoint that was opened from `path`.
    ///   - usedFiles: the names of the files that go into the model, in this run or an earlier one.
    ///     They are downloaded whole, for their checksums, and the others not at all.
    public func schedule(
        _ pieces: [[TensorEntry]?], of checkpoint: Checkpoint, usedFiles: Set<String>
    ) throws(DownloadError) {
        let used = RangeSet(usedFiles.map { pages(0..<Limits.modelFileByteCount, ofFile: $0) })
        files.unused = RangeSet(files.entries.map(\.range)).subtracting(used)
        download.totalByteCount -=
            files.unused.subtracting(files.record.present).subtracting(files.hashed).byteCount
        let needs = pieces.map { $0.map { bytes(of: $0, in: checkpoint) } }
        for (index, need) in needs.enumerated() where receipts[index] == nil {
            try requireUnfreed(need ?? RangeSet())
        }
        let plan = StreamSchedule(
            files: files.entries.map(\.range).filter { used.contains($0.lowerBound) },
            pieces: needs, pinned: pinned,
            present: files.record.present, hashed: files.hashed)
        self.plan = plan
        fetcher = fetcher(for: plan.requests)
        try files.save(keeping: needed)
    }

    /// Throws unless the download directory's disk has room for the rest of a scheduled streaming
    /// download, without its pieces.
    public func requireRoom() throws(DownloadError) {
        try download.requireRoom(for: growthByteCount, in: folder)
    }

    /// Downloads until all tensors of another piece are on disk, and returns that piece's index.
    /// Returns nil once every piece is released and every file is verified.
    public func nextPiece() throws(DownloadError) -> Int? {
        guard let plan, let fetcher else { preconditionFailure("the download is not scheduled") }
        let step = plan.steps.dropFirst(turn).first
        try run(fetcher, until: step?.requestCount ?? plan.requests.count, keeping: needed)
        guard step != nil || files.isVerified else { throw Self.damaged }
        return step?.piece
    }

    /// Records that the piece which `nextPiece` returned is safely stored, and frees its tensors.
    ///
    /// A piece that is converted again comes from bytes that no checksum covers, so its root hash
    /// must equal that of its first conversion.
    public func release(root: String) throws(DownloadError) {
        guard let piece = plan?.steps[turn].piece else { return }
        guard receipts[piece] ?? root == root else { throw Self.damaged }
        files.record.receipts[piece] = root
        turn += 1
        try files.save(keeping: needed)
    }

    /// Deletes a streaming download's files and saved progress. Copies that belong to other tools,
    /// which were only linked, are left alone.
    public func remove() {
        fetcher = nil
        // Without its saved progress, a half-removed download starts over.
        try? Files.remove(folder + "/.state")
        Files.removeAll(folder)
        Files.removeEmptyDirectories(Files.parent(of: folder), upTo: download.folder)
    }

    // MARK: downloading

    /// The downloaded bytes that the checkpoint's headers and the unreleased pieces consist of.
    private var needed: RangeSet<Int> { plan?.steps.dropFirst(turn).first?.needed ?? pinned }

    private func fetcher(for requests: [Range<Int>]) -> RangeFetcher {
        RangeFetcher(
            DownloadPlan(ranges: requests, windowCount: Limits.streamWindowCount),
            over: download.hub.transfers, explanation: explanation,
            now: download.now, note: download.note)
    }

    /// Downloads and hashes until the first `count` range requests are complete, saving the
    /// progress regularly and on failure.
    private func run(
        _ fetcher: RangeFetcher, until count: Int, keeping needed: RangeSet<Int>,
        onTurn: () -> Void = {}
    )
        throws(DownloadError)
    {
        var saveTime = download.now()
        do throws(DownloadError) {
            while true {
                onTurn()
                let isBehind = try files.hashMore()
                let byteCount = files.record.present.union(files.hashed).byteCount
                guard download.tellProgress(.fetching, byteCount) else { throw .stopped }
                if !isBehind, fetcher.plan.leadingPartCount >= count { return }
                if download.now().since(saveTime) >= Limits.streamSaveTime
                    || files.spareByteCount(keeping: needed) > plan?.slackByteCount ?? 0
                {
                    try files.save(keeping: needed)
                    saveTime = download.now()
                }
                // While the hash is behind, further requests would only fill the disk.
                if !isBehind { try fetcher.startRequests(into: files.destination) }
                try fetcher.receive(
                    waits: !isBehind, arrived: files.add, ended: files.startFlushing)
            }
        } catch {
            if error.recovery == .resume { try? files.save(keeping: needed) }
            throw error
        }
    }

    /// Throws if some of the given bytes were hashed and freed, since no checksum would cover a
    /// second download of them.
    private func requireUnfreed(_ bytes: RangeSet<Int>) throws(DownloadError) {
        let freed = files.hashed.subtracting(files.record.present)
        guard bytes.intersection(freed).isEmpty else { throw Self.damaged }
    }

    private static let damaged = DownloadError(
        "The saved progress doesn't match the downloaded files. Run the same command again."
    ).with(.discard)

    // MARK: addresses

    private func bytes(of tensors: [TensorEntry], in checkpoint: Checkpoint) -> RangeSet<Int> {
        var bytes = RangeSet<Int>()
        for (file, range) in tensors.flatMap(\.places) {
            bytes.insert(contentsOf: pages(range, ofFile: checkpoint.files[file].name))
        }
        return bytes
    }

    /// Maps a byte range of a model's file to whole disk pages in the streamed files' address
    /// space. The result is empty for a file that is on disk as a whole.
    private func pages(_ range: Range<Int>, ofFile name: String) -> Range<Int> {
        let own = (Files.parent(of: path) + "/" + name, path + "/" + name)
        let entry = files.entries.first { $0.order.path == own.0 || $0.order.path == own.1 }
        guard let entry, !range.isEmpty else { return 0..<0 }
        let page = StreamFiles.pageByteCount
        let start = entry.range.lowerBound + range.lowerBound / page * page
        let end = entry.range.lowerBound + (range.upperBound + page - 1) / page * page
        return (start..<end).clamped(to: entry.range)
    }
}
