import Identity
import Pipelines
import Platform
import Primitives
import Transformers

/// The prefix cache: a request skips tokens that another request of the same client has computed.
extension StageEngine {
    /// Skips the tokens of a stage's waiting steps that are in the prefix cache, and returns the
    /// results of the steps that need no more computation.
    func shareRows(_ state: inout State) -> [StageResult] {
        let caches = state.caches
        let complete = state.queue.advance { entry in
            guard let cache = caches[entry.step.request], entry.earlierRowCount == 0 else { return }
            // Recurrent layers may need the activations later, which a hashed step lacks. Draft
            // tokens must run together, or they could not be rolled back individually.
            let mayHaveDrafts = entry.step.resultCount > (cache.isDecoding ? 0 : 1)
            let isShared = !cache.kvCache.hasStates || !entry.step.isHashed && !mayHaveDrafts
            while isShared, entry.leftCount > 0 {
                let rows = entry.rowCount..<entry.step.rowCount
                let first = entry.step.position + entry.rowCount
                guard
                    let found = cache.kvCache.share(
                        entry.digests.dropFirst(entry.rowCount),
                        silentCount: rows.count - entry.outputPlace(of: rows).count,
                        rowByteCount: cache.rowByteCount)
                else { break }
                cache.recent.note(found.output, of: first..<first + found.rowCount)
                cache.recent.trim()
                if cache.kvCache.hasStates {
                    cache.noteLateRows(
                        entry.nextRows(found.rowCount, rowByteCount: cache.rowByteCount))
                }
                entry.rowCount += found.rowCount
                entry.output += found.output
            }
            if entry.leftCount > 0, !entry.step.isHashed { cache.catchUp(before: &entry) }
        }
        // These steps took no time, so they would skew the scheduler's estimates.
        for entry in complete { state.scheduler.remove(entry.step.request) }
        return complete.map { answer($0, caches[$0.step.request]) }
    }

    /// Adds the KV pages that a batch has just filled to the prefix cache, and a prompt's last page
    /// as far as it goes. A request that has waited for those tokens takes them in the next round.
    func publish(_ parts: [StepQueue.Part], _ outputs: [[UInt8]], _ state: inout State) {
        for (part, output) in zip(parts, outputs) where !part.isEarlier {
            let entry = state.queue.entries[part.index]
            guard let cache = state.caches[entry.step.request] else { continue }
            let end = entry.step.position + entry.rowCount
            cache.recent.note(output, of: end - part.rowCount..<end)
            let size = cache.kvCache.pagePositionCount
            for index in (end - part.rowCount) / size..<end / size {
                cache.publish(index, rows: index * size..<(index + 1) * size)
            }
            if cache.sharesEveryToken(of: entry.step), end % size > 0 {
                cache.publish(end / size, rows: end - end % size..<end, isGrowing: true)
            }
            cache.recent.trim()
        }
    }

    /// Saves snapshots of recurrent layers' state in the prefix cache, at points where a later
    /// request may resume: at the end of a prompt, where the prompt diverged from an earlier one,
    /// and at intervals in long sequences.
    func keepStates(_ parts: [StepQueue.Part], _ state: inout State) {
        for part in parts {
            let entry = state.queue.entries[part.index]
            guard let cache = state.caches[entry.step.request], cache.kvCache.hasStates,
                cache.allowsPrefixCache, cache.keepTime > .zero
            else { continue }
            let end = cache.kvCache.positionCount
            let interval = Limits.keptStateInterval
            let endsPrompt =
                !cache.hasKeptPrompt && entry.leftCount == 0 && entry.step.resultCount > 0
            let hasCaughtUp = part.isEarlier && entry.earlierRowCount == 0
            if endsPrompt { cache.hasKeptPrompt = true }
            if endsPrompt || hasCaughtUp || end / interval > (end - part.rowCount) / interval {
                cache.keepStates(until: clock() + cache.keepTime)
            }
        }
    }

    /// Evicts expired KV pages from the prefix cache, and returns when to check again.
    func forget(_ state: inout State) -> ComputeRound {
        guard let next = state.pool.nextForgetting else { return .rest }
        let now = clock()
        guard next <= now else { return .wait(until: next) }
        state.pool.forget(at: now)
        return .again
    }
}

extension StageEngine.RequestCache {
    /// Whether other requests can go on from any token of a step. A response's tokens are too
    /// rarely shared, and recurrent layers would need their state too.
    func sharesEveryToken(of step: Step) -> Bool {
        let isResponse =
            isDecoding && step.resultCount > 0 && step.rowCount <= Limits.shortStepRowCount
        return !isResponse && !kvCache.hasStates
    }

    /// Adds one page of a request's KV cache to the prefix cache, if the prefix hashes of all its
    /// tokens are known.
    func publish(_ page: Int, rows: Range<Int>, isGrowing: Bool = false) {
        guard prefix.digests.count >= rows.upperBound else { return }
        let output = recent.output(of: rows)
        kvCache.publish(
            page: page, digests: Array(prefix.digests[rows]),
            // The last stage is only ever asked for the final token of a prompt step.
            output: Array(isLast ? output.suffix(rowByteCount) : output), isGrowing: isGrowing)
    }

    /// Saves a snapshot of a request's recurrent layer state, as of its latest token, in the prefix
    /// cache until the given time.
    func keepStates(until moment: Instant) {
        guard kvCache.hasStates else { return }
        var digests = prefix.digests.prefix(kvCache.positionCount)
        // Rejected drafts have no tags, but the snapshot can resume before them.
        let untaggedCount = kvCache.positionCount - digests.count
        if prefix.isTagged, untaggedCount <= Limits.shortStepRowCount, let last = digests.last {
            digests += repeatElement(Digest.of(last.bytes, for: .prefix), count: untaggedCount)
        }
        kvCache.keepStates(digests, until: moment)
    }

    /// Saves the input activations of tokens that a prefix cache hit skipped. Recurrent layers must
    /// still run those tokens unless a snapshot of their state covers them.
    func noteLateRows(_ rows: ArraySlice<UInt8>) {
        lateRows += rows
        lateRows.removeFirst(lateRows.count - kvCache.lateRowCount * rowByteCount)
    }

    /// Schedules the tokens that a prefix cache hit skipped to run before a step's own, if no
    /// snapshot of the recurrent layers' state covers them.
    func catchUp(before entry: inout StepQueue.Entry) {
        let rowCount = kvCache.lateRowCount
        guard rowCount > 0 else { return }
        entry.earlierRows = lateRows[...]
        entry.earlierRowCount = rowCount
        lateRows = []
        kvCache.truncate(to: kvCache.positionCount - rowCount)
    }

    /// Adds the pages that no batch has published to the prefix cache: those that were restored or
    /// tagged later, and the last one, which is partly filled.
    func publishRest() {
        let (count, size) = (
            min(kvCache.positionCount, prefix.digests.count), kvCache.pagePositionCount
        )
        for start in stride(from: 0, to: count, by: size) {
            publish(start / size, rows: start..<min(start + size, count))
        }
    }
}

extension StageEngine.State {
    /// Records when the KV pages that a client's finished request left in the prefix cache expire.
    mutating func keep(_ origin: Digest, until: Instant) {
        if keptOrigins.count >= Limits.keptEntryCount { keptOrigins = OrderedTable() }
        keptOrigins[origin] = until
    }

    /// Whether the prefix cache may still hold KV pages from a client's earlier requests to the
    /// same layers.
    func keepsPages(of origin: Digest, at now: Instant) -> Bool {
        guard let until = keptOrigins[origin], now < until else { return false }
        return pool.figures.knownPageCount > 0
    }

    /// Dequeues the steps that were sent as hashes instead of activations and missed the prefix
    /// cache. The client has to resend them with the activations.
    mutating func takeUnknown() -> [StageResult] {
        queue.takeHashed().map { step in
            let cache = caches[step.request]
            if takeBack(step.request, to: step.position) {
                cache?.recent.truncate(to: step.position)
            }
            scheduler.remove(step.request)
            return .rowsNotKnown(step)
        }
    }
}

/// A stage's output activations for a request's latest tokens, kept until they are added to the
/// prefix cache with their KV page. It holds a page's worth, because several steps may fill one
/// page, plus a margin, because a step may overwrite tokens of the previous one.
struct RecentOutput {
    private let rowByteCount: Int
    private let rowCountMaximum: Int
    private var bytes: [UInt8] = []
    /// The sequence position after the last token whose output activations are buffered for the
    /// prefix cache.
    private var end = 0

    init(rowByteCount: Int, pageSize: Int) {
        self.rowByteCount = rowByteCount
        rowCountMaximum = pageSize + Limits.shortStepRowCount
    }

    /// Buffers a stage's output activations for the token positions `rows`, for the prefix cache.
    /// They may cover only the end of the range, because a step need not request outputs for its
    /// first tokens.
    mutating func note(_ output: some Collection<UInt8>, of rows: Range<Int>) {
        truncate(to: rows.lowerBound)
        if end != rows.lowerBound || output.count != rows.count * rowByteCount { bytes = [] }
        bytes += output
        end = rows.upperBound
    }

    /// Drops the buffered output activations that are too old to belong to a KV page that has yet
    /// to enter the prefix cache.
    mutating func trim() {
        let surplus = bytes.count / max(1, rowByteCount) - rowCountMaximum
        // Drop several at a time, because the rest has to be moved.
        if surplus >= Limits.shortStepRowCount { bytes.removeFirst(surplus * rowByteCount) }
    }

    /// Drops a request's buffered output activations from `position` on, when those tokens are
    /// rolled back or overwritten.
    mutating func truncate(to position: Int) {
        guard position < end else { return }
        bytes.removeLast(min(bytes.count, (end - position) * rowByteCount))
        end = position
    }

    /// A stage's buffered output activations for the token positions `rows`. They may cover only
    /// the end of the range.
    func output(of rows: Range<Int>) -> ArraySlice<UInt8> {
        let upper = bytes.count - (end - rows.upperBound) * rowByteCount
        guard rows.upperBound <= end, upper > 0 else { return [] }
        return bytes[max(0, upper - rows.count * rowByteCount)..<upper]
    }
}
