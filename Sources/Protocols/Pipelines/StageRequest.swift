internal import Primitives

/// A request as one of its stages sees it.
struct StageRequest: Sendable {
    enum Phase: Hashable, Sendable {
        /// The shell is making room for the KV cache.
        case opening
        case ready
        /// Rows from this position on are being run.
        case computing(position: Int)
    }

    var offer: StageOffer
    var offerDigest: Digest
    var place: Place
    /// Of the rows that the shell has.
    var handedByteCount = 0
    var phase = Phase.opening
    /// Who sends rows now; the offer's, until the entry relinks the stage.
    var previous: NodeID
    var previousSeat: Int
    /// The next step to run.
    var nextStepIndex: Int
    /// Whether the step under way has hashes in place of rows.
    private(set) var runsHashes = false
    /// The hashes were unknown: rows come, and further hashes are dropped.
    private var wantsRows = false
    /// Where the step begins that the shell has already, to run it behind the one under way.
    var followingPosition: Int?
    /// Positions in the KV cache.
    var position = 0 {
        didSet { isRebuilt = isRebuilt || position >= offer.resumePosition }
    }
    /// Positions that no step overwrites any more: where the last step that was begun starts. Its
    /// own rows may have been drafted ahead, and come to nothing.
    var settledPosition = 0
    /// Parts in which the states of recurrent layers travel.
    var statePartCount = 0
    /// Stays so when a step overwrites what was drafted ahead.
    private var isRebuilt = false
    /// Steps that wait, by index, and replays that wait, by position: messages overtake each other.
    var waiting = OrderedTable<Int, Step>()
    var waitingReplays = OrderedTable<Int, Step>()
    var receipt: StageReceipt
    var transcript = Transcript()
    var unpacker: RowUnpacker
    /// The stage frees itself when nothing came from the entry's side until then.
    var deadline: Instant
    /// The node leaves: the request goes to a successor, or is dropped.
    var migrationOut: MigrationOut?
    /// The KV cache comes from the stage before this one in the same place.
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

    /// Takes out the step that the shell gets while it runs the one before, so that it never waits
    /// for this node to hand it the next; nil where that could change what the other rows mean, and
    /// where nothing may come of the one before.
    mutating func takeFollowing() -> Step? {
        guard case .computing = phase, followingPosition == nil, !isRebuilding, migrationOut == nil,
            !runsHashes, waiting[nextStepIndex + 1]?.isHashed == false,
            let step = waiting.remove(nextStepIndex + 1)
        else { return nil }
        followingPosition = step.position
        return step
    }

    /// The shell's next rows are under way, or none are.
    mutating func begin(at position: Int?, isHashed: Bool = false) {
        followingPosition = nil
        runsHashes = isHashed
        phase = position.map { .computing(position: $0) } ?? .ready
        if let position { settledPosition = position }
    }

    /// The rows of the step under way were not kept: it and those that wait are run once their rows
    /// are here.
    ///
    /// - Returns: whether the rows are here already.
    mutating func forgetHashes() -> Bool {
        begin(at: nil)
        wantsRows = true
        for index in waiting.keys where waiting[index]?.isHashed == true { waiting[index] = nil }
        return waiting.contains(nextStepIndex)
    }

    /// Whether the stage has run a step, or has it already. A step with rows replaces the same step
    /// with hashes, also while these are looked up.
    func isOld(_ step: Step) -> Bool {
        if step.isHashed, wantsRows { return true }
        let waitsAlready = waiting[step.index].map { step.isHashed || !$0.isHashed } ?? false
        if step.index == nextStepIndex, runsHashes, !step.isHashed { return waitsAlready }
        return step.index < nextStepIndex + handedCount || waitsAlready
    }

    /// Steps that the shell has: the next ones.
    var handedCount: Int {
        guard case .computing = phase, !isRebuilding else { return 0 }
        return followingPosition == nil ? 1 : 2
    }

    /// Takes out the rows to run next: replays until the cache is rebuilt, then steps.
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
