public import Primitives
public import Tensors

/// A source of draft tokens for speculative decoding. A wrong draft costs time but never changes
/// the output, because each token depends only on its position's logits and random number.
public protocol Drafter: AnyObject {
    /// Proposes up to `count` draft tokens to follow the sequence `ids`. Within one response, `ids`
    /// only grows between calls.
    func draft(after ids: [Int], count: Int) -> [Int]

    /// Gives a speculative decoding drafter the last layer's hidden states for the sampled
    /// positions from `start` on. These include rejected draft positions, which the next call
    /// replaces.
    func read(_ rows: [Float], start: Int)
}

extension Drafter {
    public func read(_ rows: [Float], start: Int) {}
}

/// A source of draft tokens paired with a clock, so that speculative decoding can adapt its draft
/// length to the time it saves.
public struct Drafting {
    public var drafter: any Drafter
    public var microseconds: () -> UInt64

    public init(_ drafter: any Drafter, microseconds: @escaping () -> UInt64) {
        self.drafter = drafter
        self.microseconds = microseconds
    }
}

/// A drafter that finds an earlier occurrence of the last few tokens and proposes what followed it
/// (prompt lookup decoding, Saxena 2023).
public final class PromptLookup: Drafter {
    /// A token 2-gram or 3-gram for prompt lookup decoding. The IDs are copied, because slices
    /// would keep every version of the growing token array alive.
    private struct Run: Hashable {
        var first: Int
        var second: Int
        /// The n-gram's third token ID, or -1 in a 2-gram.
        var third = -1
    }

    /// Maps each token n-gram to the index just past its most recent occurrence in the sequence.
    private var places: [Run: Int] = [:]
    private var indexedCount = 0

    public init() {}

    public func draft(after ids: [Int], count: Int) -> [Int] {
        if ids.count < indexedCount {
            // This is a different sequence.
            places = [:]
            indexedCount = 0
        }
        index(ids)
        // A match of three ids is more reliable than one of two.
        guard let place = lookUp(ids, 3) ?? lookUp(ids, 2) else { return [] }
        // A draft that runs past the end of the sequence repeats from its own start.
        var guess: [Int] = []
        for source in place..<place + count {
            guess.append(source < ids.count ? ids[source] : guess[source - ids.count])
        }
        return guess
    }

    private func lookUp(_ ids: [Int], _ runCount: Int) -> Int? {
        run(of: runCount, endingAt: ids.count, in: ids).flatMap { places[$0] }
    }

    /// Adds every n-gram that is followed by a token to the index for prompt lookup decoding.
    private func index(_ ids: [Int]) {
        while indexedCount < ids.count {
            for runCount in 2...3 {
                if let run = run(of: runCount, endingAt: indexedCount, in: ids) {
                    places[run] = indexedCount
                }
            }
            indexedCount += 1
        }
    }

    private func run(of runCount: Int, endingAt end: Int, in ids: [Int]) -> Run? {
        guard end >= runCount else { return nil }
        return runCount == 2
            ? Run(first: ids[end - 2], second: ids[end - 1])
            : Run(first: ids[end - 3], second: ids[end - 2], third: ids[end - 1])
    }
}

/// A drafter backed by a smaller draft model with the same vocabulary, which samples with the same
/// random numbers as the target model. A prompt lookup match takes precedence.
public final class ModelDrafter<Members: ParallelFor>: Drafter {
    private let lookup = PromptLookup()
    private let pool: Members
    private let promptCount: Int
    private let capacity: Int
    private var run: LocalRun
    private var sampler: Sampler
    /// The tokens in the draft model's KV cache.
    private var ids: [Int] = []

    /// Creates a drafter for speculative decoding that runs a small draft model.
    ///
    /// - Parameter positionCount: the maximum sequence length. The draft model proposes nothing
    ///   beyond its own context length.
    public init(
        _ model: LocalModel, sampling: SamplingSettings, promptCount: Int, positionCount: Int,
        kernels: Kernels, pool: Members
    ) {
        self.pool = pool
        self.promptCount = promptCount
        capacity = min(positionCount, model.shape.contextLength)
        run = LocalRun(
            model, kernels: kernels, positionCount: capacity, rowCountMaximum: Self.rowCount)
        sampler = Sampler(sampling)
    }

    private static var rowCount: Int { 64 }

    public func draft(after newIDs: [Int], count: Int) -> [Int] {
        let found = lookup.draft(after: newIDs, count: count)
        guard found.isEmpty, newIDs.count + count <= capacity, count > 0 else { return found }
        var common = 0
        // Always run the last token, because its logits are needed.
        while common < min(ids.count, newIDs.count - 1), ids[common] == newIDs[common] {
            common += 1
        }
        common = run.truncate(to: common)
        for start in stride(from: common, to: newIDs.count, by: Self.rowCount) {
            let part = newIDs[start..<min(start + Self.rowCount, newIDs.count)]
            run.append(part, outputRowCount: part.endIndex == newIDs.count ? 1 : 0, pool: pool)
        }
        var guess: [Int] = []
        for _ in 0..<count {
            let logits = run.logits(row: 0, pool: pool)
            let id = sampler.draw(
                logits.span, position: newIDs.count + guess.count, ids: newIDs + guess,
                promptCount: promptCount)
            guess.append(id)
            if guess.count < count { run.append([id][...], pool: pool) }
        }
        ids = newIDs + guess.dropLast()
        return guess
    }
}

/// Chooses the draft length from the time that speculative decoding has saved so far.
///
/// A step with several tokens takes longer than a single-token step, by an amount that depends on
/// the machine and the network, while each accepted token saves a whole step. Drafting may waste
/// only a small fraction of the total time, so it never slows a response noticeably.
struct DraftBudget: Sendable {
    /// The fraction of a response's decoding time that speculative decoding may waste.
    private static let loss = 0.03
    /// The number of decode steps that are timed as a baseline before speculative decoding starts.
    private static let plainCount = 2
    /// The most saved time, in single-token steps, that speculative decoding can carry forward to
    /// offset rejected drafts. It is capped because later output may be less repetitive.
    private static let savingsCount = 8.0
    /// The number of tokens in the first speculative draft, before its cost has been measured.
    private static let firstCount = 4
    /// The minimum assumed cost of verifying a draft token, as a fraction of a single-token decode
    /// step. A measured cost of 0 is noise.
    private static let leastCost = 1.0 / 64
    /// The decay factor of speculative decoding's acceptance statistics, applied at each new draft.
    private static let memory = 0.85

    private var plainCount = 0
    /// The moving average of the time of a decode step without draft tokens, in microseconds.
    private var plainTime = 0.0
    private var wholeTime = 0.0
    private var savedTime = 0.0
    /// The moving average of the time that each draft token adds to a step, or nil before the first
    /// draft.
    private var rowTime: Double?
    /// Exponentially decayed counts of accepted draft tokens and of drafts that had a rejection,
    /// which together estimate the acceptance rate.
    private var heldWeight = 1.0
    private var missWeight = 1.0

    /// The maximum number of tokens to draft for the next step.
    func draftCount(maximum: Int) -> Int {
        guard plainCount >= Self.plainCount, savedTime >= -Self.loss * wholeTime else { return 0 }
        guard let rowTime else { return min(Self.firstCount, maximum) }
        // Add draft tokens while the probability of accepting all of them outweighs the cost of one
        // more.
        let cost = max(rowTime / max(1, plainTime), Self.leastCost)
        let chance = heldWeight / (heldWeight + missWeight)
        var (count, likelihood) = (1, chance * chance)
        while count < maximum, likelihood > cost {
            count += 1
            likelihood *= chance
        }
        return min(count, maximum)
    }

    /// Records a decode step's time and how many draft tokens it proposed and accepted, to adapt
    /// the length of later drafts.
    mutating func note(
        draftCount: Int, acceptedCount: Int, microseconds: UInt64
    ) {
        let time = Double(microseconds)
        wholeTime += time
        guard draftCount > 0 else {
            plainTime = plainCount == 0 ? time : plainTime + (time - plainTime) / 4
            plainCount += 1
            return
        }
        savedTime += Double(acceptedCount) * plainTime - (time - plainTime)
        savedTime = min(savedTime, Self.savingsCount * plainTime)
        let perRow = max(0, time - plainTime) / Double(draftCount)
        rowTime = rowTime.map { $0 + (perRow - $0) / 4 } ?? perRow
        heldWeight = heldWeight * Self.memory + Double(acceptedCount)
        missWeight = missWeight * Self.memory + (acceptedCount < draftCount ? 1 : 0)
    }
}
