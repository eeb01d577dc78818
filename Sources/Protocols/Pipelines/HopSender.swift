internal import Identity
internal import Primitives

/// The sending side of a hop. It sends a request's activations to the next stage and buffers them,
/// so that they can be replayed to a replacement of that stage.
///
/// The entry has a sender for the first stage, and each stage has one for the next. The last
/// stage's sender returns results to the entry.
struct HopSender: Sendable {
    private let request: RequestID
    /// The number, within a request, of the stage that sends activations onward; 0 for the entry.
    private let seat: Int
    private var kept: ReplayBuffer
    /// The prefix cache hashes of a request's activations so far, while the next stage is sent
    /// those hashes instead of the activations.
    private var hashes: PrefixHashes?
    /// Whether the next stage may still ask for activations that it got only as prefix cache
    /// hashes.
    private var hasHashed = false
    private var packer: RowPacker
    /// The number of tokens for which the next stage got only prefix cache hashes and has not asked
    /// for the activations.
    private(set) var cachedRowCount = 0

    init(
        _ request: RequestID, seat: Int, hop: StageHop, precision: Precision,
        hasImageValues: Bool
    ) {
        packer = RowPacker(precision.activations, hasImageValues: hasImageValues)
        self.request = request
        self.seat = seat
        kept = ReplayBuffer(hop: hop, keepsStepsWhole: hasImageValues)
    }

    var hop: StageHop { kept.hop }
    var keptByteCount: Int { kept.byteCount }

    var isHashing: Bool { hashes != nil }

    /// Starts an empty table of the token embeddings cached at a new first stage, of the size that
    /// it granted; nil if that stage does not read packed activations.
    mutating func beginTable(byteCount: Int?) { packer.beginTable(byteCount: byteCount) }

    /// Allows prefix cache hashes to be sent to the next stage instead of activations, starting at
    /// position 0.
    mutating func beginHashing(_ hashes: PrefixHashes) { self.hashes = hashes }

    /// Starts sending a request's activations midway, after a migration: another node sent those
    /// before this position and step.
    mutating func begin(position: Int, index: Int) { kept.begin(position: position, index: index) }

    /// Keeps a step's activations, which have already been sent on, for replay after a failover.
    mutating func keep(_ step: Step, _ budget: inout RowBudget) { kept.keep(step, &budget) }

    /// Discards the activations kept for failover replay from token position `position` on.
    mutating func cut(at position: Int) { kept.cut(at: position) }

    /// The steps whose activations are still buffered for resending, from step number `index` on.
    func steps(from index: Int) -> [Step] { kept.steps(of: request, seat: seat, from: index) }

    // MARK: sending

    /// Buffers a step's activations for failover, and sends them unless the next stage already has
    /// them.
    ///
    /// - Parameters:
    ///   - mayBeCached: Whether the next stage may have cached the prefix up to the end of this
    ///     step.
    ///   - isHeldBack: Whether there is currently no next stage to send to.
    /// - Returns: The number of tokens that were sent as prefix cache hashes.
    mutating func send(
        _ step: Step, mayBeCached: Bool, isHeldBack: Bool = false, _ budget: inout RowBudget,
        into outgoing: inout MessageQueue
    ) -> Int {
        kept.keep(step, &budget)
        let step = hashed(step, mayBeCached && !isHeldBack && hop.record != nil)
        guard !isHeldBack, !step.isReplay, step.index >= hop.resumeIndex else { return 0 }
        put(step, into: &outgoing)
        cachedRowCount += step.hashes.count
        return step.hashes.count
    }

    /// Redirects a request's activations to a new next stage and resends those that it lacks.
    /// Returns false if they are no longer buffered.
    mutating func aim(at hop: StageHop, into outgoing: inout MessageQueue) -> Bool {
        kept.aim(at: hop)
        packer.forgetSentRows()
        (hashes, hasHashed) = (nil, false)
        guard kept.hasSteps, kept.hasReplays else { return false }
        for step in steps(from: hop.resumeIndex) { put(step, into: &outgoing) }
        return replay(into: &outgoing)
    }

    /// Replays buffered activations so that a replacement stage can rebuild its KV cache, up to the
    /// limit on unconfirmed messages. Returns false if they are no longer buffered.
    mutating func replay(into outgoing: inout MessageQueue) -> Bool {
        guard kept.hasReplays else { return false }
        while let step = kept.nextReplay(of: request, seat: seat) { put(step, into: &outgoing) }
        return true
    }

    /// Records that a replacement stage has rebuilt its KV cache up to `position`, and replays more
    /// activations to it. Returns false if they are no longer buffered.
    mutating func confirmReplay(upTo position: Int, into outgoing: inout MessageQueue) -> Bool {
        kept.confirm(upTo: position)
        return replay(into: &outgoing)
    }

    /// The outcome of the next stage asking for a step's activations after a prefix cache miss.
    enum WishOutcome {
        case sent
        /// The next stage asked for activations after a prefix cache miss, but no step that it got
        /// only as hashes is outstanding.
        case unasked
        case notKept
    }

    /// Handles a prefix cache miss at the next stage: resends step `index` and all later steps with
    /// their activations, and stops sending hashes in their place.
    mutating func sendRows(from index: Int, into outgoing: inout MessageQueue) -> WishOutcome {
        guard hasHashed else { return .unasked }
        (hashes, hasHashed) = (nil, false)
        let steps = steps(from: index)
        guard let first = steps.first, first.index == index else { return .notKept }
        cachedRowCount = first.position
        for step in steps { put(step, into: &outgoing) }
        return .sent
    }

    /// Replaces a step's activations with prefix cache hashes if the next stage may have it cached
    /// and all earlier steps were sent as hashes too.
    private mutating func hashed(_ step: Step, _ mayBeCached: Bool) -> Step {
        guard mayBeCached, !step.isReplay, hashes?.digests.count == step.position,
            kept.lastIndex == step.index
        else {
            hashes = nil
            return step
        }
        hashes?.add(step)
        hasHashed = true
        return step.hashed(Array(hashes?.digests[step.position...] ?? []))
    }

    private mutating func put(_ step: Step, into outgoing: inout MessageQueue) {
        let isDone = hop.record == nil
        for message in packer.encode(step, isDone: isDone) {
            outgoing.send(
                message, to: hop.record?.id ?? request.entry, priority: .activation,
                isUrgent: step.resultCount > 0)
        }
    }
}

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

    /// The buffered steps that a new next stage must run as live steps, rather than only to rebuild
    /// its KV cache.
    func steps(of request: RequestID, seat: Int) -> [Step] {
        steps(of: request, seat: seat, from: hop.resumeIndex)
    }

    /// The steps whose activations are still buffered for resending, from step number `first` on.
    func steps(of request: RequestID, seat: Int, from first: Int) -> [Step] {
        // The steps needed are the newest ones, so search from the end.
        var found: [Step] = []
        for part in parts.reversed() {
            guard let index = part.index, index >= first else { break }
            var step = Step(
                request: request, seat: seat, index: index, position: part.position,
                rowCount: part.rowCount, resultCount: part.resultCount,
                stageMicroseconds: part.stageMicroseconds, rows: part.rows)
            step.embeddings = part.embeddings
            found.append(step)
        }
        return found.reversed()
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
