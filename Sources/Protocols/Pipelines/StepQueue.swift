package import Primitives

/// The steps waiting at a stage, and the policy that selects tokens for the next batch.
///
/// Short steps go first, so that no client's next token waits for another's long prompt. Long steps
/// run in chunks, and a step that several batches have skipped leads the next one. Clients get
/// equal shares of each batch, however many requests each has. Background prompts come last, and
/// take only small chunks while the stage has an interactive request. The steps of background
/// orders, for which no other computer waits, then only fill what it leaves. Of prompts that are
/// about to compute the same tokens, one runs, and the others then find it in the prefix cache.
package struct StepQueue: Sendable {
    /// A step that is waiting at a stage, and how many of its tokens have run.
    package struct Entry: Sendable {
        package var step: Step
        package var group: StepGroup
        /// Identifies the network of the client that sent a step. Each network gets an equal share
        /// of a stage's batches.
        var network: UInt64
        var isBackground: Bool
        /// Whether the step belongs to a background order.
        var isFiller: Bool
        var cameAt: Instant
        /// Whether a background prompt runs in small chunks even beside other background requests.
        var isChunked: Bool
        /// The prefix cache key for each token of a waiting step: the hash of the request's
        /// activations up to that token. Empty if unknown.
        package var digests: [Digest] = []
        /// The positions in a KV page, or nil if the step can't share a page that is being filled.
        var pageSize: Int?
        /// Whether the stage has computed any of the request's tokens.
        var hasComputed = false
        /// Whether a waiting step must run as one batch, because its tokens attend to later ones.
        package var isIndivisible = false
        /// The positions at which a batch has to end, so that the recurrent state can be saved.
        package var stops: [Int] = []
        /// How many of a waiting step's tokens have already been computed or found in the prefix
        /// cache.
        package var rowCount = 0
        /// The output activations of a waiting step's tokens that have already been processed.
        package var output: [UInt8] = []
        package var microseconds: UInt64 = 0
        /// The activations and count of tokens that a prefix cache hit skipped, but that recurrent
        /// layers must still run, without output, before a step's own.
        package var earlierRows: ArraySlice<UInt8> = []
        package var earlierRowCount = 0
        /// How many batches have run without this waiting step since it was last in one. At a
        /// threshold, it goes first in the next batch.
        package var passedCount = 0

        package var leftCount: Int { step.rowCount - rowCount }
        /// Maps a range of a step's input tokens to indexes in its output activations, which cover
        /// only the step's last tokens.
        package func outputPlace(of rows: Range<Int>) -> Range<Int> {
            let skipped = step.rowCount - step.outputCount
            return max(0, rows.lowerBound - skipped)..<max(0, rows.upperBound - skipped)
        }
        package var isShort: Bool {
            earlierRowCount == 0 && step.rowCount <= Limits.shortStepRowCount
        }

        /// Whether the chain's other stages work on the same prompt while this step runs.
        package var isPipelined: Bool { step.resultCount == 0 && group.isPartial(for: step) }

        /// The prefix cache keys of a prompt's next tokens, up to the end of their KV page.
        var nextKeys: ArraySlice<Digest> {
            guard let pageSize else { return [] }
            let room = pageSize - (step.position + rowCount) % pageSize
            return digests.dropFirst(rowCount).prefix(room)
        }

        /// The input activations of a waiting step's next `count` tokens, to put into a batch.
        package func nextRows(_ count: Int, rowByteCount: Int) -> ArraySlice<UInt8> {
            guard earlierRowCount == 0 else { return earlierRows.prefix(count * rowByteCount) }
            return step.rows[rowCount * rowByteCount..<(rowCount + count) * rowByteCount]
        }

        /// How many of a waiting step's next `count` tokens need their output activations returned.
        package func nextOutputCount(_ count: Int) -> Int {
            earlierRowCount > 0 ? 0 : outputPlace(of: rowCount..<rowCount + count).count
        }

        /// Records that a batch has run the next `count` tokens of a waiting step, and collects
        /// their output.
        package mutating func advance(by count: Int, output: [UInt8]) {
            guard earlierRowCount > 0 else {
                rowCount += count
                self.output += output
                return
            }
            earlierRows = earlierRows.dropFirst(earlierRows.count / earlierRowCount * count)
            earlierRowCount -= count
        }
    }

    /// The tokens that one waiting step contributes to a stage's next batch.
    package struct Part: Hashable, Sendable {
        /// The position in the stage's queue of the waiting step that contributes these tokens to a
        /// batch.
        package var index: Int
        package var rowCount: Int
        /// Whether these tokens of a batch are replayed from a request's earlier steps, to bring
        /// its recurrent layers up to date after a prefix cache hit.
        package var isEarlier = false
    }

    /// The steps that are waiting at a stage to be run in a batch, in order of arrival.
    package private(set) var entries: [Entry] = []

    /// How many short (decoding) steps, and how many long (prefill) steps, the clients of one
    /// network may have in a batch.
    private var stepShare = Int.max
    private var hasInteractive = false
    private var requestCount = 0
    private var fillerShare = FillerShare()
    private var lastBatch: FillerShare.Batch?
    /// The size to which long steps fill a batch.
    package var fillRowCount = PipelineSettings.batchFillRowCount
    /// A request whose step stays out of the next batch.
    package var yielding: RequestID?

    package init() {}

    /// - Parameters:
    ///   - isOrdered: Whether the stage has made the step itself, for an order.
    ///   - hasExperts: Whether the model is sparse, which makes small chunks slow.
    package mutating func add(
        _ step: Step, group: StepGroup, place: Place, isOrdered: Bool = false,
        hasExperts: Bool = false, digests: [Digest] = [], pageSize: Int? = nil,
        hasComputed: Bool = false, isIndivisible: Bool = false, stops: [Int] = [],
        at now: Instant = .origin
    ) {
        entries.append(
            Entry(
                step: step, group: group, network: place.party.network,
                isBackground: place.isBackground, isFiller: isOrdered && place.isBackground,
                cameAt: now,
                isChunked: group.isPartial(for: step) && place.terms.loadLimit != nil
                    && !hasExperts,
                digests: digests, pageSize: pageSize, hasComputed: hasComputed,
                isIndivisible: isIndivisible, stops: stops))
    }

    /// Tells the queue of all requests that are open on the stage.
    package mutating func share(among places: [Place]) {
        let networkCount = Set(places.map(\.party.network)).count
        requestCount = places.count
        hasInteractive = places.contains { !$0.isBackground }
        if !hasInteractive { fillerShare.rest() }
        stepShare = networkCount > 1 ? max(1, Limits.sharedBatchStepCount / networkCount) : .max
    }

    /// The indexes of the waiting steps that may join the next batch without exceeding the fair
    /// share of their client's network: the interactive ones, then the others, in order of arrival.
    private var admitted: [Int] {
        let all = entries.indices.filter {
            entries[$0].step.request != yielding && !fills(entries[$0])
        }
        let ready = withoutRepeats(
            all.filter { !entries[$0].isBackground } + all.filter { entries[$0].isBackground })
        guard ready.count > stepShare else { return ready }
        var counts: [[UInt64: Int]] = [[:], [:]]
        return ready.filter { index in
            let (kind, network) = (entries[index].isShort ? 0 : 1, entries[index].network)
            counts[kind][network, default: 0] += 1
            return counts[kind][network, default: 0] <= stepShare
        }
    }

    /// Keeps one of the steps whose next tokens agree up to the end of their page or either step.
    /// A request that has begun to compute goes on, because only the leading tokens of the others
    /// can be reported as cached.
    private func withoutRepeats(_ indexes: [Int]) -> [Int] {
        func rank(_ index: Int) -> Int {
            (entries[index].isBackground ? 2 : 0) + (entries[index].hasComputed ? 0 : 1)
        }
        let prompts = indexes.filter { !entries[$0].nextKeys.isEmpty }
        guard prompts.count > 1 else { return indexes }
        // The keys of the steps that run, by their first key.
        var running: [Digest: [ArraySlice<Digest>]] = [:]
        var repeats = Set<Int>()
        for index in prompts.sorted(by: { rank($0) < rank($1) }) {
            let keys = entries[index].nextKeys
            let first = keys[keys.startIndex]
            // A key covers all tokens up to its own.
            let isRepeat = running[first, default: []].contains {
                $0.prefix(keys.count).last == keys.prefix($0.count).last
            }
            if isRepeat { repeats.insert(index) } else { running[first, default: []].append(keys) }
        }
        return indexes.filter { !repeats.contains($0) }
    }

    /// Whether a step only gets what live requests leave.
    private func fills(_ entry: Entry) -> Bool { hasInteractive && entry.isFiller }

    /// Applies a change to each of a stage's waiting steps, then dequeues and returns those with no
    /// tokens left to run.
    package mutating func advance(_ change: (inout Entry) -> Void) -> [Entry] {
        for index in entries.indices { change(&entries[index]) }
        return takeComplete()
    }

    /// Dequeues and returns a stage's waiting steps whose tokens have all been processed.
    package mutating func takeComplete() -> [Entry] {
        let complete = entries.filter { $0.leftCount == 0 }
        if !complete.isEmpty { entries.removeAll { $0.leftCount == 0 } }
        return complete
    }

    /// Dequeues and returns the steps that carry only hashes for a prefix cache lookup, which
    /// cannot be computed without activations.
    package mutating func takeHashed() -> [Step] {
        let hashed = entries.filter(\.step.isHashed)
        if !hashed.isEmpty { entries.removeAll(where: \.step.isHashed) }
        return hashed.map(\.step)
    }

    package mutating func remove(_ id: RequestID) { entries.removeAll { $0.step.request == id } }

    /// Empties a stage's queue and returns all the steps that were waiting.
    package mutating func removeAll() -> [Entry] {
        defer { entries = [] }
        return entries
    }

    /// Chooses the tokens for a stage's next batch, from steps that all use the same model and
    /// layers and each belong to a different request.
    ///
    /// - Parameter shortLimit: the maximum number of short (decoding) steps.
    package func nextBatch(shortLimit: Int = .max, at now: Instant = .origin) -> [Part] {
        var parts = admittedParts(shortLimit: shortLimit)
        guard hasInteractive, parts.allSatisfy({ entries[$0.index].isShort }) else { return parts }
        let room = fillerShare.rowCount(beside: parts.reduce(0) { $0 + $1.rowCount }, at: now)
        var rowCount = 0
        let fillers = entries.indices.filter {
            entries[$0].isFiller && entries[$0].step.request != yielding
        }
        for index in withoutRepeats(fillers) where rowCount < room {
            let entry = entries[index]
            guard entry.group == entries[parts.first?.index ?? index].group else { continue }
            // A short step is never split, so the first may exceed the room.
            let next = part(index, room: entry.isShort ? .max : room - rowCount)
            guard rowCount == 0 || rowCount + next.rowCount <= room else { continue }
            parts.append(next)
            rowCount += next.rowCount
        }
        return parts
    }

    /// Until when the stage waits for a live step, if it has only fillers and no time for them.
    package func restEnd(at now: Instant) -> Instant? {
        guard !entries.isEmpty, entries.allSatisfy(fills),
            fillerShare.rowCount(beside: 0, at: now) == 0
        else { return nil }
        return fillerShare.idleAt
    }

    private func admittedParts(shortLimit: Int) -> [Part] {
        let admitted = admitted
        guard let lead = lead(among: admitted) else { return [] }
        var parts = [part(lead, room: .max)]
        var rowCount = parts[0].rowCount
        var shortCount = entries[lead].isShort ? 1 : 0
        for isShort in [true, false] {
            for index in admitted where index != lead {
                let entry = entries[index]
                guard entry.group == entries[lead].group, entry.isShort == isShort else { continue }
                if chunkRowCount(of: entry) != nil, parts.count > shortCount { break }
                let room =
                    isShort
                    ? PipelineSettings.batchRowCount - rowCount
                    : min(
                        max(fillRowCount - rowCount, PipelineSettings.batchChunkRowCount),
                        max(fillRowCount, PipelineSettings.batchRowCount) - rowCount)
                let next = part(index, room: room)
                // A short step is never split.
                guard next.rowCount > 0,
                    !isShort || next.rowCount == entry.leftCount && shortCount < shortLimit
                else { continue }
                if isShort { shortCount += 1 }
                parts.append(next)
                rowCount += next.rowCount
                if !isShort, rowCount >= fillRowCount { return parts }
            }
        }
        return parts
    }

    /// The small chunk to which a background prompt is held, in a batch without another prompt.
    ///
    /// On a shared chain of several stages, each generated token waits for a batch or two at every
    /// stage. Long batches would stall those requests, and leave their other stages without work.
    private func chunkRowCount(of entry: Entry) -> Int? {
        guard entry.isBackground, !entry.isShort else { return nil }
        if hasInteractive { return PipelineSettings.yieldingChunkRowCount }
        return entry.isChunked && requestCount > 1 ? PipelineSettings.batchChunkRowCount : nil
    }

    private func part(_ index: Int, room: Int) -> Part {
        let entry = entries[index]
        let leftCount = entry.earlierRowCount > 0 ? entry.earlierRowCount : entry.leftCount
        if entry.isIndivisible {
            return Part(index: index, rowCount: leftCount <= room ? leftCount : 0)
        }
        let start = entry.step.position + entry.rowCount - entry.earlierRowCount
        let stop = entry.stops.first { $0 > start } ?? .max
        let most = chunkRowCount(of: entry) ?? fillRowCount
        return Part(
            index: index, rowCount: min(leftCount, room, stop - start, most),
            isEarlier: entry.earlierRowCount > 0)
    }

    private func lead(among admitted: [Int]) -> Int? {
        admitted.first { entries[$0].passedCount >= PipelineSettings.batchPatienceCount }
            ?? admitted.first { entries[$0].isShort } ?? admitted.first
    }

    /// The model and layers that all waiting steps use; nil unless they all use the same ones and
    /// are all short (decoding) steps. Those that only fill a batch don't count.
    package var onlyGroup: StepGroup? {
        guard let group = entries.first(where: { !fills($0) })?.group,
            entries.allSatisfy({ $0.isShort && $0.group == group || fills($0) })
        else { return nil }
        return group
    }

    /// Distributes a finished batch's output and compute time to the waiting steps that took part
    /// in it.
    package mutating func note(
        _ parts: [Part], outputs: [[UInt8]], took time: Interval, at now: Instant
    ) {
        lastBatch = hasInteractive ? batch(of: parts, took: time, at: now) : nil
        let rowCount = max(1, parts.reduce(0) { $0 + $1.rowCount })
        for index in admitted { entries[index].passedCount += 1 }
        for (part, output) in zip(parts, outputs) {
            entries[part.index].advance(by: part.rowCount, output: output)
            entries[part.index].passedCount = 0
            // Each step is charged for its share of the batch's tokens.
            entries[part.index].microseconds +=
                time.microseconds * UInt64(part.rowCount) / UInt64(rowCount)
        }
    }

    /// Notes that the latest batch's results are ready. For orders, that includes their sampling.
    package mutating func finishBatch(at now: Instant) {
        if let batch = lastBatch.take() { fillerShare.note(batch, at: now) }
    }

    private func batch(of parts: [Part], took time: Interval, at now: Instant) -> FillerShare.Batch
    {
        var batch = FillerShare.Batch(time: time, endedAt: now)
        for part in parts {
            let entry = entries[part.index]
            guard !entry.isFiller else {
                batch.fillerCount += part.rowCount
                continue
            }
            batch.liveCount += part.rowCount
            batch.hasPrompt = batch.hasPrompt || !entry.isShort
            batch.cameAt = min(batch.cameAt, entry.cameAt)
        }
        return batch
    }
}

extension StepGroup {
    /// Whether a step's chain has other stages.
    fileprivate func isPartial(for step: Step) -> Bool { layers.lower > 0 || !step.isLast }
}
