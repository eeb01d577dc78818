import Primitives

/// Decides in which order a streamed model's bytes are downloaded and its pieces are converted, so
/// that few downloaded bytes are on disk at any time.
///
/// A byte can be freed once every piece that reads it is converted and its file's hash, which must
/// see the file in order, has passed it. Pieces therefore follow the order of the files. A piece's
/// stray tensors are fetched early, and stay on disk until the hash reaches them.
public struct StreamSchedule: Sendable {
    /// The conversion of one piece during a streaming download.
    public struct Step: Sendable {
        public let piece: Int
        /// How many of the download's requests must be complete before the piece is converted.
        public let requestCount: Int
        /// The downloaded bytes that this piece or a later one reads.
        public let needed: RangeSet<Int>
    }

    /// The byte ranges of a model's files to download, in order.
    public private(set) var requests: [Range<Int>] = []
    public private(set) var steps: [Step] = []
    /// The most disk space that a streaming download takes at any time, without converted pieces.
    public private(set) var peakByteCount = 0

    private let files: [Range<Int>]
    private let requestByteCount: Int
    /// The bytes that are on disk once the requests planned so far are complete.
    private var held: RangeSet<Int>
    /// The bytes that have been downloaded once the requests planned so far are complete, whether
    /// or not they are freed by then.
    private var seen: RangeSet<Int>

    /// Plans the rest of a streaming download. All ranges are in one address space, in which the
    /// files follow each other with gaps between them.
    ///
    /// - Parameters:
    ///   - pieces: the bytes that each piece reads, or nil for a piece that is already converted.
    ///   - pinned: bytes that are never freed, such as headers.
    ///   - present: the bytes on disk.
    ///   - hashed: the start of each file that its hash has passed.
    public init(
        files: [Range<Int>], pieces: [RangeSet<Int>?], pinned: RangeSet<Int>,
        present: RangeSet<Int>, hashed: RangeSet<Int>
    ) {
        let counts = pieces.compactMap { $0?.byteCount }.sorted()
        let share = counts.last.map { max($0 / 16, counts[counts.count / 2] / 3) } ?? .max
        let total = files.reduce(0) { $0 + $1.count }
        let sizes = Limits.streamRequestByteCounts
        requestByteCount = max(
            min(max(share, sizes.lowerBound), sizes.upperBound),
            total / Limits.streamRequestCount)
        self.files = files
        held = present
        seen = present.union(hashed)
        let order = pieces.enumerated().compactMap { index, bytes in
            bytes.map { (piece: index, bytes: $0, start: $0.largestRange?.lowerBound ?? 0) }
        }.sorted { ($0.start, $0.piece) < ($1.start, $1.piece) }
        var needed = [pinned]
        for entry in order.reversed() { needed.append(needed[needed.count - 1].union(entry.bytes)) }
        needed.reverse()
        for (turn, entry) in order.enumerated() {
            for file in files { catchUp(with: entry.bytes, in: file, later: needed[turn + 1]) }
            request(entry.bytes.subtracting(held))
            held.subtract(passed.subtracting(needed[turn]))
            peakByteCount = max(peakByteCount, held.byteCount)
            steps.append(
                Step(piece: entry.piece, requestCount: requests.count, needed: needed[turn]))
        }
        peakByteCount = max(peakByteCount, held.byteCount)
        for file in files { request(RangeSet(file).subtracting(seen)) }
        let ahead = (Limits.streamWindowCount + 1) * requestByteCount + slackByteCount
        peakByteCount += min(ahead, requests.reduce(0) { $0 + $1.count })
    }

    /// How many downloaded bytes that nothing needs may gather before they are freed.
    var slackByteCount: Int { 2 * requestByteCount }

    /// The bytes that the files' hashes have passed once the requests planned so far are complete.
    private var passed: RangeSet<Int> {
        RangeSet(files.map { $0.lowerBound..<seen.firstGap(in: $0) })
    }

    /// Requests everything in a file up to a piece's largest range there, so that the hash can pass
    /// that range, unless this would hold more bytes for later pieces than it lets go.
    private mutating func catchUp(
        with piece: RangeSet<Int>, in file: Range<Int>, later: RangeSet<Int>
    ) {
        guard let main = piece.intersection(RangeSet(file)).largestRange else { return }
        let start = seen.firstGap(in: file)
        guard start < main.upperBound else { return }
        let span = RangeSet(start..<main.upperBound)
        let missing = span.subtracting(seen)
        let cost = missing.subtracting(piece).intersection(later).byteCount
        let gain = held.union(piece).intersection(span).subtracting(later).byteCount
        if cost <= gain { request(missing) }
    }

    private mutating func request(_ bytes: RangeSet<Int>) {
        requests += bytes.split(every: requestByteCount)
        held.formUnion(bytes)
        seen.formUnion(bytes)
    }
}

extension RangeSet<Int> {
    var byteCount: Int { ranges.reduce(0) { $0 + $1.count } }

    fileprivate var largestRange: Range<Int>? { ranges.max { $0.count < $1.count } }

    /// The first offset in `range` that a set of byte ranges lacks, or the end of `range`.
    func firstGap(in range: Range<Int>) -> Int {
        let first = ranges.first { $0.contains(range.lowerBound) }
        return min(first?.upperBound ?? range.lowerBound, range.upperBound)
    }

    /// Cuts a set of byte ranges into ranges of at most `size` bytes.
    func split(every size: Int) -> [Range<Int>] {
        ranges.flatMap { range in
            stride(from: range.lowerBound, to: range.upperBound, by: size).map {
                $0..<min($0 + size, range.upperBound)
            }
        }
    }
}
