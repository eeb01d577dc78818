public import Identity
public import Primitives
internal import Wire

/// The side that asks: the chains of stages that run this node's own requests.
///
/// It sends steps to the first stage and takes results from the last. ChainOpening.swift has how
/// stages are offered their parts and connected, ChainRepair.swift how a lost one is noticed and
/// replaced, ChainMigration.swift how one that leaves is followed by another with its KV cache.
public struct ChainClient: ~Copyable {
    private let place = InMemory()
    let keys: NodeKeys
    var record: NodeRecord
    /// Whether this entry may come again with rows that begin alike.
    let allowsPrefixCache: Bool
    private var nextNumber: UInt64
    /// By their numbers.
    var requests = OrderedTable<UInt64, ClientRequest>()
    /// Towards the first stages. Changed in place only: copies would double many megabytes.
    var senders = OrderedTable<UInt64, HopSender>()
    /// Closed requests whose receipts are still expected, with the time when we stop waiting.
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
    /// Bytes of rows kept to be sent again.
    public var keptByteCount: Int { senders.values.reduce(0) { $0 + $1.keptByteCount } }

    mutating func emit(_ event: PipelineEvent) { events.append(event) }

    // MARK: verbs of the node

    /// The number of a request to come.
    public mutating func newRequest() -> RequestID {
        defer { nextNumber += 1 }
        return RequestID(entry: keys.id, number: nextNumber)
    }

    /// Whether a request takes another step just now; one whose lost stages are being
    /// replaced does.
    public func acceptsStep(_ id: RequestID) -> Bool {
        guard let request = requests[id.number], request.hasOpened, !request.isRewinding
        else { return false }
        return request.inFlight.count < Limits.stepsInFlight
    }

    /// Sends rows to the first stage, or keeps them until there is one; false where the request is
    /// not open or has as many steps in flight as it may.
    ///
    /// - Parameters:
    ///   - resultCount: of these rows the last ones, whose results are wanted.
    ///   - mayBeCached: an earlier request may have begun with these rows and all before them.
    mutating func step(
        _ id: RequestID, position: Int, rowCount: Int, resultCount: Int, rows: [UInt8],
        embeddings: [PackedRow], mayBeCached: Bool, budget: RowBudget, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> Bool {
        guard acceptsStep(id), var request = requests[id.number] else { return false }
        precondition(rows.count == rowCount * request.hiddenSize * 4)
        precondition(rowCount > 0 && (0...rowCount).contains(resultCount))
        precondition(rowCount <= Step.rowCountMaximum(hiddenSize: request.hiddenSize))
        precondition(embeddings.isEmpty || embeddings.count == rowCount)
        var step = Step(
            request: id, index: request.nextStepIndex, position: position, rowCount: rowCount,
            resultCount: resultCount, rows: rows)
        step.embeddings = embeddings
        if request.inFlight.isEmpty, request.phase == .running {
            request.askAt = now + request.timeout.forStep
        }
        request.inFlight.append(
            .init(
                index: step.index, position: position, rowCount: rowCount,
                resultCount: resultCount, sentAt: now, isDisturbed: request.phase != .running,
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

    /// Whether a request's steps still go out as prefix hashes, and for how many rows they did.
    public func prefixCacheUse(of id: RequestID) -> (isHashing: Bool, rowCount: Int) {
        senders[id.number].map { ($0.isHashing, $0.cachedRowCount) } ?? (false, 0)
    }

    /// The latest measured throughput of a request's chain; 0 before its first step completes.
    public func rowsPerSecond(of id: RequestID) -> Int { requests[id.number]?.rowsPerSecond ?? 0 }

    /// Ends a request in order; each stage answers with a report of its hop, and its receipt.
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

    /// Drops a request at once: no receipt is asked for.
    public mutating func cancel(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = remove(id.number) else { return }
        for stage in request.stages + request.successors.values {
            end(stage, .cancel, of: id, into: &outgoing)
        }
    }

    /// Ends a request whose results were wrong; each stage is asked for its testimony.
    public mutating func question(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = remove(id.number) else { return }
        for stage in request.stages + request.successors.values {
            end(stage, .askTestimony, of: id, into: &outgoing)
        }
    }

    /// Tells a stage that its part is over.
    func end(
        _ stage: AssignedStage, _ kind: MessageKind, of id: RequestID,
        into outgoing: inout MessageQueue
    ) {
        let kind = stage.isServing ? kind : .cancel
        outgoing.send(SeatMessage(id, seat: stage.seat).encode(kind), to: stage.node)
    }

    private mutating func remove(_ number: UInt64) -> ClientRequest? {
        senders[number] = nil
        return requests.remove(number)
    }

    // MARK: what stages say

    mutating func receive(
        _ kind: MessageKind, _ reader: inout ByteReader, _ bytes: [UInt8], from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) throws(WireError) {
        switch kind {
        case .stageOpened, .stageRefused:
            let answer = try StageAnswer(from: &reader, isRefusal: kind == .stageRefused)
            receiveAnswer(answer, bytes, from: peer, at: now, into: &outgoing)
        case .stepDone: receiveDone(try Step(from: &reader, kind), from: peer, at: now)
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
        case .hopReport: receiveReport(try HopReport(from: &reader, sender: peer))
        default: throw .invalid
        }
    }

    /// The first stage speaks of the rows it got.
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

    /// A packed result has come back from the last stage.
    mutating func receivePacked(_ packed: PackedStep, from peer: NodeID, at now: Instant)
        throws(WireError)
    {
        guard let request = requests[packed.step.request.number], request.stages.last?.node == peer
        else { return receiveDone(packed.step, from: peer, at: now) }
        guard let step = try packed.unpack(width: request.hiddenSize) else { throw .invalid }
        receiveDone(step, from: peer, at: now)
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

    /// A step has come back from the last stage.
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
        guard let sent = request.inFlight.first(where: { $0.index == step.index }) else {
            counters.oldRows += 1
            return
        }
        guard sent.isAnswered(by: step, hiddenSize: request.hiddenSize) else {
            counters.malformed += 1
            return
        }
        // Messages overtake each other: results are handed on in the order of their steps.
        request.arrived[step.index] = step
        while let oldest = request.inFlight.first,
            let done = request.arrived.remove(oldest.index)
        {
            request.inFlight.removeFirst()
            request.lastDone = (oldest.index, oldest.position)
            if !oldest.isDisturbed {
                request.timeout.add(now.since(oldest.sentAt))
                request.rowsPerSecond = now.since(oldest.sentAt).rate(of: oldest.rowsInFlight)
            }
            emit(.stepDone(done))
        }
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

    /// The first stage wants the rows of a step that it was only told the hashes of, and of those
    /// behind.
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

    /// The first stage has run replayed rows: more may follow.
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
        for request in requests.values { earliest = min(earliest, request.nextDeadline) }
        for ended in closing.values { earliest = min(earliest, ended.until) }
        return earliest
    }

    mutating func fire(at now: Instant, paths: PathLookup, into outgoing: inout MessageQueue) {
        closing.removeAll { _, ended in ended.until <= now }
        for number in requests.keys {
            guard let request = requests[number], request.nextDeadline <= now else { continue }
            if request.idleDeadline <= now {
                cancel(request.id, into: &outgoing)
                emit(.failed(request.id, .abandoned))
            } else {
                checkStages(of: number, paths: paths, at: now, into: &outgoing)
            }
        }
    }

    /// The session with a peer ended, or could not be made.
    mutating func peerLost(_ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue) {
        stagesLost(peer, at: now)
        successorsLost(peer, into: &outgoing)
    }
}

/// One stage of a request, as its client sees it.
struct AssignedStage: Sendable {
    enum Standing: Hashable, Sendable {
        /// The offer is out.
        case offered
        case serving
        /// To be replaced; nothing is sent there.
        case lost(LossCause)
    }

    /// Its number in the request: never used twice.
    var seat: Int
    var assignment: StageAssignment
    var standing = Standing.offered
    var offerDigest: Digest
    var offeredAt: Instant
    /// Where its part of the request begins.
    var resumeIndex: Int
    var resumePosition: Int
    /// Steps from this index on were sent when the stage stood in the chain already: one that came
    /// back proves that its KV cache is whole. Set when the chain is.
    var proofIndex: Int
    var isRebuilt: Bool
    /// It has cached what it computed of earlier rows of this entry.
    var hasCachedRows = false
    /// The embedding table that it has granted; nil if it did not say that it reads packed steps.
    var tableByteCount: Int?
    /// It got its KV cache from the stage whose place it took, but not the rows that one had sent.
    var isSuccessor = false
    /// The seats beside it that it was told of, and the one before it that it has confirmed; nil
    /// where it must be told again.
    var toldPrevious: Int?
    var confirmedPrevious: Int?
    var toldNext: Int?
    /// The seat that has said that it can't reach this one.
    var accuser: Int?
    /// Since when a question to it is unanswered.
    var askedAt: Instant?
    /// While a question is open: when it counts as silent, unless its session hears from it.
    var silentAt = Instant.never
    /// When the silence began for which it was last lost, and when it came back from that.
    var silentSince = Instant.origin
    var revivedAt: Instant?
    /// What it last said of itself, and since when that stands.
    var progress = StageProgress(nextStepIndex: 0, position: 0)
    var progressAt: Instant

    /// A stage that is about to be offered its part, which begins at `resume`.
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

/// How far a stage has come.
struct StageProgress: Hashable, Sendable {
    var nextStepIndex: Int
    var position: Int
}

/// A request as its client sees it.
struct ClientRequest: Sendable {
    enum Phase: Hashable, Sendable {
        /// Not every stage has said yes, for the first time.
        case opening
        case running
        /// Stages are lost, or their replacements are not in place yet.
        case repairing
    }

    var id: RequestID
    var model: Digest
    var hiddenSize: Int
    var positionLimit: Int
    var activations: ActivationFormat
    var stages: [AssignedStage] = []
    var nextSeat = 1
    var phase = Phase.opening
    var hasOpened = false
    /// The seat that the entry's own rows go to.
    var toldFirst: Int?
    /// The seat whose embedding table the entry fills.
    var tableSeat: Int?
    /// Nothing can be sent again: once the chain is whole, the shell runs all positions anew.
    var isRewinding = false
    var nextStepIndex = 0
    var nextPosition = 0
    /// Steps that are under way, oldest first.
    var inFlight: [StepInFlight] = []
    /// The last step that has come back.
    var lastDone: (index: Int, position: Int)?
    /// Results that came before an earlier step's.
    var arrived = OrderedTable<Int, Step>()
    var timeout = StepTimeout()
    /// The chain's throughput while the latest completed step was in flight.
    var rowsPerSecond = 0
    /// Of stages that leave, by their seats: when they are gone, and who gets their KV caches.
    var leaving = OrderedTable<Int, Instant>()
    var successors = OrderedTable<Int, AssignedStage>()
    /// When the stages are asked next.
    var askAt: Instant
    /// When the request ends for want of steps.
    var idleDeadline: Instant

    struct StepInFlight: Hashable, Sendable {
        var index: Int
        var position: Int
        var rowCount: Int
        var resultCount: Int
        var sentAt: Instant
        /// Sent again, or sent into a broken chain: its round trip is no sample.
        var isDisturbed: Bool
        /// The rows of this step and of those that were ahead of it when it was sent.
        var rowsInFlight: Int

        /// Whether these are the step's results, all that were wanted and no others.
        func isAnswered(by step: Step, hiddenSize: Int) -> Bool {
            step.end == position + rowCount && step.resultCount == resultCount
                && step.rowCount == (resultCount == 0 ? rowCount : resultCount)
                && step.rows.count == resultCount * hiddenSize * 4
        }
    }

    func index(ofSeat seat: Int) -> Int? { stages.firstIndex { $0.seat == seat } }

    /// The oldest step that has not come back; the next one where none is under way.
    var resumePoint: (index: Int, position: Int) {
        inFlight.first.map { ($0.index, $0.position) } ?? (nextStepIndex, nextPosition)
    }

    /// Whether something has to come back from a stage.
    var isWaiting: Bool { !inFlight.isEmpty || phase != .running }

    var nextDeadline: Instant {
        var earliest = min(askAt, idleDeadline)
        for stage in stages + successors.values {
            if stage.askedAt != nil, !stage.isLost { earliest = min(earliest, stage.silentAt) }
        }
        return earliest
    }
}

extension ClientRequest {
    /// A step came back: whoever it passed is alive, and has all the positions before it.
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
            askAt = now + timeout.forStep
        }
    }
}
