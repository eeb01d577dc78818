public import Tensors

/// Proposes tokens for speculative decoding. A wrong proposal costs some time and never changes the
/// text: a position's token follows from its logits and its random number alone.
public protocol Drafter: AnyObject {
    /// Up to `count` ids that may follow `ids`, which only grow from call to call of one answer.
    func draft(after ids: [Int], count: Int) -> [Int]

    /// Gets the rows that the last layer gave for the positions from `start` on, where tokens are
    /// chosen by them. What was drafted and did not hold is among them; the next ones replace it.
    func read(_ rows: [Float], start: Int)
}

extension Drafter {
    public func read(_ rows: [Float], start: Int) {}
}

/// A drafter and a clock: how much is drafted depends on how much time it saves.
public struct Drafting {
    public var drafter: any Drafter
    public var microseconds: () -> UInt64

    public init(_ drafter: any Drafter, microseconds: @escaping () -> UInt64) {
        self.drafter = drafter
        self.microseconds = microseconds
    }
}

/// Proposes what followed the last ids where they occurred before (prompt lookup decoding, Saxena
/// 2023).
public final class PromptLookup: Drafter {
    /// Neighbouring ids. Copied out: a slice would keep every length of a growing array alive.
    private struct Run: Hashable {
        var first: Int
        var second: Int
        /// -1 in a run of two.
        var third = -1
    }

    /// Where the ids that followed a run begin; the last place wins.
    private var places: [Run: Int] = [:]
    private var indexedCount = 0

    public init() {}

    public func draft(after ids: [Int], count: Int) -> [Int] {
        if ids.count < indexedCount {
            // Another text.
            places = [:]
            indexedCount = 0
        }
        index(ids)
        // A match of three ids is more reliable than one of two.
        guard let place = lookUp(ids, 3) ?? lookUp(ids, 2) else { return [] }
        // A draft that is longer than what followed continues with its own beginning.
        var guess: [Int] = []
        for source in place..<place + count {
            guess.append(source < ids.count ? ids[source] : guess[source - ids.count])
        }
        return guess
    }

    private func lookUp(_ ids: [Int], _ runCount: Int) -> Int? {
        run(of: runCount, endingAt: ids.count, in: ids).flatMap { places[$0] }
    }

    /// Notes every run that something follows.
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

/// A second, smaller model of the same vocabulary proposes what it would sample itself with the
/// same random numbers, unless prompt lookup finds something.
public final class ModelDrafter<Members: ParallelFor>: Drafter {
    private let lookup = PromptLookup()
    private let pool: Members
    private let promptCount: Int
    private let capacity: Int
    private var run: LocalRun
    private var sampler: Sampler
    /// What the run holds.
    private var ids: [Int] = []

    /// - Parameter positionCount: what the answer can reach; beyond the model's own context it
    ///   guesses nothing.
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
        // The last id is run in any case: its logits are wanted.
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

/// Decides how many ids to draft, by the time that drafts have saved so far.
///
/// A step of n rows takes longer than one of a single row, by an amount that depends on the machine
/// and the network; each accepted row saves a step. Drafts may cost a small part of the whole time
/// and no more, so that no text is noticeably slower for them.
struct DraftBudget: Sendable {
    /// The part of the whole time that drafts may cost.
    private static let loss = 0.03
    /// Steps without a draft that are timed first.
    private static let plainCount = 2
    /// The most savings that are remembered, in single steps' time: later text may repeat less.
    private static let savingsCount = 8.0
    /// Ids of the first draft, before anything is known of its cost.
    private static let firstCount = 4
    /// The least that a row is assumed to cost, in steps: a measured 0 is noise.
    private static let leastCost = 1.0 / 64
    /// The decay of earlier drafts' weight with each new one.
    private static let memory = 0.85

    private var plainCount = 0
    /// The time of a step without a draft, in microseconds, averaged.
    private var plainTime = 0.0
    private var wholeTime = 0.0
    private var savedTime = 0.0
    /// What each drafted row adds to a step's time, averaged; nil before the first draft.
    private var rowTime: Double?
    /// Ids that held, and drafts that did not hold to their end, of late.
    private var heldWeight = 1.0
    private var missWeight = 1.0

    /// Ids to draft now, at most.
    func draftCount(maximum: Int) -> Int {
        guard plainCount >= Self.plainCount, savedTime >= -Self.loss * wholeTime else { return 0 }
        guard let rowTime else { return min(Self.firstCount, maximum) }
        // One more row pays as long as it is likely enough that all before it hold.
        let cost = max(rowTime / max(1, plainTime), Self.leastCost)
        let chance = heldWeight / (heldWeight + missWeight)
        var (count, likelihood) = (1, chance * chance)
        while count < maximum, likelihood > cost {
            count += 1
            likelihood *= chance
        }
        return min(count, maximum)
    }

    /// Records the time of a step, how many ids were drafted for it, and how many were accepted.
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
