import Checkpoints
import Primitives
import Tokenizers

/// DRY ("don't repeat yourself"), which penalizes the tokens that would extend a repetition of an
/// earlier passage. See docs/specs/arithmetic.md on sampling. The defaults are llama.cpp's.
public struct DRYPenalty: Hashable, Sendable {
    /// The penalty for extending a repetition of `allowedLength` tokens.
    public var multiplier: Float
    /// The factor by which the penalty grows with each further token.
    public var base: Float = 1.75
    public var allowedLength = 2
    /// The number of latest tokens that are searched.
    public var window = 64
    /// The texts across which no repetition extends.
    public var breakers = ["\n", ":", "\"", "*"]

    /// A longer repetition counts as this long, which bounds the search for breakers.
    private static let lengthMaximum = 1_024

    public init(multiplier: Float) { self.multiplier = multiplier }

    var isValid: Bool {
        let limit = SamplingSettings.penaltyMaximum
        return multiplier > 0 && multiplier <= limit && (1...limit).contains(base)
            && (0...Limits.positionCount).contains(allowedLength)
            && (1...Limits.positionCount).contains(window)
            && breakers.count <= Limits.sequenceBreakerCount
            && breakers.allSatisfy { (1...Limits.stopStringByteCount).contains($0.utf8.count) }
    }

    /// Subtracts the penalties from the logits of the token after `ids`. O(window).
    ///
    /// - Parameter tokenizer: Without one, there are no breakers.
    func apply(to logits: inout [Float], after ids: [Int], tokenizer: Tokenizer?) {
        let latestFirst = Array(ids.suffix(window).reversed())
        let lengths = Self.repetitionLengths(latestFirst)
        let longest = min(lengths.max() ?? 0, Self.lengthMaximum)
        guard longest >= allowedLength else { return }
        let breakers = breakers.map { Array($0.utf8) }
        func bytes(_ id: Int) -> [UInt8] { tokenizer?.bytes(of: id, skipSpecial: false) ?? [] }
        let limit = Self.unbrokenCount(latestFirst.lazy.map(bytes), by: breakers, upTo: longest)
        // The token after each earlier occurrence, those of the longest repetitions first.
        let repeated = zip(latestFirst, lengths.dropFirst().lazy.map { min($0, limit) })
            .filter { $1 >= allowedLength && logits.indices.contains($0) }.sorted { $0.1 > $1.1 }
        let logarithm = ExactMath.logarithm(Double(base))
        var seen: Set<Int> = []
        for (id, length) in repeated where seen.insert(id).inserted {
            let own = bytes(id)
            guard !breakers.contains(where: { own.firstRange(of: $0) != nil }) else { continue }
            // The exponential takes no positive argument, and the penalty has to stay finite.
            let exponent = min(Double(length - allowedLength) * logarithm, 64)
            logits[id] = logits[id] - Float(Double(multiplier) / ExactMath.exponential(-exponent))
        }
    }

    /// For each distance but 0, how many tokens from there on equal the first ones. This is the Z
    /// algorithm (Gusfield 1997, section 1.4).
    private static func repetitionLengths(_ ids: [Int]) -> [Int] {
        var lengths = Array(repeating: 0, count: ids.count)
        // The match so far that ends last. What lies within it is known from the start.
        var known = 0..<0
        for start in ids.indices.dropFirst() {
            var count = 0
            if known.contains(start) {
                count = min(lengths[start - known.lowerBound], known.upperBound - start)
            }
            while start + count < ids.count, ids[count] == ids[start + count] { count += 1 }
            lengths[start] = count
            if start + count > known.upperBound { known = start..<start + count }
        }
        return lengths
    }

    /// The number of tokens, at most `limit`, after the last one in which a breaker ends.
    private static func unbrokenCount(
        _ latestFirst: some Sequence<[UInt8]>, by breakers: [[UInt8]], upTo limit: Int
    ) -> Int {
        let margin = breakers.map(\.count).max() ?? 0
        var (backward, ends) = ([UInt8](), [Int]())
        for token in latestFirst {
            guard ends.count < limit || backward.count < (ends.last ?? 0) + margin else { break }
            backward += token.reversed()
            if ends.count < limit { ends.append(backward.count) }
        }
        let nearest = breakers.compactMap { backward.firstRange(of: $0.reversed())?.lowerBound }
        return nearest.min().map { offset in ends.count { $0 <= offset } } ?? ends.count
    }
}
