import Identity
import Pipelines
import Platform
import Primitives
import Transformers

/// The prefix cache: a request skips tokens that another request of the same client has computed.
extension StageEngine {
    /// Advances steps over their cached tokens, and returns the results of those that are complete.
    func shareRows(_ state: inout State) -> [StageResult] {
        let caches = state.caches
        let complete = state.queue.advance { entry in
            guard let cache = caches[entry.step.request], entry.earlierRowCount == 0 else { return }
            // Recurrent layers may need the activations later, which a hashed step lacks. Draft
            // tokens must run together, or they could not be rolled back individually.
            let isShared =
                !cache.kvCache.hasStates || !entry.step.isHashed && entry.step.resultCount <= 1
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
        return complete.map(answer)
    }

    /// Puts the pages that a batch filled into the prefix cache.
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
            cache.recent.trim()
        }
    }

    /// Snapshots recurrent state at points where a later request may resume: at the end of a
    /// prompt, where the prompt diverged from an earlier one, and at intervals in long sequences.
    func keepStates(_ parts: [StepQueue.Part], _ state: inout State) {
        guard keepTime > .zero else { return }
        for part in parts {
            let entry = state.queue.entries[part.index]
            guard let cache = state.caches[entry.step.request], cache.kvCache.hasStates,
                cache.allowsPrefixCache
            else { continue }
            let end = cache.kvCache.positionCount
            let interval = Limits.keptStateInterval
            let endsPrompt =
                !cache.hasKeptPrompt && entry.leftCount == 0 && entry.step.resultCount > 0
            let hasCaughtUp = part.isEarlier && entry.earlierRowCount == 0
            if endsPrompt { cache.hasKeptPrompt = true }
            if endsPrompt || hasCaughtUp || end / interval > (end - part.rowCount) / interval {
                cache.keepStates(until: SystemClock.now() + keepTime)
            }
        }
    }

    /// Evicts expired pages, and returns when to check again.
    func forget(_ state: inout State) -> ComputeRound {
        guard let next = state.pool.nextForgetting else { return .rest }
        let now = SystemClock.now()
        guard next <= now else { return .wait(until: next) }
        state.pool.forget(at: now)
        return .again
    }
}

extension StageEngine.RequestCache {
    /// Puts a page into the prefix cache, if the hashes of all of its rows are known.
    func publish(_ page: Int, rows: Range<Int>) {
        guard prefix.digests.count >= rows.upperBound else { return }
        let output = recent.output(of: rows)
        kvCache.publish(
            page: page, digests: Array(prefix.digests[rows]),
            // The last stage is only ever asked for the final token of a prompt step.
            output: Array(isLast ? output.suffix(rowByteCount) : output))
    }

    /// Snapshots the recurrent state after the last position.
    func keepStates(until moment: Instant) {
        guard kvCache.hasStates else { return }
        kvCache.keepStates(prefix.digests.prefix(kvCache.positionCount), until: moment)
    }

    /// Saves the activations of skipped tokens for as long as the recurrent state lacks them.
    func noteLateRows(_ rows: ArraySlice<UInt8>) {
        lateRows += rows
        lateRows.removeFirst(lateRows.count - kvCache.lateRowCount * rowByteCount)
    }

    /// Schedules the tokens missing from the recurrent state to run before the step's own, because
    /// no snapshot covers them.
    func catchUp(before entry: inout StepQueue.Entry) {
        let rowCount = kvCache.lateRowCount
        guard rowCount > 0 else { return }
        entry.earlierRows = lateRows[...]
        entry.earlierRowCount = rowCount
        lateRows = []
        kvCache.truncate(to: kvCache.positionCount - rowCount)
    }

    /// Publishes the last, partly filled page when the request ends.
    func publishEnd() {
        let (page, rowCount) = kvCache.positionCount.quotientAndRemainder(
            dividingBy: kvCache.pagePositionCount)
        guard rowCount > 0 else { return }
        publish(page, rows: kvCache.positionCount - rowCount..<kvCache.positionCount)
    }
}

extension StageEngine.State {
    /// Records when the cached pages of a finished request expire.
    mutating func keep(_ origin: Digest, until: Instant) {
        if keptOrigins.count >= Limits.keptEntryCount { keptOrigins = OrderedTable() }
        keptOrigins[origin] = until
    }

    /// Whether pages of the client's earlier requests to the same layers may still be cached.
    func keepsPages(of origin: Digest, at now: Instant) -> Bool {
        guard let until = keptOrigins[origin], now < until else { return false }
        return pool.figures.knownPageCount > 0
    }

    /// Removes hashed steps whose results are not fully cached. The client has to resend them with
    /// the activations.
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

/// The prefix hashes of a request's activations, which are the keys of the prefix cache. Requests
/// from one client to the same layers share pages as far as their activations are equal.
struct RowPrefix {
    /// The hash shared by all requests from one client to the same layers.
    let origin: Digest
    private var hashes: PrefixHashes
    /// For each position, the hash of all activations up to it. Empty for a migrated cache.
    private(set) var digests: [Digest] = []

    /// - Parameter isLong: whether the long-context RoPE factors apply, which give different
    ///   results for the same activations.
    init(
        _ request: RequestID, model: Digest, layers: LayerRange, activations: ActivationFormat,
        isLong: Bool
    ) {
        hashes = PrefixHashes(
            entry: request.entry, model: model, layer: layers.lower, activations: activations)
        let end = Digest.of(hashes.origin, layers.upper, for: .prefix)
        origin = isLong ? Digest.of(end, 1, for: .prefix) : end
    }

    /// Hashes a step's activations, replacing the hashes from its position on, and returns them.
    mutating func add(_ step: Step) -> [Digest] {
        guard step.position <= digests.count else { return [] }
        truncate(to: step.position)
        hashes.add(step)
        for hash in hashes.digests[step.position...] {
            // Mix in the origin, so that no client can look up pages with another client's hashes.
            digests.append(Digest.of(origin.bytes + hash.bytes, for: .prefix))
        }
        return Array(digests[step.position...])
    }

    /// Removes the hashes from `position` on.
    mutating func truncate(to position: Int) {
        hashes.truncate(to: position)
        digests.removeLast(max(0, digests.count - position))
    }
}

/// The outputs of a request's most recent tokens. It holds a page's worth, because several steps
/// may fill one page, plus a margin, because a step may overwrite tokens of the previous one.
struct RecentOutput {
    private let rowByteCount: Int
    private let rowCountMaximum: Int
    private var bytes: [UInt8] = []
    /// The position after the last token.
    private var end = 0

    init(rowByteCount: Int, pageSize: Int) {
        self.rowByteCount = rowByteCount
        rowCountMaximum = pageSize + Limits.shortStepRowCount
    }

    /// Appends the outputs for `rows`. They may cover only the end of the range, because a step
    /// need not request outputs for its first tokens.
    mutating func note(_ output: some Collection<UInt8>, of rows: Range<Int>) {
        truncate(to: rows.lowerBound)
        if end != rows.lowerBound || output.count != rows.count * rowByteCount { bytes = [] }
        bytes += output
        end = rows.upperBound
    }

    /// Drops the outputs that no unfinished page needs.
    mutating func trim() {
        let surplus = bytes.count / max(1, rowByteCount) - rowCountMaximum
        // Drop several at a time, because the rest has to be moved.
        if surplus >= Limits.shortStepRowCount { bytes.removeFirst(surplus * rowByteCount) }
    }

    /// Removes the outputs from `position` on.
    mutating func truncate(to position: Int) {
        guard position < end else { return }
        bytes.removeLast(min(bytes.count, (end - position) * rowByteCount))
        end = position
    }

    /// The known outputs for `rows`, which may cover only the end of the range.
    func output(of rows: Range<Int>) -> ArraySlice<UInt8> {
        let upper = bytes.count - (end - rows.upperBound) * rowByteCount
        guard rows.upperBound <= end, upper > 0 else { return [] }
        return bytes[max(0, upper - rows.count * rowByteCount)..<upper]
    }
}
