public import Identity
public import Primitives
public import Wire

/// A stage's state for its latest order.
struct RunningOrder: Sendable {
    /// Everything generated so far, for an entry that asks again.
    private(set) var whole: GenerationReport
    private var steps: NominalSteps
    private let reportCount: Int
    private var reportedCount = 0
    /// The memory that the order's tokens take in the driver.
    let byteCount: Int

    init(_ order: GenerationOrder) {
        whole = GenerationReport(
            on: order, GenerationProgress(position: order.position, isLast: false))
        (steps, reportCount) = (NominalSteps(of: order), order.reportCount)
        byteCount = 16 * order.ids.count
    }

    var isLive: Bool { reportCount == 1 }
    var nextStepIndex: Int { steps.index }

    /// Adds the driver's progress. If a report is due, returns it with the steps that it completes.
    mutating func add(_ progress: GenerationProgress)
        -> (report: GenerationReport, steps: [CountedStep])?
    {
        let tokens = whole.progress.tokens + progress.tokens
        whole.progress = progress
        whole.progress.tokens = tokens
        guard
            progress.isLast || isLive || tokens.count - reportedCount >= reportCount
                || progress.position - steps.position >= Limits.unreportedPositionCount
        else { return nil }
        var report = whole
        report.offset = exchange(&reportedCount, with: tokens.count)
        report.progress.tokens = Array(tokens[report.offset...])
        return (report, steps.advance(by: progress))
    }
}

/// The stage's side of whole requests: it has its driver generate tokens, and reports them.
extension StageServer {
    mutating func receiveOrder(
        _ order: GenerationOrder, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let id = order.request
        guard let request = request(of: SeatMessage(id, seat: order.seat), from: peer) else {
            counters.unknownRequests += 1
            return outgoing.send(
                StepFailure(id, seat: 0, reason: .unknownRequest).encode(), to: peer)
        }
        if let known = request.order?.whole, order.number <= known.number {
            // The entry has reconnected, and may have missed reports.
            if order.number == known.number { outgoing.send(known.encode(), to: peer) }
            return
        }
        guard request.accepts(order) else {
            let nothing = GenerationProgress(position: order.position, isLast: true)
            return outgoing.send(GenerationReport(on: order, nothing).encode(), to: peer)
        }
        let running = RunningOrder(order)
        guard makeRoom(for: running.byteCount, of: id, into: &outgoing) else { return }
        requests.update(id) { request in
            (request.order, request.phase) = (running, .generating)
            request.handedByteCount += running.byteCount
            (request.position, request.lastStart) = (order.position, order.position)
            request.deadline = now + PipelineSettings.stageIdleTimeout
        }
        counters.ordersAccepted += 1
        emit(.stage(.generate(request.offer, order)))
    }

    /// Has the driver end a request's order after its current step, if it has one.
    mutating func halt(_ id: RequestID) {
        if requests[id]?.phase == .generating { emit(.stage(.halt(id))) }
    }

    /// Halts an order whose entry seems to be gone. One that returns sends another.
    public mutating func haltIfAbandoned(_ id: RequestID, heardAt: Instant, at now: Instant) {
        let times = PipelineSettings.orderSilenceTimes
        let limit = requests[id]?.order?.isLive == true ? times.live : times.background
        if now.since(heardAt) >= limit { halt(id) }
    }

    mutating func generated(
        _ progress: GenerationProgress, for id: RequestID, seat: Int, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard requests[id]?.seat == seat, requests[id]?.phase == .generating,
            var order = requests[id]?.order
        else { return }
        let due = order.add(progress)
        requests.update(id) { request in
            (request.order, request.nextStepIndex) = (order, order.nextStepIndex)
            (request.position, request.lastStart) = (progress.position, progress.position)
            if !request.hasRunPrompt, !progress.tokens.isEmpty {
                request.promptEnd = progress.position - progress.tokens.count + 1
            }
            request.transcript.add(tokens: progress.tokens)
            request.receipt.add(due?.steps ?? [], request.transcript)
            request.place.use(at: now)
            (request.steppedAt, request.deadline) = (now, now + PipelineSettings.stageIdleTimeout)
            guard progress.isLast else { return }
            request.phase = .ready
            request.handedByteCount -= order.byteCount
            request.receipt.computeMicroseconds += progress.figures.microseconds
        }
        counters.tokensGenerated += UInt64(progress.tokens.count)
        guard let (report, steps) = due else { return }
        outgoing.send(
            report.encode(), to: id.entry, priority: .activation,
            isUrgent: order.isLive && !progress.tokens.isEmpty)
        counters.stepsRun += UInt64(steps.count)
        emit(.computed(id, steps))
        guard progress.isLast else { return }
        senders.update(id) { $0.skip(to: progress.position, index: order.nextStepIndex) }
        runNext(of: id, into: &outgoing)
        continueMigration(id, into: &outgoing)
    }
}

extension StageOffer {
    /// Describes a KV cache for all layers, on which a node gives its own driver orders.
    public init(
        forOrdersOf request: RequestID, model: ModelManifest, on own: NodeRecord, positionLimit: Int
    ) {
        self.init(
            request: request, entryRecord: own, model: model.digest,
            layers: LayerRange(0, model.layerCount), seat: 1, hiddenSize: model.hiddenSize,
            positionLimit: positionLimit, previous: own.id, previousSeat: 0,
            next: StageHop(record: nil, seat: 0), allowsPrefixCache: true)
    }
}

extension StageRequest {
    /// Whether this is the only stage of its chain, has nothing else to do, and has the positions
    /// that an order builds on.
    fileprivate func accepts(_ order: GenerationOrder) -> Bool {
        offer.previousSeat == 0 && offer.next.record == nil && !offer.hasImageValues
            && phase == .ready && waiting.isEmpty && !isRebuilding && !isRestoring
            && migrationIn == nil && migrationOut == nil
            && order.index == nextStepIndex && order.position <= position
            // The last token needs no place in the KV cache.
            && order.ids.count + order.tokenLimit - 1 <= offer.positionLimit
    }
}
