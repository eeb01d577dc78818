import Pipelines
import Primitives

/// The steps waiting at a stage, and the policy that selects tokens for the next batch.
///
/// Short steps go first, so that no client's next token waits for another's long prompt. Long steps
/// run in chunks, and a step that several batches have skipped leads the next one. Clients get
/// equal shares of each batch, however many requests each has.
struct StepQueue: Sendable {
    /// A waiting step and its progress.
    struct Entry: Sendable {
        var step: Step
        var group: StepGroup
        /// The network of the requesting party.
        var network: UInt64
        /// For each token, the hash of the request's activations up to it; empty if unknown.
        var digests: [Digest] = []
        /// The number of tokens already processed.
        var rowCount = 0
        /// The output of the processed tokens.
        var output: [UInt8] = []
        var microseconds: UInt64 = 0
        /// The activations and count of earlier steps' tokens that must run first, without output.
        var earlierRows: ArraySlice<UInt8> = []
        var earlierRowCount = 0
        /// The number of batches that have skipped this step since it last ran.
        var passedCount = 0

        var leftCount: Int { step.rowCount - rowCount }
        /// Maps a range of tokens to indexes in the step's output, which covers only its last
        /// tokens.
        func outputPlace(of rows: Range<Int>) -> Range<Int> {
            let skipped = step.rowCount - step.outputCount
            return max(0, rows.lowerBound - skipped)..<max(0, rows.upperBound - skipped)
        }
        var isShort: Bool {
            earlierRowCount == 0 && step.rowCount <= Limits.shortStepRowCount
        }

        /// The activations of the next `count` tokens to run.
        func nextRows(_ count: Int, rowByteCount: Int) -> ArraySlice<UInt8> {
            guard earlierRowCount == 0 else { return earlierRows.prefix(count * rowByteCount) }
            return step.rows[rowCount * rowByteCount..<(rowCount + count) * rowByteCount]
        }

        /// How many of the next `count` tokens produce output.
        func nextOutputCount(_ count: Int) -> Int {
            earlierRowCount > 0 ? 0 : outputPlace(of: rowCount..<rowCount + count).count
        }

        /// Records that `count` tokens were run.
        mutating func advance(by count: Int, output: [UInt8]) {
            guard earlierRowCount > 0 else {
                rowCount += count
                self.output += output
                return
            }
            earlierRows = earlierRows.dropFirst(earlierRows.count / earlierRowCount * count)
            earlierRowCount -= count
        }
    }

    /// The tokens that one entry contributes to the next batch.
    struct Part: Hashable, Sendable {
        /// The entry's index in `entries`.
        var index: Int
        var rowCount: Int
        /// Whether the tokens come from earlier steps.
        var isEarlier = false
    }

    /// The waiting steps, in order of arrival.
    private(set) var entries: [Entry] = []

    /// The maximum number of short steps, and of long steps, per network in a batch.
    private var stepShare = Int.max

    mutating func add(_ step: Step, group: StepGroup, network: UInt64, digests: [Digest]) {
        entries.append(Entry(step: step, group: group, network: network, digests: digests))
    }

    mutating func share(among networkCount: Int) {
        stepShare = networkCount > 1 ? max(1, Limits.sharedBatchStepCount / networkCount) : .max
    }

    /// The entries that are within their network's share, in order of arrival.
    private var admitted: [Int] {
        guard entries.count > stepShare else { return Array(entries.indices) }
        var counts: [[UInt64: Int]] = [[:], [:]]
        return entries.indices.filter { index in
            let (kind, network) = (entries[index].isShort ? 0 : 1, entries[index].network)
            counts[kind][network, default: 0] += 1
            return counts[kind][network, default: 0] <= stepShare
        }
    }

    /// Changes each entry in place; removes and returns those that are complete afterwards.
    mutating func advance(_ change: (inout Entry) -> Void) -> [Entry] {
        for index in entries.indices { change(&entries[index]) }
        return takeComplete()
    }

    /// Removes and returns the entries whose tokens have all been processed.
    mutating func takeComplete() -> [Entry] {
        let complete = entries.filter { $0.leftCount == 0 }
        if !complete.isEmpty { entries.removeAll { $0.leftCount == 0 } }
        return complete
    }

    /// Removes and returns the steps that arrived as hashes, which cannot run without activations.
    mutating func takeHashed() -> [Step] {
        let hashed = entries.filter(\.step.isHashed)
        if !hashed.isEmpty { entries.removeAll(where: \.step.isHashed) }
        return hashed.map(\.step)
    }

    mutating func remove(_ id: RequestID) { entries.removeAll { $0.step.request == id } }

    /// Removes and returns everything.
    mutating func removeAll() -> [Entry] {
        defer { entries = [] }
        return entries
    }

    /// The parts of the next batch, all from one group and each from a different request.
    ///
    /// - Parameter shortLimit: the maximum number of short steps.
    func nextBatch(shortLimit: Int = .max) -> [Part] {
        let admitted = admitted
        guard let lead = lead(among: admitted) else { return [] }
        var parts = [part(lead, room: EngineSettings.batchRowCount)]
        var rowCount = parts[0].rowCount
        var shortCount = entries[lead].isShort ? 1 : 0
        for isShort in [true, false] {
            for index in admitted where index != lead {
                let entry = entries[index]
                guard entry.group == entries[lead].group, entry.isShort == isShort else { continue }
                let room =
                    isShort
                    ? EngineSettings.batchRowCount - rowCount
                    : min(
                        max(
                            EngineSettings.batchFillRowCount - rowCount,
                            EngineSettings.batchChunkRowCount),
                        EngineSettings.batchRowCount - rowCount)
                let next = part(index, room: room)
                // A short step is never split.
                guard next.rowCount > 0,
                    !isShort || next.rowCount == entry.leftCount && shortCount < shortLimit
                else { continue }
                if isShort { shortCount += 1 }
                parts.append(next)
                rowCount += next.rowCount
                if !isShort, rowCount >= EngineSettings.batchFillRowCount { return parts }
            }
        }
        return parts
    }

    private func part(_ index: Int, room: Int) -> Part {
        let entry = entries[index]
        let leftCount = entry.earlierRowCount > 0 ? entry.earlierRowCount : entry.leftCount
        return Part(
            index: index, rowCount: min(leftCount, room, EngineSettings.batchFillRowCount),
            isEarlier: entry.earlierRowCount > 0)
    }

    private func lead(among admitted: [Int]) -> Int? {
        admitted.first { entries[$0].passedCount >= EngineSettings.batchPatienceCount }
            ?? admitted.first { entries[$0].isShort } ?? admitted.first
    }

    /// The group of all waiting steps, if they are all short and of one group.
    var onlyGroup: StepGroup? {
        guard let group = entries.first?.group,
            entries.allSatisfy({ $0.isShort && $0.group == group })
        else { return nil }
        return group
    }

    /// Adds the results of a batch to its entries.
    mutating func note(_ parts: [Part], outputs: [[UInt8]], microseconds: UInt64) {
        let rowCount = max(1, parts.reduce(0) { $0 + $1.rowCount })
        for index in admitted { entries[index].passedCount += 1 }
        for (part, output) in zip(parts, outputs) {
            entries[part.index].advance(by: part.rowCount, output: output)
            entries[part.index].passedCount = 0
            // Each step is charged for its share of the batch's tokens.
            entries[part.index].microseconds +=
                microseconds * UInt64(part.rowCount) / UInt64(rowCount)
        }
    }
}
