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
    /// Whether the next stage has been replaced, so that `cachedRowCount` is not about this one.
    private(set) var hasMoved = false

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
    /// position 0. Nil forbids it.
    mutating func beginHashing(_ hashes: PrefixHashes?) { self.hashes = hashes }

    /// Starts sending a request's activations midway, after a migration: another node sent those
    /// before this position and step.
    mutating func begin(position: Int, index: Int) { kept.begin(position: position, index: index) }

    /// Goes on after an order, for whose positions and steps there are no activations.
    mutating func skip(to position: Int, index: Int) {
        hashes = nil
        kept.cut(at: 0)
        kept.begin(position: position, index: index)
    }

    /// Keeps a step's activations, which have already been sent on, for replay after a failover.
    mutating func keep(_ step: Step, _ budget: inout RowBudget) { kept.keep(step, &budget) }

    /// Discards the activations kept for failover replay from token position `position` on.
    mutating func cut(at position: Int) { kept.cut(at: position) }

    /// The steps whose activations are still buffered for resending, from step number `index` on.
    ///
    /// - Parameter areWhole: Whether to include rows that later steps have overwritten.
    func steps(from index: Int, areWhole: Bool = true) -> [Step] {
        kept.steps(of: request, seat: seat, from: index, areWhole: areWhole)
    }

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
        (hashes, hasHashed, hasMoved) = (nil, false, hasMoved || cachedRowCount > 0)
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
