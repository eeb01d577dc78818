internal import Primitives

/// The memory available for keeping sent activations for replay after a failover, in bytes.
struct RowBudget: Hashable, Sendable {
    var perRequest: Int
    /// The bytes still free, across all requests, for keeping sent activations for failover replay.
    var left: Int
}

/// The activations that a stage or the entry has sent for a request, kept so that they can be
/// resent to a replacement of the recipient.
///
/// They are stored in position order. The oldest are evicted when the memory budget is exceeded.
struct ReplayBuffer: Sendable {
    /// One step's outgoing activations, as kept in the buffer for replay after a failover.
    private struct Part: Sendable {
        /// The number of the step that buffered activations came from; nil if they were recomputed
        /// in a failover replay.
        var index: Int?
        var position: Int
        var rowCount: Int
        var resultCount: Int
        var stageMicroseconds: [UInt32]
        var rows: [UInt8]
        /// The compactly encoded token embeddings kept with buffered activations: none, or one per
        /// token.
        var embeddings: [PackedRow]

        var end: Int { position + rowCount }

        /// Discards one buffered step's activations from token position `position` on. A step sent
        /// to the entry holds only its trailing `resultCount` tokens.
        mutating func cut(at position: Int, toEntry: Bool) {
            let heldCount = toEntry ? resultCount : rowCount
            let leftCount = max(0, heldCount - (end - position))
            if heldCount > 0 {
                rows.removeLast((heldCount - leftCount) * (rows.count / heldCount))
            }
            rowCount = position - self.position
            embeddings = Array(embeddings.prefix(rowCount))
            resultCount = toEntry ? leftCount : min(resultCount, rowCount)
        }
    }

    private var parts: [Part] = []
    /// Recent decoding steps as they were sent, before a later step overwrote some or all of their
    /// rows. Every stage runs every step, so they may have to be resent.
    private var overwritten = OrderedTable<Int, Part>()
    private(set) var byteCount = 0
    /// How much has been evicted from the activations kept for failover replay: the end of the
    /// evicted token positions, and the last evicted step.
    private var forgottenPosition = 0
    private var forgottenIndex = -1
    private(set) var hop: StageHop
    /// The next token position whose activations are to be replayed to a replacement stage.
    private var cursor = 0
    /// The end position of each message of replayed activations that the replacement stage has not
    /// confirmed yet, oldest first.
    private var replayEnds: [Int] = []
    /// The token position up to which a replacement stage has confirmed replayed activations.
    private var confirmedPosition = 0
    /// Whether replayed activations are divided only where steps end, and so never within an image.
    private let keepsStepsWhole: Bool

    init(hop: StageHop, keepsStepsWhole: Bool) {
        (self.hop, self.keepsStepsWhole) = (hop, keepsStepsWhole)
    }

    private var end: Int { parts.last?.end ?? forgottenPosition }

    /// Whether the activations of every step that the next stage still has to run are buffered.
    var hasSteps: Bool { forgottenIndex < hop.resumeIndex }
    /// Whether all activations that a replacement stage still needs to rebuild its KV cache are
    /// buffered.
    var hasReplays: Bool { hop.replayPosition <= cursor || forgottenPosition <= cursor }
    /// The number of the newest step whose activations are buffered for failover replay.
    var lastIndex: Int? { parts.last?.index }

    /// Buffers a step's activations for failover replay, replacing any at the same token positions.
    mutating func keep(_ step: Step, _ budget: inout RowBudget) {
        let before = byteCount
        keep(step, limit: min(budget.perRequest, before + budget.left))
        budget.left -= byteCount - before
    }

    private mutating func keep(_ step: Step, limit: Int) {
        cut(at: step.position)
        if let index = overwritten.keys.last(where: { $0 <= step.index - Limits.stepsQueued }) {
            forgetSteps(through: index)
        }
        // The entry receives only the results that it asked for, so there can be gaps.
        let isNext = hop.record == nil ? end <= step.position : end == step.position
        guard isNext else { return forget(parts.count, and: step) }
        var (count, left) = (0, byteCount + step.rows.count)
        while left > limit, count < parts.count {
            left -= parts[count].rows.count
            count += 1
        }
        guard left <= limit else { return forget(parts.count, and: step) }
        if count > 0 { forget(count, and: nil) }
        byteCount += step.rows.count
        parts.append(
            Part(
                index: step.isReplay ? nil : step.index, position: step.position,
                rowCount: step.rowCount, resultCount: step.resultCount,
                stageMicroseconds: step.stageMicroseconds, rows: step.rows,
                embeddings: step.embeddings))
    }

    /// Discards the buffered activations from token position `position` on, which belong to
    /// rejected draft tokens.
    mutating func cut(at position: Int) {
        for part in parts.reversed().prefix(while: { $0.end > position }) {
            guard let index = part.index, !overwritten.contains(index) else { continue }
            if part.rowCount <= Limits.shortStepRowCount {
                overwritten[index] = part
                byteCount += part.rows.count
            } else if part.position >= position {
                forgetSteps(through: index)
            }
        }
        while let last = parts.last, last.position >= position {
            byteCount -= last.rows.count
            parts.removeLast()
        }
        guard var last = parts.popLast() else { return }
        byteCount -= last.rows.count
        if position < last.end { last.cut(at: position, toEntry: hop.record == nil) }
        byteCount += last.rows.count
        parts.append(last)
    }

    /// Evicts the oldest `count` steps from the activations kept for failover replay, and records
    /// `step` as evicted without buffering it.
    private mutating func forget(_ count: Int, and step: Step?) {
        for part in parts[..<count] {
            byteCount -= part.rows.count
            forgottenIndex = max(forgottenIndex, part.index ?? -1)
            forgottenPosition = part.end
        }
        parts.removeFirst(count)
        if let step {
            forgottenIndex = max(forgottenIndex, step.isReplay ? -1 : step.index)
            forgottenPosition = step.end
        }
        forgetSteps(through: forgottenIndex)
    }

    /// Gives up on resending the steps up to `index`.
    private mutating func forgetSteps(through index: Int) {
        forgottenIndex = max(forgottenIndex, index)
        while let oldest = overwritten.keys.first, oldest <= index {
            byteCount -= overwritten.remove(oldest)?.rows.count ?? 0
        }
    }

    /// Starts the buffer of activations for failover replay in the middle of a request, after
    /// positions that another node buffered.
    mutating func begin(position: Int, index: Int) {
        forgottenPosition = position
        forgottenIndex = index - 1
    }

    /// Points the buffered activations at a replacement stage, and restarts their replay at
    /// position 0.
    mutating func aim(at hop: StageHop) {
        self.hop = hop
        (cursor, confirmedPosition) = (0, 0)
        replayEnds = []
    }

    /// The steps whose activations are still buffered for resending, from step number `first` on.
    func steps(of request: RequestID, seat: Int, from first: Int, areWhole: Bool) -> [Step] {
        // The steps needed are the newest ones, so search from the end.
        var found = areWhole ? overwritten : OrderedTable()
        for part in parts.reversed() {
            guard let index = part.index, index >= first else { break }
            if !found.contains(index) { found[index] = part }
        }
        return zip(found.keys, found.values).filter { $0.0 >= first }.map { index, part in
            var step = Step(
                request: request, seat: seat, index: index, position: part.position,
                rowCount: part.rowCount, resultCount: part.resultCount,
                stageMicroseconds: part.stageMicroseconds, rows: part.rows)
            step.embeddings = part.embeddings
            return step
        }
    }

    /// The next message of buffered activations from which a replacement stage rebuilds its KV
    /// cache; nil if too many are unconfirmed, the activations have not arrived yet, or the replay
    /// is complete.
    mutating func nextReplay(of request: RequestID, seat: Int) -> Step? {
        let limit = min(end, hop.replayPosition)
        // The entry gets no replays.
        guard hop.record != nil, cursor < limit,
            replayEnds.count < PipelineSettings.replayWindowCount,
            let first = partIndex(at: cursor)
        else { return nil }
        let rowByteCount = parts[first].rows.count / parts[first].rowCount
        let rowLimit = min(
            Limits.rowsPerStep, max(1, PipelineSettings.replayByteCount / rowByteCount))
        let start = cursor
        var stop = min(limit, start + rowLimit)
        if keepsStepsWhole {
            let ends = parts[first...].lazy.map(\.end).prefix { [stop] in $0 <= stop }
            stop = min(limit, ends.max() ?? parts[first].end)
            // Whole steps may be large, so their bytes count against the window too.
            let windowByteCount =
                PipelineSettings.replayWindowCount * PipelineSettings.replayByteCount
            guard replayEnds.isEmpty || (stop - confirmedPosition) * rowByteCount <= windowByteCount
            else { return nil }
        }
        var (rows, embeddings) = ([UInt8](), [PackedRow]())
        for part in parts[first...] {
            let wanted = min(part.end, stop)
            guard wanted > cursor else { break }
            let lower = (cursor - part.position) * rowByteCount
            rows += part.rows[lower..<(wanted - part.position) * rowByteCount]
            embeddings += part.embeddings.dropFirst(cursor - part.position).prefix(wanted - cursor)
            cursor = wanted
        }
        replayEnds.append(cursor)
        var replay = Step(
            request: request, seat: seat, index: hop.resumeIndex, position: start,
            rowCount: cursor - start, resultCount: 0, rows: rows, isReplay: true)
        if embeddings.count == replay.rowCount { replay.embeddings = embeddings }
        return replay
    }

    /// Records that a replacement stage has rebuilt its KV cache for all positions below
    /// `position`.
    mutating func confirm(upTo position: Int) {
        confirmedPosition = replayEnds.last { $0 <= position } ?? confirmedPosition
        replayEnds.removeAll { $0 <= position }
    }

    private func partIndex(at position: Int) -> Int? {
        var (low, high) = (0, parts.count)
        while low < high {
            let middle = (low + high) / 2
            if parts[middle].end <= position { low = middle + 1 } else { high = middle }
        }
        return low < parts.count ? low : nil
    }
}
