internal import Identity
internal import Primitives

/// The sending end of a hop: it sends a request's rows to the next stage, keeps them, and sends
/// them again to whoever takes that stage's place.
///
/// The entry has one towards the first stage, each stage one towards the stage behind it, and the
/// last stage one towards the entry.
struct HopSender: Sendable {
    private let request: RequestID
    /// The sender's own seat; 0 is the entry's.
    private let seat: Int
    private var kept: ReplayBuffer
    /// Of all rows so far, while the next stage gets hashes in place of rows.
    private var hashes: PrefixHashes?
    /// Whether the next stage may yet want rows that it only got the hashes of.
    private var hasHashed = false
    private var packer: RowPacker
    /// Rows for which their hashes were enough.
    private(set) var cachedRowCount = 0

    init(_ request: RequestID, seat: Int, hop: StageHop, activations: ActivationFormat) {
        packer = RowPacker(activations)
        self.request = request
        self.seat = seat
        kept = ReplayBuffer(hop: hop)
    }

    var hop: StageHop { kept.hop }
    var keptByteCount: Int { kept.byteCount }

    var isHashing: Bool { hashes != nil }

    /// The size of the first stage's embedding table; nil if it does not read packed steps.
    mutating func beginTable(byteCount: Int?) { packer.beginTable(byteCount: byteCount) }

    /// From the first row on, hashes may go out in place of rows.
    mutating func beginHashing(_ hashes: PrefixHashes) { self.hashes = hashes }

    /// Begins behind rows that were sent by another node.
    mutating func begin(position: Int, index: Int) { kept.begin(position: position, index: index) }

    /// Keeps rows that have been sent already.
    mutating func keep(_ step: Step, _ budget: inout RowBudget) { kept.keep(step, &budget) }

    /// Forgets the rows from a position on.
    mutating func cut(at position: Int) { kept.cut(at: position) }

    /// The kept steps from an index on.
    func steps(from index: Int) -> [Step] { kept.steps(of: request, seat: seat, from: index) }

    // MARK: sending

    /// Keeps a step's rows, and sends them on where the next stage lacks them.
    ///
    /// - Parameters:
    ///   - mayBeCached: the next stage may have cached what comes of these rows and of all before.
    ///   - isHeldBack: there is no next stage just now.
    /// - Returns: how many hashes went out in place of rows.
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

    /// Turns to another next stage, and sends again what that one lacks; false where it is not
    /// kept.
    mutating func aim(at hop: StageHop, into outgoing: inout MessageQueue) -> Bool {
        kept.aim(at: hop)
        packer.forgetSentRows()
        (hashes, hasHashed) = (nil, false)
        guard kept.hasSteps, kept.hasReplays else { return false }
        for step in steps(from: hop.resumeIndex) { put(step, into: &outgoing) }
        return replay(into: &outgoing)
    }

    /// Sends replays as far as the next stage takes them; false where their rows are not kept.
    mutating func replay(into outgoing: inout MessageQueue) -> Bool {
        guard kept.hasReplays else { return false }
        while let step = kept.nextReplay(of: request, seat: seat) { put(step, into: &outgoing) }
        return true
    }

    /// The next stage has run replayed rows: more follow. False where they are not kept.
    mutating func confirmReplay(upTo position: Int, into outgoing: inout MessageQueue) -> Bool {
        kept.confirm(upTo: position)
        return replay(into: &outgoing)
    }

    /// What came of a wish for rows.
    enum WishOutcome {
        case sent
        /// No hashes are out.
        case unasked
        case notKept
    }

    /// The next stage has not cached what comes of the step with this index: it and those behind go
    /// out with their rows, and no hashes follow.
    mutating func sendRows(from index: Int, into outgoing: inout MessageQueue) -> WishOutcome {
        guard hasHashed else { return .unasked }
        (hashes, hasHashed) = (nil, false)
        let steps = steps(from: index)
        guard let first = steps.first, first.index == index else { return .notKept }
        cachedRowCount = first.position
        for step in steps { put(step, into: &outgoing) }
        return .sent
    }

    /// A step's hashes in place of its rows, as long as all rows before it went out so and it may
    /// be cached as well.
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
        outgoing.send(
            packer.encode(step, isDone: isDone), to: hop.record?.id ?? request.entry,
            priority: .activation, isUrgent: step.resultCount > 0)
    }
}

/// Bytes of rows that a node may keep, to send them again.
struct RowBudget: Hashable, Sendable {
    var perRequest: Int
    /// Beside all that are kept, of all requests.
    var left: Int
}

/// What one end of a hop sent for a request: rows that it can send again, to whoever takes the
/// place of their first recipient.
///
/// Kept in the order of positions; beyond the budget the oldest are forgotten.
struct ReplayBuffer: Sendable {
    /// One step's results, or one replay's.
    private struct Part: Sendable {
        /// The step's index; nil for rows that were themselves a replay.
        var index: Int?
        var position: Int
        var rowCount: Int
        var resultCount: Int
        var stageMicroseconds: [UInt32]
        var rows: [UInt8]
        /// One for each row, or none.
        var embeddings: [PackedRow]

        var end: Int { position + rowCount }

        /// Forgets the rows from `position` on. To the entry went the last ones alone, as many as
        /// it wanted.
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
    /// Up to where rows were forgotten, and the last step among them.
    private var forgottenPosition = 0
    private var forgottenIndex = -1
    private(set) var hop: StageHop
    /// The next position to replay.
    private var cursor = 0
    /// Ends of the replays that were not confirmed yet, oldest first.
    private var replayEnds: [Int] = []

    init(hop: StageHop) { self.hop = hop }

    private var end: Int { parts.last?.end ?? forgottenPosition }

    /// Whether every step that the hop wants is here still.
    var hasSteps: Bool { forgottenIndex < hop.resumeIndex }
    /// Whether every row that the hop is still to get as a replay is here.
    var hasReplays: Bool { hop.replayPosition <= cursor || forgottenPosition <= cursor }
    /// The last step that was kept.
    var lastIndex: Int? { parts.last?.index }

    /// Keeps a result in place of what it overwrites.
    mutating func keep(_ step: Step, _ budget: inout RowBudget) {
        let before = byteCount
        keep(step, limit: min(budget.perRequest, before + budget.left))
        budget.left -= byteCount - before
    }

    private mutating func keep(_ step: Step, limit: Int) {
        cut(at: step.position)
        // The entry gets only the results that it wants: there are gaps between them.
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

    /// Drops the rows from a position on: drafted ahead, and overwritten by the step that begins
    /// there.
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

    /// Forgets the oldest parts, and a step that was never kept.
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

    /// Begins behind rows that were kept elsewhere.
    mutating func begin(position: Int, index: Int) {
        forgottenPosition = position
        forgottenIndex = index - 1
    }

    /// Turns to another recipient: its replays begin at position 0.
    mutating func aim(at hop: StageHop) {
        self.hop = hop
        cursor = 0
        replayEnds = []
    }

    /// The kept steps that the hop wants as steps, to be sent again.
    func steps(of request: RequestID, seat: Int) -> [Step] {
        steps(of: request, seat: seat, from: hop.resumeIndex)
    }

    /// The kept steps from an index on.
    func steps(of request: RequestID, seat: Int, from first: Int) -> [Step] {
        // The newest are last: a walk from the end is short.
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

    /// The next replay for the hop, or nil while it waits for confirmations or rows, and at its
    /// end.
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
        var (rows, embeddings) = ([UInt8](), [PackedRow]())
        for part in parts[first...] {
            let wanted = min(part.end, limit, start + rowLimit)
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

    /// Rows up to a position were run, or were there already.
    mutating func confirm(upTo position: Int) { replayEnds.removeAll { $0 <= position } }

    private func partIndex(at position: Int) -> Int? {
        var (low, high) = (0, parts.count)
        while low < high {
            let middle = (low + high) / 2
            if parts[middle].end <= position { low = middle + 1 } else { high = middle }
        }
        return low < parts.count ? low : nil
    }
}
