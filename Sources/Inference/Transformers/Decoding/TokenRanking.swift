/// A lazily sorted ranking of token IDs by descending logit, with ties going to the lower ID.
///
/// Most draws visit only a few tokens of a large vocabulary, but some visit half of it. IDs are
/// therefore first bucketed by the leading bits of their logits, and each bucket is sorted only
/// when it is reached. Either case is O(vocabulary).
struct TokenRanking: Sendable {
    private static let digitBitCount = 11
    private static let digitCount = 1 << digitBitCount
    private static let leadingShift = 32 - digitBitCount
    /// The largest bucket that uses insertion sort when tokens are radix-sorted by logit.
    private static let smallBucketCount = 32

    private var ids: [Int32] = []
    private var spare: [Int32] = []
    /// The end of each bucket in the array of token IDs, which is bucketed by the logits' leading
    /// bits.
    private var bucketEnds = Array(repeating: 0, count: digitCount)
    private var sortedBucketCount = 0
    private var sortedCount = 0

    /// Starts ranking tokens by descending logit, covering at least the top `wantedCount`. No logit
    /// may be NaN. O(vocabulary).
    mutating func rank(_ logits: [Float], wantedCount: Int = .max) {
        if ids.count != logits.count {
            ids = Array(repeating: 0, count: logits.count)
            spare = ids
        }
        (sortedBucketCount, sortedCount) = (0, 0)
        func digit(_ id: Int32) -> Int { Int(Self.key(logits[Int(id)]) >> Self.leadingShift) }
        let stretch = logits.count / wantedCount
        guard stretch > 1 else {
            return Self.distribute(
                logits.indices.lazy.map(Int32.init), into: &ids, ends: &bucketEnds, by: digit)
        }
        // Split the vocabulary into `wantedCount` spans. At least that many tokens reach the
        // smallest span maximum, so anything below it can be skipped.
        var floor = Float.infinity
        for start in stride(from: 0, to: stretch * wantedCount, by: stretch) {
            floor = min(floor, logits.span.extracting(start..<start + stretch).highest)
        }
        var count = 0
        logits.span.forEachIndex(atLeast: floor) { id in
            spare[count] = Int32(id)
            count += 1
        }
        Self.distribute(spare[..<count], into: &ids, ends: &bucketEnds, by: digit)
    }

    /// Returns the token at a zero-based rank by descending logit, sorting only as far as needed.
    /// `logits` must be the ones that the ranking was started with.
    mutating func id(at rank: Int, _ logits: [Float]) -> Int {
        while rank >= sortedCount {
            let end = bucketEnds[sortedBucketCount]
            sort(sortedCount..<end, logits)
            sortedCount = end
            sortedBucketCount += 1
        }
        return Int(ids[rank])
    }

    /// Sorts a bucket of tokens whose logits share their leading bits by the remaining bits. The
    /// token IDs start out in ascending order.
    private mutating func sort(_ range: Range<Int>, _ logits: [Float]) {
        if range.count <= Self.smallBucketCount {
            for place in range.dropFirst() {
                let (id, key) = (ids[place], Self.key(logits[Int(ids[place])]))
                var hole = place
                while hole > range.lowerBound, Self.key(logits[Int(ids[hole - 1])]) > key {
                    ids[hole] = ids[hole - 1]
                    hole -= 1
                }
                ids[hole] = id
            }
            return
        }
        var ends = Array(repeating: 0, count: Self.digitCount)
        for shift in [0, Self.digitBitCount] {
            Self.distribute(ids[range], into: &spare, ends: &ends) {
                Int(Self.key(logits[Int($0)]) >> shift) & (Self.digitCount - 1)
            }
            for (place, id) in zip(range, spare) { ids[place] = id }
        }
    }

    /// Runs one pass of a radix sort of token IDs: a stable counting sort by one digit of their
    /// keys.
    @inline(__always)
    private static func distribute(
        _ source: some Collection<Int32>, into sorted: inout [Int32], ends: inout [Int],
        by digit: (Int32) -> Int
    ) {
        for index in ends.indices { ends[index] = 0 }
        for id in source { ends[digit(id)] += 1 }
        var start = 0
        for index in ends.indices { (ends[index], start) = (start, start + ends[index]) }
        for id in source {
            let place = digit(id)
            sorted[ends[place]] = id
            ends[place] += 1
        }
    }

    /// A sort key that decreases as the logit increases. Positive and negative zero share a key.
    @inline(__always)
    private static func key(_ logit: Float) -> UInt32 {
        let bits = (logit + 0).bitPattern
        return bits >> 31 == 0 ? 0x7FFF_FFFF - bits : bits
    }
}
