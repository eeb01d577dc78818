import Pipelines
import Primitives

/// Steps that wait at a stage, and the choice of rows for the next batch.
///
/// Short steps come first, so that nobody's next token waits for another's long prompt; long steps
/// are run in chunks; a step that was passed over for some batches leads the next one.
/// Several prompters get equal shares of each batch, however many requests each of them has.
struct StepQueue: Sendable {
    struct Entry: Sendable {
        var step: Step
        var group: StepGroup
        /// Of the party that asked.
        var network: UInt64
        /// By row: a hash of all rows of the request up to that one; empty if unknown.
        var digests: [Digest] = []
        /// Rows that are done.
        var rowCount = 0
        /// Their output.
        var output: [UInt8] = []
        var microseconds: UInt64 = 0
        /// Rows of earlier steps that have to run before its own, without an output, and their
        /// number.
        var earlierRows: ArraySlice<UInt8> = []
        var earlierRowCount = 0
        /// Batches that ran without it since its last part.
        var passedCount = 0

        var leftCount: Int { step.rowCount - rowCount }
        /// The places of these rows in the step's output, which has its last rows alone.
        func outputPlace(of rows: Range<Int>) -> Range<Int> {
            let skipped = step.rowCount - step.outputCount
            return max(0, rows.lowerBound - skipped)..<max(0, rows.upperBound - skipped)
        }
        var isShort: Bool {
            earlierRowCount == 0 && step.rowCount <= Limits.shortStepRowCount
        }

        /// The bytes of the rows that run next.
        func nextRows(_ count: Int, rowByteCount: Int) -> ArraySlice<UInt8> {
            guard earlierRowCount == 0 else { return earlierRows.prefix(count * rowByteCount) }
            return step.rows[rowCount * rowByteCount..<(rowCount + count) * rowByteCount]
        }

        /// How many of the rows that run next have an output.
        func nextOutputCount(_ count: Int) -> Int {
            earlierRowCount > 0 ? 0 : outputPlace(of: rowCount..<rowCount + count).count
        }

        /// So many rows were run.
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

    /// Rows of one entry for the next batch.
    struct Part: Hashable, Sendable {
        /// Where the entry stands in `entries`.
        var index: Int
        var rowCount: Int
        /// Whether they are rows of earlier steps.
        var isEarlier = false
    }

    /// In order of arrival.
    private(set) var entries: [Entry] = []

    /// Short steps of one network in a batch, and as many long ones.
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

    /// Removes and returns the entries whose rows are all done.
    mutating func takeComplete() -> [Entry] {
        let complete = entries.filter { $0.leftCount == 0 }
        if !complete.isEmpty { entries.removeAll { $0.leftCount == 0 } }
        return complete
    }

    /// Removes and returns the steps that came as hashes: without rows they can't be run.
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

    /// The parts of the next batch, all of one group and each of another request.
    ///
    /// - Parameter shortLimit: how many short steps it has at most.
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
                // A short step is never divided.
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
            // Each step is charged for its share of the batch's rows.
            entries[part.index].microseconds +=
                microseconds * UInt64(part.rowCount) / UInt64(rowCount)
        }
    }
}
