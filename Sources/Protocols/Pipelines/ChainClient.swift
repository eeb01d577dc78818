public import Identity
public import Primitives
internal import Wire

/// The client side of the pipeline protocol: manages the chains that run this node's requests.
///
/// It sends steps to the first stage and receives results from the last. ChainOpening.swift sets
/// chains up, ChainRepair.swift detects and replaces lost stages, and ChainMigration.swift moves
/// the KV cache of a leaving stage to a successor.
public struct ChainClient: ~Copyable {
    private let place = InMemory()
    let keys: NodeKeys
    var record: NodeRecord
    /// Whether this entry may send the same prompt prefix in a later request, so that stages should
    /// cache it.
    let allowsPrefixCache: Bool
    private var nextNumber: UInt64
    /// The state of each inference request that this node is the entry of, by request number.
    var requests = OrderedTable<UInt64, ClientRequest>()
    /// For each request, the sender that buffers activations and passes them to the first stage.
    /// Mutate them in place: a copy would duplicate many megabytes.
    var senders = OrderedTable<UInt64, HopSender>()
    /// Closed requests whose stages have yet to send signed receipts for their work, and the
    /// deadline for those receipts.
    private var closing = OrderedTable<UInt64, (stages: [AssignedStage], until: Instant)>()
    var events: [PipelineEvent] = []
    var counters = PipelineCounters()

    init(
        keys: NodeKeys, record: NodeRecord, firstNumber: UInt64, allowsPrefixCache: Bool
    ) {
        self.keys = keys
        self.record = record
        self.allowsPrefixCache = allowsPrefixCache
        nextNumber = firstNumber
    }

    public mutating func update(record: NodeRecord) { self.record = record }

    public var requestCount: Int { requests.count }
    /// The bytes of activations that the entry keeps so that it can replay them after a failover.
    public var keptByteCount: Int { senders.values.reduce(0) { $0 + $1.keptByteCount } }

    mutating func emit(_ event: PipelineEvent) { events.append(event) }

    // MARK: calls from the node

    /// Allocates the ID for a new inference request that starts at this node.
    public mutating func newRequest() -> RequestID {
        defer { nextNumber += 1 }
        return RequestID(entry: keys.id, number: nextNumber)
    }

    /// Whether the entry can send another step (forward pass) of a request now. It can even while
    /// lost stages are being replaced.
    public func acceptsStep(_ id: RequestID) -> Bool {
        guard let request = requests[id.number], request.hasOpened, !request.isRewinding
        else { return false }
        return request.order == nil && request.inFlight.count < Limits.stepsInFlight
    }

    /// Whether every stage of a request's chain is running and supports tentative steps.
    public func acceptsTentativeSteps(_ id: RequestID) -> Bool {
        requests[id.number].map { $0.phase == .running && $0.supportsTentativeSteps } ?? false
    }

    /// Sends one step's activations from the entry to a request's first stage, or buffers them
    /// while there is none. Returns false if the request is not open or has the maximum number of
    /// steps in flight.
    ///
    /// - Parameter mayBeCached: Whether the prefix up to the end of this step may be in the prefix
    ///   cache.
    mutating func send(
        _ step: Step, mayBeCached: Bool, budget: RowBudget, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> Bool {
        let (id, rowCount) = (step.request, step.rowCount)
        guard acceptsStep(id), var request = requests[id.number] else { return false }
        precondition(step.rows.count == rowCount * request.hiddenSize * 4)
        precondition(rowCount > 0 && (0...rowCount).contains(step.resultCount))
        let rowLimit = Step.rowCountMaximum(
            hiddenSize: request.hiddenSize, hasImageValues: request.hasImageValues)
        precondition(rowCount <= rowLimit)
        precondition(step.embeddings.isEmpty || step.embeddings.count == rowCount)
        var step = step
        step.index = request.nextStepIndex
        request.history.add(step)
        if request.inFlight.isEmpty, request.phase == .running {
            request.askAt = now + request.stepWait
        }
        request.inFlight.append(
            .init(
                index: step.index, position: step.position, rowCount: rowCount,
                resultCount: step.resultCount, sentAt: now, isDisturbed: request.phase != .running,
                rowsInFlight: request.inFlight.reduce(rowCount) { $0 + $1.rowCount }))
        request.nextStepIndex += 1
        request.nextPosition = step.end
        request.idleDeadline = .never
        requests[id.number] = request
        let first = request.stages[0]
        let isHeldBack = first.isLost || request.toldFirst != first.seat
        var (budget, hashCount) = (budget, 0)
        senders.update(id.number) {
            hashCount = $0.send(
                step, mayBeCached: mayBeCached, isHeldBack: isHeldBack, &budget, into: &outgoing)
        }
        counters.rowsHashed += UInt64(hashCount)
        return true
    }

    /// Whether the entry still sends a request's first stage prefix cache hashes instead of
    /// activations, and for how many tokens it has done so.
    public func prefixCacheUse(of id: RequestID) -> (isHashing: Bool, rowCount: Int) {
        senders[id.number].map { ($0.isHashing, $0.cachedRowCount) } ?? (false, 0)
    }

    /// Whether a request's first stage was sent only hashes for the tokens before `end`. Once their
    /// result is back, it must have had them in its prefix cache.
    private func wasHashed(_ id: RequestID, upTo end: Int) -> Bool {
        senders[id.number]?.hasMoved == false && end <= prefixCacheUse(of: id).rowCount
    }

    /// The number of a request's leading tokens that every stage took from its prefix cache.
    public func cachedRowCount(of id: RequestID) -> Int {
        requests[id.number]?.stages.map(\.cachedRowCount).min() ?? 0
    }

    /// The latest measured throughput of a request's chain in tokens per second; 0 before its first
    /// step completes.
    public func rowsPerSecond(of id: RequestID) -> Int { requests[id.number]?.rowsPerSecond ?? 0 }

    /// Ends an inference request normally. Each stage replies with measurements of its outgoing
    /// network path and a signed receipt for its work.
    public mutating func close(
        _ id: RequestID, paths: PathLookup = { _ in nil }, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let request = remove(id.number) else { return }
        if let first = request.stages.first?.node, let path = paths(first) {
            emit(.hopReport(HopReport(id, from: keys.id, to: first, path: path)))
        }
        for stage in request.stages { end(stage, .closeStage, of: id, into: &outgoing) }
        for successor in request.successors.values {
            end(successor, .cancel, of: id, into: &outgoing)
        }
        guard closing.count < Limits.closingRequestCount else { return }
        closing[id.number] = (request.stages, now + PipelineSettings.receiptTimeout)
    }

    /// Cancels an inference request on all its stages, without asking for receipts for their work.
    public mutating func cancel(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = remove(id.number) else { return }
        for stage in request.stages + request.successors.values {
            end(stage, .cancel, of: id, into: &outgoing)
        }
    }

    /// Ends a request whose results were wrong, and asks each stage for a signed statement of the
    /// activations that it received and sent.
    public mutating func question(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = remove(id.number) else { return }
        for stage in request.stages + request.successors.values {
            end(stage, .askTestimony, of: id, into: &outgoing)
        }
    }

    /// Tells a stage that its part in a request is over, with a message of the given kind. A stage
    /// that is not serving the request is sent a cancellation, unless it has refused the offer.
    func end(
        _ stage: AssignedStage, _ kind: MessageKind, of id: RequestID,
        into outgoing: inout MessageQueue
    ) {
        if case .lost(.refused) = stage.standing { return }
        let kind = stage.isServing ? kind : .cancel
        outgoing.send(SeatMessage(id, seat: stage.seat).encode(kind), to: stage.node)
    }

    private mutating func remove(_ number: UInt64) -> ClientRequest? {
        senders[number] = nil
        if let id = requests[number]?.id { emit(.ended(id)) }
        return requests.remove(number)
    }

    // MARK: messages from stages

    mutating func receive(
        _ kind: MessageKind, _ reader: inout ByteReader, _ bytes: [UInt8], from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) throws(WireError) {
        switch kind {
        case .stageOpened, .stageRefused:
            let answer = try StageAnswer(from: &reader, isRefusal: kind == .stageRefused)
            receiveAnswer(answer, bytes, from: peer, at: now, into: &outgoing)
        case .stepDone: receiveDone(try Step(from: &reader, kind), from: peer, at: now)
        case .generated:
            receiveReport(try GenerationReport(from: &reader), from: peer, at: now, into: &outgoing)
        case .stepFailed:
            let failure = try StepFailure(from: &reader)
            receiveFailure(failure, from: peer, at: now, into: &outgoing)
        case .stageStatus:
            receiveStatus(try StageStatus(from: &reader), from: peer, at: now, into: &outgoing)
        case .stageRelinked:
            let message = try SeatMessage(from: &reader, kind)
            receiveRelinked(message, from: peer, at: now, into: &outgoing)
        case .stageLeaving: receiveLeaving(try StageLeaving(from: &reader), from: peer, at: now)
        case .stageReceipt: try receiveReceipt(&reader, bytes, from: peer)
        case .rowsCached: receiveRowsCached(try SeatMessage(from: &reader, kind), from: peer)
        case .prefixRestored:
            receiveRestored(
                try SeatMessage(from: &reader, kind), from: peer, at: now, into: &outgoing)
        case .hopReport: receiveReport(try HopReport(from: &reader, sender: peer))
        default: throw .invalid
        }
    }

    /// Handles, at the entry, the first stage's confirmation of replayed activations or its report
    /// of a prefix cache miss.
    mutating func receive(
        _ message: SeatMessage, _ kind: MessageKind, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        if kind == .replayTaken {
            receiveReplayTaken(message, from: peer, at: now, into: &outgoing)
        } else {
            receiveRowsWanted(message, from: peer, at: now, into: &outgoing)
        }
    }

    /// Unpacks and handles a step's result that the last stage sent in the compact activation
    /// encoding.
    mutating func receivePacked(_ packed: PackedStep, from peer: NodeID, at now: Instant)
        throws(WireError)
    {
        let number = packed.step.request.number
        guard var request = requests[number], request.stages.last?.node == peer
        else { return receiveDone(packed.step, from: peer, at: now) }
        guard packed.rows.allSatisfy({ if case .literal = $0 { true } else { false } }) else {
            throw .invalid
        }
        let steps = try request.unpacker.take(packed, width: request.hiddenSize)
        if packed.half != nil { requests[number] = request }
        for step in steps { receiveDone(step, from: peer, at: now) }
    }

    private mutating func receiveRowsCached(_ message: SeatMessage, from peer: NodeID) {
        let number = message.request.number
        guard message.request.entry == keys.id,
            let place = requests[number]?.stages.firstIndex(where: {
                $0.seat == message.seat && $0.node == peer
            })
        else {
            counters.unknownRequests += 1
            return
        }
        requests.update(number) { $0.stages[place].cachedRowCount = message.number }
    }

    private mutating func receiveReport(_ report: HopReport) {
        guard report.request.entry == keys.id,
            closing[report.request.number]?.stages.contains(where: { $0.node == report.from })
                == true
        else {
            counters.unknownRequests += 1
            return
        }
        emit(.hopReport(report))
    }

    /// Handles a step's result from a request's last stage, and delivers results in step order.
    private mutating func receiveDone(_ step: Step, from peer: NodeID, at now: Instant) {
        guard step.request.entry == keys.id, var request = requests[step.request.number]
        else {
            counters.unknownRequests += 1
            return
        }
        guard let last = request.stages.last, last.node == peer, last.seat == step.seat else {
            counters.wrongSender += 1
            return
        }
        guard request.order == nil,
            let sent = request.inFlight.first(where: { $0.index == step.index })
        else {
            counters.oldRows += 1
            return
        }
        guard sent.isAnswered(by: step, hiddenSize: request.hiddenSize) else {
            counters.malformed += 1
            return
        }
        // Messages can be reordered, but results are delivered in step order.
        request.arrived[step.index] = step
        var delivered: [CountedStep] = []
        while let oldest = request.inFlight.first,
            let done = request.arrived.remove(oldest.index)
        {
            request.inFlight.removeFirst()
            if !oldest.isDisturbed {
                request.timeout.add(now.since(oldest.sentAt))
                request.rowsPerSecond = now.since(oldest.sentAt).rate(of: oldest.rowsInFlight)
            }
            let positions = oldest.position..<oldest.position + oldest.rowCount
            request.stuckCount = 0
            emit(.stepDone(done))
            let isCached = wasHashed(step.request, upTo: positions.upperBound)
            delivered.append(
                CountedStep(index: oldest.index, positions: positions, isCached: isCached))
        }
        if !delivered.isEmpty { emit(.delivered(step.request, delivered)) }
        request.proveAlive(by: step.index, at: now)
        requests[step.request.number] = request
    }

    private mutating func receiveReceipt(
        _ reader: inout ByteReader, _ bytes: [UInt8], from peer: NodeID
    ) throws(WireError) {
        var receipt = try StageReceipt(from: &reader)
        guard receipt.request.entry == keys.id,
            let ended = closing[receipt.request.number],
            let stage = ended.stages.first(where: { $0.seat == receipt.seat })
        else {
            counters.unknownRequests += 1
            return
        }
        guard stage.node == peer, stage.layers == receipt.layers else {
            counters.wrongSender += 1
            return
        }
        guard isSigned(bytes, by: stage.record.signingKey, suite: keys.suite) else {
            counters.unsigned += 1
            return
        }
        receipt.encoded = bytes
        emit(.receipt(receipt))
    }

    /// Handles a prefix cache miss at the first stage, which got only hashes for a step and now
    /// needs the activations of that step and all later ones.
    private mutating func receiveRowsWanted(
        _ message: SeatMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let number = message.request.number
        guard let request = requests[number], let first = request.stages.first,
            first.node == peer, request.toldFirst == first.seat
        else {
            counters.unknownRequests += 1
            return
        }
        guard request.inFlight.contains(where: { $0.index == message.number }) else {
            counters.oldRows += 1
            return
        }
        var outcome = HopSender.WishOutcome.unasked
        senders.update(number) { outcome = $0.sendRows(from: message.number, into: &outgoing) }
        switch outcome {
        case .sent: counters.hashesUnknown += 1
        case .unasked: counters.oldRows += 1
        case .notKept: rewind(number, at: now)
        }
    }

    /// Handles the first stage's confirmation that it has rebuilt part of its KV cache from
    /// replayed activations, and replays more.
    private mutating func receiveReplayTaken(
        _ message: SeatMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let number = message.request.number
        guard let request = requests[number], let first = request.stages.first, first.node == peer,
            request.toldFirst == first.seat
        else {
            counters.unknownRequests += 1
            return
        }
        var isServed = false
        senders.update(number) {
            isServed = $0.confirmReplay(upTo: message.number, into: &outgoing)
        }
        if !isServed { rewind(number, at: now) }
    }

    // MARK: time

    var nextDeadline: Instant {
        var earliest = Instant.never
        let all = requests.values
        for index in all.indices { earliest = min(earliest, all[index].nextDeadline) }
        for ended in closing.values { earliest = min(earliest, ended.until) }
        return earliest
    }

    /// Keeps the time that this node has slept from counting against its requests and their stages.
    public mutating func postpone(by time: Interval, at now: Instant) {
        func later(_ instant: Instant) -> Instant { min(instant + time, now) }
        for number in requests.keys {
            requests.update(number) { request in
                request.idleDeadline = request.idleDeadline + time
                for index in request.inFlight.indices {
                    request.inFlight[index].sentAt = later(request.inFlight[index].sentAt)
                    request.inFlight[index].isDisturbed = true
                }
                for place in request.stages.indices {
                    var stage = request.stages[place]
                    stage.offeredAt = later(stage.offeredAt)
                    stage.askedAt = stage.askedAt.map(later)
                    request.stages[place] = stage
                }
            }
        }
    }

    mutating func fire(at now: Instant, paths: PathLookup, into outgoing: inout MessageQueue) {
        closing.removeAll { _, ended in ended.until <= now }
        let due = requests.keys.indices.filter { requests.values[$0].nextDeadline <= now }
        for number in due.map({ requests.keys[$0] }) {
            guard let request = requests[number] else { continue }
            if request.idleDeadline <= now {
                cancel(request.id, into: &outgoing)
                emit(.failed(request.id, .abandoned))
            } else {
                checkStages(of: number, paths: paths, at: now, into: &outgoing)
            }
        }
    }

    /// Fails over the stages, and abandons the migrations, that involve a peer whose session ended
    /// or could not be established.
    mutating func peerLost(_ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue) {
        stagesLost(peer, at: now)
        successorsLost(peer, into: &outgoing)
    }
}

/// The client's state for one stage of a request.
struct AssignedStage: Sendable {
    /// A stage's state as its entry sees it: asked to run layers, serving, or lost.
    enum Standing: Hashable, Sendable {
        /// The entry has asked a node to run a stage of a request, and the node has not answered
        /// yet.
        case offered
        case serving
        /// A stage has failed and awaits replacement; the entry sends it nothing.
        case lost(LossCause)
    }

    /// A stage's number within its request (its seat). A replacement stage always gets a new one.
    var seat: Int
    var assignment: StageAssignment
    var standing = Standing.offered
    var offerDigest: Digest
    var offeredAt: Instant
    /// The step and token position at which a stage joins a request, which is later than 0 for a
    /// replacement.
    var resumeIndex: Int
    var resumePosition: Int
    /// The index of the first step sent after a stage joined its chain. A result for this or a
    /// later step proves that the stage's KV cache is complete. Set once the chain is connected.
    var proofIndex: Int
    var isRebuilt: Bool
    /// Whether a stage has prefix cache data from earlier requests of the same entry node.
    var hasCachedRows = false
    /// The number of the request's leading tokens that a stage says it took from its prefix cache.
    var cachedRowCount = 0
    /// Whether a stage has ended an order without any progress, so that it gets steps from then on.
    var hasDeclined = false
    /// The number of positions whose cache tags a stage has been sent.
    var taggedCount = 0
    /// The bytes that a first stage has granted for caching token embeddings, so that the entry
    /// sends each only once; nil if the stage has not announced support for packed activations.
    var tableByteCount: Int?
    /// Whether a stage got its KV cache by migration. If so, it lacks the outgoing activations that
    /// the stage it replaced kept for replay.
    var isSuccessor = false
    /// The numbers of the previous and next stages that the entry last told a stage about, and of
    /// the previous stage that it has confirmed. Nil means that it must be told again.
    var toldPrevious: Int?
    var confirmedPrevious: Int?
    var toldNext: Int?
    /// The number of the upstream stage that reported a stage as unreachable, if any.
    var accuser: Int?
    /// When the entry sent a stage the oldest status query that is still unanswered.
    var askedAt: Instant?
    /// When a stage with an unanswered status query counts as lost, unless any packet arrives from
    /// it first.
    var silentAt = Instant.never
    /// When a stage last went silent, and when it came back from that outage.
    var silentSince = Instant.origin
    var revivedAt: Instant?
    /// The step and token position that a stage last reported to the entry, and when they last
    /// changed.
    var progress = StageProgress(nextStepIndex: 0, position: 0)
    var progressAt: Instant

    /// Creates the entry's state for a stage that it is about to ask to run layers, and that joins
    /// the request at the step and position `resume`.
    init(
        seat: Int, _ assignment: StageAssignment, resume: (index: Int, position: Int),
        at now: Instant
    ) {
        self.seat = seat
        self.assignment = assignment
        offerDigest = Digest(.zero)
        offeredAt = now
        (resumeIndex, resumePosition) = resume
        proofIndex = .max
        isRebuilt = false
        progressAt = now
    }

    var node: NodeID { assignment.node }
    var record: NodeRecord { assignment.record }
    var layers: LayerRange { assignment.layers }
    var isLost: Bool { if case .lost = standing { true } else { false } }
    var isServing: Bool { standing == .serving }
}

/// How far a stage has come in a request: its next step, and the positions in its KV cache.
struct StageProgress: Hashable, Sendable {
    var nextStepIndex: Int
    var position: Int
}

/// The entry's state for one inference request: its chain, its steps in flight and its timeouts.
struct ClientRequest: Sendable {
    /// The state of a request's chain at the entry: being set up, running, or failing over.
    enum Phase: Hashable, Sendable {
        /// A new request is waiting for all stages of its initial chain to accept it.
        case opening
        case running
        /// A request is failing over: stages are lost, or their replacements are not connected yet.
        case repairing
    }

    var id: RequestID
    var model: Digest
    var hiddenSize: Int
    var positionLimit: Int
    var precision: Precision
    /// Expands the compactly encoded results of a request's steps.
    var unpacker: RowUnpacker
    var customer = CustomerID.owner
    var stages: [AssignedStage] = []
    var nextSeat = 1
    var phase = Phase.opening
    var hasOpened = false
    /// Whether the entry itself must run all layers of the request, so that no other node could
    /// replace a slow stage.
    var isLocal = false
    /// The extra time for each of its layers before a stage that answers queries counts as stuck.
    var layerPatience = Interval.zero
    /// The number of the stage to which the entry currently sends a request's steps.
    var toldFirst: Int?
    /// The number of the first stage in which the entry is caching token embeddings, so that it
    /// sends each only once.
    var tableSeat: Int?
    /// Whether a request must restart from its first token because the activations needed for a
    /// failover were evicted. The driver reruns all positions once the chain is connected.
    var isRewinding = false
    /// Set while the stages restore a cached prefix.
    var search: PrefixSearch?
    var promptTagCount = 0
    /// Set while the request's only stage generates tokens by itself.
    var order: PlacedOrder?
    var orderCount = 0
    var nextStepIndex = 0
    var nextPosition = 0
    /// The steps (forward passes) of a request that were sent and have no result yet, oldest first.
    var inFlight: [StepInFlight] = []
    var history = StepHistory()
    /// Results of a request's steps that reached the entry out of order, by step index.
    var arrived = OrderedTable<Int, Step>()
    /// The furthest token position at which a stage has failed to compute a step of a request, and
    /// how often stages have failed since then without getting further.
    var computeFailures = (position: 0, count: 0)
    /// How many stages have been replaced as stuck since the latest result.
    var stuckCount = 0
    var timeout = StepTimeout()
    /// The throughput of a request's chain in tokens per second, measured over its latest completed
    /// step.
    var rowsPerSecond = 0
    /// For each stage that is about to leave a request, by stage number: when it goes away, and the
    /// stage that its KV cache migrates to.
    var leaving = OrderedTable<Int, Instant>()
    var successors = OrderedTable<Int, AssignedStage>()
    /// When the entry next queries the status of a request's stages.
    var askAt: Instant
    /// When the entry abandons an idle request, unless another step is sent first.
    var idleDeadline: Instant

    /// A step (forward pass) that the entry has sent into a chain and that has no result yet.
    struct StepInFlight: Hashable, Sendable {
        var index: Int
        var position: Int
        var rowCount: Int
        var resultCount: Int
        var sentAt: Instant
        /// Whether a step was resent or sent into a broken chain, so that its time is not a valid
        /// sample of the chain's round trip.
        var isDisturbed: Bool
        /// The tokens of a step plus those already in the chain when it was sent, for measuring
        /// throughput.
        var rowsInFlight: Int

        /// Whether a result from the last stage has exactly the tokens that the entry requested for
        /// a step.
        func isAnswered(by step: Step, hiddenSize: Int) -> Bool {
            step.end == position + rowCount && step.resultCount == resultCount
                && step.rowCount == (resultCount == 0 ? rowCount : resultCount)
                && step.rows.count == resultCount * hiddenSize * 4
        }
    }

    var hasImageValues: Bool { unpacker.hasImageValues }

    var supportsTentativeSteps: Bool {
        stages.allSatisfy { $0.record.capabilities.contains(.tentativeSteps) }
    }

    func index(ofSeat seat: Int) -> Int? { stages.firstIndex { $0.seat == seat } }

    /// The index and token position of a request's oldest step in flight, or of its next step if
    /// none is in flight.
    var resumePoint: (index: Int, position: Int) {
        inFlight.first.map { ($0.index, $0.position) } ?? (nextStepIndex, nextPosition)
    }

    /// Whether the entry is waiting for a step's result, or for a request's chain to be set up or
    /// repaired.
    var isWaiting: Bool { !inFlight.isEmpty || phase != .running || search != nil }

    /// Whether the request runs among other clients' in a large swarm, where steps often queue.
    var sharesStages: Bool {
        hasOpened && stages.contains { $0.assignment.terms.loadLimit != nil }
    }
    var isBackground: Bool { stages.contains(where: \.assignment.terms.isBackground) }
    var isUnhurried: Bool { sharesStages && isBackground }
    /// Whether a running order lets its stage collect tokens, so that silence says little.
    private var awaitsRareReports: Bool { phase == .running && order?.order.reportCount ?? 1 > 1 }

    /// How long a step may take before the entry queries the stages.
    var stepWait: Interval {
        guard sharesStages else {
            return awaitsRareReports ? PipelineSettings.askIntervalHighest : timeout.forStep
        }
        return isBackground ? PipelineSettings.keepAliveInterval : timeout.forQueuedStep
    }

    /// The time from one status query to the next. Stages that keep answering are only slow.
    func askInterval(at now: Instant) -> Interval {
        let hasStages = stages.contains { !$0.isLost || $0.standing == .lost(.silent) }
        guard isWaiting, hasStages else { return PipelineSettings.keepAliveInterval }
        guard !isUnhurried, !awaitsRareReports else { return stepWait }
        guard phase == .running, let oldest = inFlight.first else {
            return PipelineSettings.askInterval
        }
        let deadlines = stages.indices.map { stuckAt($0, since: oldest.sentAt) }
        let untilStuck = (deadlines.filter { $0 > now }.min() ?? .never).since(now)
        return min(
            max(now.since(oldest.sentAt), PipelineSettings.askInterval),
            PipelineSettings.askIntervalHighest, untilStuck)
    }

    var nextDeadline: Instant {
        var earliest = min(askAt, idleDeadline)
        func consider(_ stage: borrowing AssignedStage) {
            if stage.askedAt != nil, !stage.isLost { earliest = min(earliest, stage.silentAt) }
        }
        for place in stages.indices { consider(stages[place]) }
        for stage in successors.values { consider(stage) }
        return earliest
    }
}

extension ClientRequest {
    /// Records that a step completed, which proves that every stage it passed is alive and has all
    /// earlier positions in its KV cache.
    mutating func proveAlive(by index: Int, at now: Instant) {
        for place in stages.indices where stages[place].isServing {
            stages[place].askedAt = nil
            if index >= stages[place].proofIndex { stages[place].isRebuilt = true }
        }
        guard phase == .running else { return }
        if inFlight.isEmpty {
            askAt = now + PipelineSettings.keepAliveInterval
            idleDeadline = now + PipelineSettings.requestIdleTimeout
        } else {
            askAt = now + stepWait
        }
    }
}
