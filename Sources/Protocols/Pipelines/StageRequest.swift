internal import Primitives

/// A stage's state for one request.
struct StageRequest: Sendable {
    /// The shell's current activity for the request.
    enum Phase: Hashable, Sendable {
        /// The shell is allocating the KV cache.
        case opening
        case ready
        /// The shell is running a step that starts at this position.
        case computing(position: Int)
    }

    var offer: StageOffer
    var offerDigest: Digest
    var place: Place
    /// The size of the activations currently handed to the shell.
    var handedByteCount = 0
    var phase = Phase.opening
    /// The current upstream node and seat. They come from the offer until the stage is relinked.
    var previous: NodeID
    var previousSeat: Int
    /// The next step to run.
    var nextStepIndex: Int
    /// Whether the running step carries hashes instead of activations.
    private(set) var runsHashes = false
    /// Set after a prefix cache miss: activations are expected, and further hashed steps are
    /// dropped.
    private var wantsRows = false
    /// The position of the step that the shell has queued behind the running one.
    var followingPosition: Int?
    /// The number of positions in the KV cache.
    var position = 0 {
        didSet { isRebuilt = isRebuilt || position >= offer.resumePosition }
    }
    /// The positions that can no longer be overwritten: those before the most recently started
    /// step. That step's own tokens may be drafts that get rejected.
    var settledPosition = 0
    /// The number of parts in which the recurrent states are migrated.
    var statePartCount = 0
    /// Stays true even if a step rolls back draft tokens.
    private var isRebuilt = false
    /// Queued steps by index and queued replays by position. Messages can arrive out of order.
    var waiting = OrderedTable<Int, Step>()
    var waitingReplays = OrderedTable<Int, Step>()
    var receipt: StageReceipt
    var transcript = Transcript()
    var unpacker: RowUnpacker
    /// When the stage frees the request unless it hears from the entry or the previous stage.
    var deadline: Instant
    /// Set while this node is leaving. The request either migrates or is dropped.
    var migrationOut: MigrationOut?
    /// Set while the KV cache is arriving from the stage that this one replaces.
    var migrationIn: MigrationIn?

    init(_ offer: StageOffer, digest: Digest, place: Place, tableByteCount: Int?, deadline: Instant)
    {
        unpacker = RowUnpacker(grantedByteCount: tableByteCount)
        self.place = place
        self.offer = offer
        offerDigest = digest
        previous = offer.previous
        previousSeat = offer.previousSeat
        nextStepIndex = offer.resumeIndex
        receipt = StageReceipt(
            request: offer.request, model: offer.model, layers: offer.layers, seat: offer.seat)
        receipt.activations = offer.activations
        self.deadline = deadline
        migrationIn = offer.source.map { MigrationIn(source: $0) }
    }

    var seat: Int { offer.seat }
    var isRebuilding: Bool { !isRebuilt && position < offer.resumePosition }

    /// Dequeues the step after the running one, so that the shell can start it without waiting for
    /// the core. Returns nil if running ahead could change the meaning of other steps, or if the
    /// running step may produce no result.
    mutating func takeFollowing() -> Step? {
        guard case .computing = phase, followingPosition == nil, !isRebuilding, migrationOut == nil,
            !runsHashes, waiting[nextStepIndex + 1]?.isHashed == false,
            let step = waiting.remove(nextStepIndex + 1)
        else { return nil }
        followingPosition = step.position
        return step
    }

    /// Records that the shell is running a step at `position`, or is idle if that is nil.
    mutating func begin(at position: Int?, isHashed: Bool = false) {
        followingPosition = nil
        runsHashes = isHashed
        phase = position.map { .computing(position: $0) } ?? .ready
        if let position { settledPosition = position }
    }

    /// Handles a prefix cache miss. The running step and all queued hashed steps must wait for
    /// their activations.
    ///
    /// - Returns: Whether the activations of the next step have already arrived.
    mutating func forgetHashes() -> Bool {
        begin(at: nil)
        wantsRows = true
        for index in waiting.keys where waiting[index]?.isHashed == true { waiting[index] = nil }
        return waiting.contains(nextStepIndex)
    }

    /// Whether a step has already been run or received. A step with activations supersedes its
    /// hashed form, even while the hashes are being looked up.
    func isOld(_ step: Step) -> Bool {
        if step.isHashed, wantsRows { return true }
        let waitsAlready = waiting[step.index].map { step.isHashed || !$0.isHashed } ?? false
        if step.index == nextStepIndex, runsHashes, !step.isHashed { return waitsAlready }
        return step.index < nextStepIndex + handedCount || waitsAlready
    }

    /// The number of steps handed to the shell, starting at `nextStepIndex`.
    var handedCount: Int {
        guard case .computing = phase, !isRebuilding else { return 0 }
        return followingPosition == nil ? 1 : 2
    }

    /// Dequeues the next work: replays until the cache is rebuilt, then steps.
    mutating func takeNext() -> Step? {
        guard isRebuilding else { return waiting.remove(nextStepIndex) }
        while let start = waitingReplays.keys.first, start <= position,
            let replay = waitingReplays.remove(start)
        {
            if replay.end > position { return replay.dropping(below: position) }
        }
        return nil
    }

    var status: StageStatus {
        let status: StageStatus.Phase =
            switch phase {
            case .opening: .opening
            case .computing: .computing
            case .ready: isRebuilding || migrationIn != nil ? .rebuilding : .waiting
            }
        return StageStatus(
            request: offer.request, seat: seat, phase: status, nextStepIndex: nextStepIndex,
            position: position)
    }
}
