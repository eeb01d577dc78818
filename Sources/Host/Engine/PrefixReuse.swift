import Identity
import Pipelines
import Platform
import Primitives
import Transformers

/// Reusing cached pages: a request need not compute rows that another one of the same client had.
extension StageEngine {
    /// Completes steps as far as their rows are cached.
    func shareRows(_ state: inout State) -> [StageResult] {
        let caches = state.caches
        let complete = state.queue.advance { entry in
            guard let cache = caches[entry.step.request], entry.earlierRowCount == 0 else { return }
            // Recurrent layers may need the rows later, and hashes are no rows. Drafted rows run
            // together: only then can some of them be taken back.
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
        // They took no time, so they would mislead the scheduler's estimates.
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

    /// Keeps the states of recurrent layers where a later request may go on from them: at the end
    /// of a prompt, where it parted from an earlier one, and in between where a text is long.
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

    /// Drops expired pages, and says when the next ones expire.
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
            // Only the last row of a prompt's step is ever asked for at the last stage.
            output: Array(isLast ? output.suffix(rowByteCount) : output))
    }

    /// Keeps a copy of the states behind the last position.
    func keepStates(until moment: Instant) {
        guard kvCache.hasStates else { return }
        kvCache.keepStates(prefix.digests.prefix(kvCache.positionCount), until: moment)
    }

    /// Notes rows that were not run, as long as the states of recurrent layers lack them.
    func noteLateRows(_ rows: ArraySlice<UInt8>) {
        lateRows += rows
        lateRows.removeFirst(lateRows.count - kvCache.lateRowCount * rowByteCount)
    }

    /// Has the rows that the states lack run before a step's own: no states were kept behind them.
    func catchUp(before entry: inout StepQueue.Entry) {
        let rowCount = kvCache.lateRowCount
        guard rowCount > 0 else { return }
        entry.earlierRows = lateRows[...]
        entry.earlierRowCount = rowCount
        lateRows = []
        kvCache.truncate(to: kvCache.positionCount - rowCount)
    }

    /// The request ends: its last page, partly filled, is published too.
    func publishEnd() {
        let (page, rowCount) = kvCache.positionCount.quotientAndRemainder(
            dividingBy: kvCache.pagePositionCount)
        guard rowCount > 0 else { return }
        publish(page, rows: kvCache.positionCount - rowCount..<kvCache.positionCount)
    }
}

extension StageEngine.State {
    /// Remembers until when pages of an ended request are kept.
    mutating func keep(_ origin: Digest, until: Instant) {
        if keptOrigins.count >= Limits.keptEntryCount { keptOrigins = OrderedTable() }
        keptOrigins[origin] = until
    }

    /// Whether pages of the client's earlier requests to the same layers may still be cached.
    func keepsPages(of origin: Digest, at now: Instant) -> Bool {
        guard let until = keptOrigins[origin], now < until else { return false }
        return pool.figures.knownPageCount > 0
    }

    /// Removes steps that came as hashes and whose results are not all cached: the client has to
    /// send the rows themselves.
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

/// The rows of a request so far, as prefix hashes: the keys of the prefix cache. Requests of one
/// client to the same layers share pages as long as their rows are equal.
struct RowPrefix {
    /// Hash of what all requests of one client to the same layers have in common.
    let origin: Digest
    private var hashes: PrefixHashes
    /// By position: a hash of all rows up to that one. Empty if the cache came from another node.
    private(set) var digests: [Digest] = []

    /// - Parameter isLong: whether the rotary factors for long texts are used: equal rows have
    ///   other results then.
    init(
        _ request: RequestID, model: Digest, layers: LayerRange, activations: ActivationFormat,
        isLong: Bool
    ) {
        hashes = PrefixHashes(
            entry: request.entry, model: model, layer: layers.lower, activations: activations)
        let end = Digest.of(hashes.origin, layers.upper, for: .prefix)
        origin = isLong ? Digest.of(end, 1, for: .prefix) : end
    }

    /// The hashes of a step's rows, which replace those from its position on.
    mutating func add(_ step: Step) -> [Digest] {
        guard step.position <= digests.count else { return [] }
        truncate(to: step.position)
        hashes.add(step)
        for hash in hashes.digests[step.position...] {
            // With the client's origin: nobody finds pages by the hashes of another client's rows.
            digests.append(Digest.of(origin.bytes + hash.bytes, for: .prefix))
        }
        return Array(digests[step.position...])
    }

    /// Removes the rows from `position` on.
    mutating func truncate(to position: Int) {
        hashes.truncate(to: position)
        digests.removeLast(max(0, digests.count - position))
    }
}

/// The outputs of a request's last rows: as many as a page that several steps fill, and some more,
/// since a step may overwrite rows of the one before.
struct RecentOutput {
    private let rowByteCount: Int
    private let rowCountMaximum: Int
    private var bytes: [UInt8] = []
    /// Position after the last row.
    private var end = 0

    init(rowByteCount: Int, pageSize: Int) {
        self.rowByteCount = rowByteCount
        rowCountMaximum = pageSize + Limits.shortStepRowCount
    }

    /// Adds the outputs of the last of these rows: a step may want none for its first rows.
    mutating func note(_ output: some Collection<UInt8>, of rows: Range<Int>) {
        truncate(to: rows.lowerBound)
        if end != rows.lowerBound || output.count != rows.count * rowByteCount { bytes = [] }
        bytes += output
        end = rows.upperBound
    }

    /// Drops rows that no unfinished page needs.
    mutating func trim() {
        let surplus = bytes.count / max(1, rowByteCount) - rowCountMaximum
        // Several at a time, because the rest has to move.
        if surplus >= Limits.shortStepRowCount { bytes.removeFirst(surplus * rowByteCount) }
    }

    /// Removes the rows from `position` on.
    mutating func truncate(to position: Int) {
        guard position < end else { return }
        bytes.removeLast(min(bytes.count, (end - position) * rowByteCount))
        end = position
    }

    /// The outputs of the last of these rows, as far as they are known.
    func output(of rows: Range<Int>) -> ArraySlice<UInt8> {
        let upper = bytes.count - (end - rows.upperBound) * rowByteCount
        guard rows.upperBound <= end, upper > 0 else { return [] }
        return bytes[max(0, upper - rows.count * rowByteCount)..<upper]
    }
}
