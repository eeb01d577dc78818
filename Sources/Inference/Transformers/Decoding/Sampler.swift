import Checkpoints
public import Grammars

/// Samples tokens from logits, exactly as docs/specs/arithmetic.md specifies.
///
/// Tokens are ranked by descending logit, with ties going to the lower ID. A NaN logit counts as
/// negative infinity. Buffers are reused between draws.
public struct Sampler: Sendable {
    public let settings: SamplingSettings
    var logits: [Float] = []
    /// Scratch space that counts each token's occurrences for the repetition, frequency and
    /// presence penalties. Every element is -1 except while a token is being sampled.
    var counts: [Int32] = []
    private var weights: [Double] = []
    private var ranking = TokenRanking()

    public init(_ settings: SamplingSettings) { self.settings = settings }

    /// Samples the token at `position`, counted from the start of the prompt. `ids` holds the
    /// prompt followed by the response so far, which starts at `promptCount`; only the penalties
    /// use it. O(vocabulary).
    ///
    /// Tokens outside `allowed` are masked to negative infinity before anything else is applied.
    public mutating func draw(
        _ newLogits: Span<Float>, position: Int, ids: [Int] = [], promptCount: Int = 0,
        allowed: TokenSet? = nil
    ) -> Int {
        precondition(newLogits.count > 0 && newLogits.count <= Int(Int32.max))
        if let allowed {
            load(newLogits)
            restrict(to: allowed)
            if settings.changesLogits { change(ids, promptCount: promptCount) }
            let best = Sampler.best(logits.span)
            // The model may assign zero probability to every allowed token.
            guard logits[best] > -.infinity else { return allowed.first ?? best }
            if settings.temperature == 0 || !logits[best].isFinite { return best }
            return draw(best: best, position: position)
        }
        if !settings.changesLogits {
            let best = Sampler.best(newLogits)
            if settings.temperature == 0 || !newLogits[best].isFinite { return best }
            load(newLogits)
            return draw(best: best, position: position)
        }
        load(newLogits)
        change(ids, promptCount: promptCount)
        let best = Sampler.best(logits.span)
        if settings.temperature == 0 || !logits[best].isFinite { return best }
        return draw(best: best, position: position)
    }

    private mutating func draw(best: Int, position: Int) -> Int {
        let selectedCount =
            settings.topK == 0 ? logits.count : min(settings.topK, logits.count)
        let total = weigh(best: best, selectedCount: selectedCount)
        let uniform = PositionRandom.uniform(seed: settings.seed, position: position)
        return walk(total: total, selectedCount: selectedCount, uniform: uniform)
    }

    /// Returns the argmax of the logits, with ties going to the lowest ID. This is the greedy
    /// choice.
    public static func best(_ logits: Span<Float>) -> Int {
        let highest = logits.highest
        guard highest > -.infinity else { return 0 }
        var best = Int.max
        logits.forEachIndex(atLeast: highest) { best = min(best, $0) }
        return best
    }

    mutating func load(_ newLogits: Span<Float>) {
        if logits.count != newLogits.count {
            logits = Array(repeating: 0, count: newLogits.count)
            weights = Array(repeating: 0, count: newLogits.count)
        }
        newLogits.copyWithoutNaN(to: &logits)
    }

    private mutating func restrict(to allowed: TokenSet) {
        for start in stride(from: 0, to: logits.count, by: 64) {
            let word = start / 64 < allowed.words.count ? allowed.words[start / 64] : 0
            guard word != .max else { continue }
            for id in start..<min(start + 64, logits.count) where word >> (id - start) & 1 == 0 {
                logits[id] = -.infinity
            }
        }
    }

    /// Computes the sampling weight of each top-k token, e^((logit - highest) / temperature), and
    /// returns the sum of the weights, accumulated in token ID order.
    private mutating func weigh(best: Int, selectedCount: Int) -> Double {
        let highest = Double(logits[best])
        let temperature = Double(settings.temperature)
        ranking.rank(logits, wantedCount: selectedCount)
        func exponent(_ logit: Float) -> Double { (Double(logit) - highest) / temperature }
        if selectedCount < logits.count {
            let ids = (0..<selectedCount).map { ranking.id(at: $0, logits) }.sorted()
            for id in ids { weights[id] = ExactMath.exponential(exponent(logits[id])) }
            return ids.reduce(0) { $0 + weights[$1] }
        }
        // As separate loops, all but the sum vectorize.
        for id in weights.indices { weights[id] = exponent(logits[id]) }
        for id in weights.indices { weights[id] = ExactMath.exponential(weights[id]) }
        return weights.reduce(0, +)
    }

    /// Samples from the top-k tokens by walking them in order of probability: first to find any
    /// top-p and min-p cutoff, then to find the token at fraction `uniform` of the remaining
    /// weight.
    private mutating func walk(total: Double, selectedCount: Int, uniform: Double) -> Int {
        guard settings.topP < 1 || settings.minP > 0 else {
            return firstBeyond(uniform * total, of: selectedCount)
        }
        let wanted = settings.topP < 1 ? Double(settings.topP) * total : .infinity
        // The top token's weight is 1, so min-p applies to the weights directly.
        let least = Double(settings.minP)
        var (sum, takenCount, droppedCount) = (0.0, 0, 0)
        while takenCount < selectedCount {
            let weight = weights[ranking.id(at: takenCount, logits)]
            takenCount += 1
            if weight < least {
                droppedCount = 1
                break
            }
            sum = sum + weight
            if sum >= wanted { break }
        }
        let target = uniform * sum
        var reached = 0.0
        var chosen = ranking.id(at: 0, logits)
        for rank in 0..<(takenCount - droppedCount) {
            let id = ranking.id(at: rank, logits)
            if weights[id] == 0 { break }
            chosen = id
            reached = reached + weights[id]
            if reached > target { break }
        }
        return chosen
    }

    private mutating func firstBeyond(_ target: Double, of selectedCount: Int) -> Int {
        var reached = 0.0
        var chosen = ranking.id(at: 0, logits)
        for rank in 0..<selectedCount {
            let id = ranking.id(at: rank, logits)
            if weights[id] == 0 { break }
            chosen = id
            reached = reached + weights[id]
            if reached > target { break }
        }
        return chosen
    }
}

extension Sampler {
    /// Applies the logit biases and penalties, rounding each operation to Float32 (see
    /// docs/specs/arithmetic.md on sampling).
    ///
    /// `ids` holds the prompt followed by the response so far, which starts at `promptCount`. IDs
    /// outside the vocabulary are ignored.
    mutating func change(_ ids: [Int], promptCount: Int) {
        for bias in settings.biases where bias.id < logits.count {
            logits[bias.id] = logits[bias.id] + bias.value
        }
        let penalizes =
            settings.repetitionPenalty != 1 || settings.frequencyPenalty != 0
            || settings.presencePenalty != 0
        guard penalizes else { return }
        if counts.count != logits.count { counts = Array(repeating: -1, count: logits.count) }
        // -1 means unseen, 0 means seen only in the prompt, and n means n occurrences in the
        // response.
        for (place, id) in ids.enumerated() where counts.indices.contains(id) {
            counts[id] = max(counts[id], 0) + (place < promptCount ? 0 : 1)
        }
        for id in ids where counts.indices.contains(id) && counts[id] >= 0 {
            logits[id] = penalized(logits[id], count: counts[id])
            counts[id] = -1
        }
    }

    private func penalized(_ logit: Float, count: Int32) -> Float {
        let penalty = settings.repetitionPenalty
        var logit = penalty == 1 ? logit : logit > 0 ? logit / penalty : logit * penalty
        if count > 0 {
            let product = Float(count) * settings.frequencyPenalty
            logit = logit - product
            logit = logit - settings.presencePenalty
        }
        return logit.isNaN ? -.infinity : logit
    }
}

/// A counter-based random number generator, keyed by seed and position.
///
/// Recomputing a position on any node draws the same number. The mixing function is SplitMix64's
/// (Steele, Lea, Flood 2014; docs/specs/arithmetic.md).
public enum PositionRandom {
    private static let increment: UInt64 = 0x9E37_79B9_7F4A_7C15

    /// Returns the 64 random bits that sample the token at a sequence position, for a given seed.
    public static func word(seed: UInt64, position: Int) -> UInt64 {
        // Mix the seed first, so that adjacent seeds do not yield shifted copies of one sequence.
        let key = mix(seed &+ increment)
        return mix(key &+ (UInt64(position) &+ 1) &* increment)
    }

    /// Returns the random number in [0, 1) that samples the token at a position: the upper 53 of
    /// that position's 64 random bits, times 2^-53.
    public static func uniform(seed: UInt64, position: Int) -> Double {
        Double(word(seed: seed, position: position) >> 11) * 0x1p-53
    }

    private static func mix(_ value: UInt64) -> UInt64 {
        var mixed = value
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}

/// The logprobs at one position, computed from the raw logits before temperature, biases and
/// penalties.
public struct LogProbabilities: Hashable, Sendable {
    /// A token and its logprob.
    public struct Entry: Hashable, Sendable {
        public var id: Int
        /// A token's logprob, which is at most 0. It is negative infinity if the token's logit is.
        public var value: Double
    }

    public var chosen: Entry
    /// The most likely tokens at a position and their logprobs, in descending order.
    public var best: [Entry]

    /// Computes the logprobs of `id` and of the `count` most likely tokens. O(vocabulary x count).
    public init(_ logits: Span<Float>, of id: Int, bestCount count: Int) {
        precondition(logits.indices.contains(id))
        let first = Sampler.best(logits)
        let highest = Double(logits[first])
        var logarithm = 0.0
        if highest.isFinite {
            var total = 0.0
            for other in logits.indices {
                total = total + ExactMath.exponential(Double(logits[other]) - highest)
            }
            logarithm = ExactMath.logarithm(total)
        }
        func entry(_ id: Int, _ logit: Float) -> Entry {
            // Either every token has zero probability, or a logit is positive infinity.
            guard highest.isFinite else {
                return Entry(id: id, value: Double(logit) == highest ? 0 : -.infinity)
            }
            let value = logit.isNaN ? -.infinity : (Double(logit) - highest) - logarithm
            return Entry(id: id, value: value)
        }
        chosen = entry(id, logits[id])
        best = []
        for other in LogProbabilities.best(logits, count) {
            best.append(entry(other, logits[other]))
        }
    }

    /// Returns the top `count` token IDs by descending logit, with ties going to the lower ID.
    private static func best(_ logits: Span<Float>, _ count: Int) -> [Int] {
        var best: [(id: Int, logit: Float)] = []
        guard count > 0 else { return [] }
        for id in logits.indices {
            let logit = logits[id].isNaN ? -.infinity : logits[id]
            if best.count == count, let last = best.last, logit <= last.logit { continue }
            let place = best.firstIndex { $0.logit < logit } ?? best.count
            best.insert((id, logit), at: place)
            if best.count > count { best.removeLast() }
        }
        return best.map(\.id)
    }
}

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
