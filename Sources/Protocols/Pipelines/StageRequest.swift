internal import Primitives

/// A stage's state for one inference request: its neighbors, queued steps and KV cache position.
struct StageRequest: Sendable {
    /// What the driver is doing for a request on this stage: allocating its KV cache, computing a
    /// step, or nothing.
    enum Phase: Hashable, Sendable {
        /// The driver is allocating the KV cache for a request that is new to this stage.
        case opening
        case ready
        /// The driver is running this stage's layers on a step that starts at the given token
        /// position.
        case computing(position: Int)
        /// The driver is generating tokens for the request's order.
        case generating
    }

    var offer: StageOffer
    /// Counts the stages that this node has opened.
    let number: UInt64
    var offerDigest: Digest
    var place: Place
    /// The bytes of a request's activations that this stage has handed to the driver to compute.
    var handedByteCount = 0
    var phase = Phase.opening
    /// The node that sends a stage its input activations, and that node's stage number in the
    /// request. A failover or migration upstream changes them.
    var previous: NodeID
    var previousSeat: Int
    /// The index of the next step (forward pass) that this stage runs for a request.
    var nextStepIndex: Int
    /// Whether the step that a stage is running carries prefix cache hashes instead of activations.
    private(set) var runsHashes = false
    /// Set on a stage after a prefix cache miss: it now expects activations, and drops further
    /// steps that carry only hashes.
    private var wantsRows = false
    /// The token position of a request's step that the driver has queued behind the one it is
    /// computing.
    var followingPosition: Int?
    /// The number of token positions in this stage's KV cache for a request.
    var position = 0 {
        didSet { isRebuilt = isRebuilt || position >= offer.resumePosition }
    }
    /// The position of the most recently started step, whose tokens may be rejected drafts.
    var lastStart = 0
    /// Whether a step has overwritten the whole of its predecessor, which shows that the entry
    /// sends tentative steps.
    var hasTentativeSteps = false
    /// The number of parts in which a stage's recurrent states are sent when it migrates.
    var statePartCount = 0
    /// Whether a stage's KV cache has caught up to where the stage joined the request. It stays
    /// true even if a step rolls back draft tokens.
    private var isRebuilt = false
    /// A request's steps queued on this stage by index, and its queued failover replays by token
    /// position. Messages can arrive out of order.
    var waiting = OrderedTable<Int, Step>()
    var waitingReplays = OrderedTable<Int, Step>()
    /// The end of the stage's first step that yields results, which marks the end of the prompt.
    var promptEnd: Int?
    var hasRunPrompt: Bool { promptEnd != nil }
    var steppedAt = Instant.origin
    /// The number of positions for which the entry has sent cache tags.
    var taggedCount = 0
    /// Whether the driver is filling the KV cache with a cached prefix.
    var isRestoring = false
    /// The latest order that the stage has accepted, running or not.
    var order: RunningOrder?
    var receipt: StageReceipt
    var transcript = Transcript()
    var unpacker: RowUnpacker
    /// When a stage frees a request unless it hears from the entry or the previous stage first.
    var deadline: Instant
    /// The migration of a request's KV cache to another node, set while this node is leaving. The
    /// request either migrates or is dropped.
    var migrationOut: MigrationOut?
    /// The migration of a request's KV cache to this node, set while it arrives from the leaving
    /// stage.
    var migrationIn: MigrationIn?

    init(
        _ offer: StageOffer, number: UInt64, digest: Digest, place: Place, tableByteCount: Int?,
        deadline: Instant
    ) {
        self.number = number
        unpacker = RowUnpacker(
            grantedByteCount: tableByteCount, hasImageValues: offer.hasImageValues)
        self.place = place
        self.offer = offer
        offerDigest = digest
        previous = offer.previous
        previousSeat = offer.previousSeat
        nextStepIndex = offer.resumeIndex
        receipt = StageReceipt(
            request: offer.request, model: offer.model, layers: offer.layers, seat: offer.seat)
        receipt.precision = offer.precision
        self.deadline = deadline
        migrationIn = offer.source.map { MigrationIn(source: $0) }
    }

    var seat: Int { offer.seat }
    /// How many positions of a stage's KV cache are not expected to be overwritten.
    var settledPosition: Int {
        max(0, hasTentativeSteps ? min(lastStart, position - Limits.shortStepRowCount) : lastStart)
    }
    var isRebuilding: Bool { !isRebuilt && position < offer.resumePosition }

    /// Dequeues a request's step after the one being computed, so that the driver can start it
    /// without waiting for the core. Returns nil if running ahead could change the meaning of other
    /// steps, or if the running step may produce no result.
    mutating func takeFollowing() -> Step? {
        guard case .computing = phase, followingPosition == nil, !isRebuilding, migrationOut == nil,
            !runsHashes, waiting[nextStepIndex + 1]?.isHashed == false,
            let step = waiting.remove(nextStepIndex + 1)
        else { return nil }
        followingPosition = step.position
        return step
    }

    /// Records that the driver is computing a request's step at token position `position`, or none
    /// of its steps if that is nil.
    mutating func begin(at position: Int?, isHashed: Bool = false) {
        followingPosition = nil
        runsHashes = isHashed
        phase = position.map { .computing(position: $0) } ?? .ready
        guard let position else { return }
        if hasRunPrompt, position <= lastStart { hasTentativeSteps = true }
        lastStart = position
    }

    /// Handles a prefix cache miss on this stage. The running step and all queued steps that carry
    /// only hashes must wait for their activations.
    ///
    /// - Returns: Whether the activations of the next step have already arrived.
    mutating func forgetHashes() -> Bool {
        begin(at: nil)
        wantsRows = true
        for index in waiting.keys where waiting[index]?.isHashed == true { waiting[index] = nil }
        return waiting.contains(nextStepIndex)
    }

    /// Whether a stage has already run or received a step. A step with activations supersedes the
    /// same step sent as prefix cache hashes, even while those are being looked up.
    func isOld(_ step: Step) -> Bool {
        if step.isHashed, wantsRows { return true }
        let waitsAlready = waiting[step.index].map { step.isHashed || !$0.isHashed } ?? false
        if step.index == nextStepIndex, runsHashes, !step.isHashed { return waitsAlready }
        return step.index < nextStepIndex + handedCount || waitsAlready
    }

    /// How many of a request's steps this stage has handed to the driver to compute: 0, 1 or 2.
    var handedCount: Int {
        guard case .computing = phase, !isRebuilding else { return 0 }
        return followingPosition == nil ? 1 : 2
    }

    /// Dequeues a stage's next work for a request: replayed activations until its KV cache is
    /// rebuilt, then live steps.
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
            case .computing, .generating: .computing
            case .ready: isRebuilding || migrationIn != nil ? .rebuilding : .waiting
            }
        return StageStatus(
            request: offer.request, seat: seat, phase: status, nextStepIndex: nextStepIndex,
            position: position)
    }
}
