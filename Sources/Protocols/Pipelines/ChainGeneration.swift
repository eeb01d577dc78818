internal import Identity
public import Primitives
internal import Wire

/// The entry's state for an order that its stage has not ended.
struct PlacedOrder: Sendable {
    let order: GenerationOrder
    private let vocabularySize: Int
    var steps: NominalSteps
    var isHalted = false
    /// The order's tokens. Reports can overtake each other, which leaves gaps.
    private var tokens: [Int?] = []
    private var deliveredCount = 0
    private var position: Int
    private var figures = GenerationProgress.Figures()
    /// The number of the order's tokens, once its last report has arrived.
    private var finalCount: Int?

    init(_ order: GenerationOrder, vocabularySize: Int) {
        (self.order, self.vocabularySize) = (order, vocabularySize)
        (steps, position) = (NominalSteps(of: order), order.position)
    }

    /// Whether an honest stage could have sent a report.
    func admits(_ report: GenerationReport) -> Bool {
        let count = report.offset + report.progress.tokens.count
        return count <= order.tokenLimit
            && report.progress.tokens.allSatisfy { $0 < vocabularySize }
            && (count > 0 || report.progress.position < order.ids.count)
    }

    private var hasStopToken: Bool {
        deliveredCount > 0 && tokens[deliveredCount - 1].map(order.stopIDs.contains) == true
    }

    /// Adds a report, and returns the progress that it makes together with any earlier arrivals.
    mutating func add(_ report: GenerationReport) -> GenerationProgress {
        let new = report.progress
        let end = report.offset + new.tokens.count
        if end >= tokens.count { figures = new.figures }
        tokens += repeatElement(nil, count: max(0, end - tokens.count))
        for index in report.offset..<end where tokens[index] == nil {
            tokens[index] = new.tokens[index - report.offset]
        }
        if new.isLast { finalCount = end }
        var delivered: [Int] = []
        while !hasStopToken, deliveredCount < tokens.count, let token = tokens[deliveredCount] {
            delivered.append(token)
            deliveredCount += 1
        }
        if deliveredCount > 0 {
            position = order.ids.count + deliveredCount - 1
        } else if end == 0 {
            position = max(position, new.position)
        }
        var progress = GenerationProgress(
            position: position, isLast: hasStopToken || deliveredCount >= finalCount ?? .max)
        (progress.tokens, progress.figures) = (delivered, figures)
        return progress
    }
}

/// The entry's side of whole requests: a stage with all layers gets tokens and returns tokens.
///
/// While an order is open, it counts as the request's one step in flight, so that the stage is
/// watched and replaced as usual. The entry has no activations to replay, so a replacement starts
/// from the tokens, after a `rewound` event.
extension ChainClient {
    /// Whether a request's only stage is idle, and might take an order.
    public func acceptsOrder(_ id: RequestID) -> Bool {
        guard let request = requests[id.number], request.stages.count == 1,
            let stage = request.stages.first
        else { return false }
        return request.phase == .running && request.inFlight.isEmpty && request.search == nil
            && !request.hasImageValues && !request.leaving.contains(stage.seat)
            && stage.record.capabilities.contains(.generates) && !stage.hasDeclined
            && (stage.isRebuilt || stage.resumePosition == 0)
    }

    /// Sends an order. `generated` events follow, unless the request is rewound first.
    public mutating func place(
        _ order: GenerationOrder, vocabularySize: Int, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        precondition(acceptsOrder(order.request))
        requests.update(order.request.number) { request in
            var order = order
            request.orderCount += 1
            (order.seat, order.number) = (request.stages[0].seat, request.orderCount)
            order.index = request.nextStepIndex
            request.history = StepHistory()
            request.follow(PlacedOrder(order, vocabularySize: vocabularySize), at: now)
            (request.askAt, request.idleDeadline) = (now + request.stepWait, .never)
            request.sendOrder(into: &outgoing)
        }
    }

    /// Asks a stage to end its order early, if it has one. It still reports its last tokens.
    public mutating func halt(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = requests[id.number], request.order?.isHalted == false else { return }
        requests.update(id.number) { $0.order?.isHalted = true }
        request.sendHalt(into: &outgoing)
    }

    mutating func receiveReport(
        _ report: GenerationReport, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let id = report.request
        guard id.entry == keys.id, var request = requests[id.number], var placed = request.order,
            placed.order.number == report.number, placed.order.seat == report.seat,
            request.index(ofSeat: report.seat) == 0, request.stages[0].node == peer
        else {
            counters.unknownRequests += 1
            return
        }
        defer { requests[id.number] = request }
        guard placed.admits(report) else {
            counters.malformed += 1
            return lose([0], .failed(.computeFailed), of: &request, at: now)
        }
        let progress = placed.add(report)
        guard progress.isLast || progress.position > request.nextPosition else {
            request.order = placed
            return
        }
        let steps = placed.steps.advance(by: progress)
        if let last = request.inFlight.first, !last.isDisturbed {
            let time = now.since(last.sentAt)
            request.timeout.add(time)
            request.rowsPerSecond = time.rate(of: progress.position - request.nextPosition)
        }
        request.stages[0].cachedRowCount = min(progress.figures.cachedCount, progress.position)
        request.follow(placed, at: now)
        (request.nextPosition, request.stuckCount) = (progress.position, 0)
        if progress.isLast {
            (request.order, request.inFlight) = (nil, [])
            request.stages[0].hasDeclined =
                !placed.isHalted && progress.position == placed.order.position
            senders.update(id.number) { $0.skip(to: progress.position, index: placed.steps.index) }
        } else if placed.isHalted {
            // The first request to halt may have overtaken the order.
            request.sendHalt(into: &outgoing)
        }
        request.proveAlive(by: placed.order.index, at: now)
        emit(.generated(id, progress))
        emit(.delivered(id, steps))
    }
}

extension ClientRequest {
    /// Takes an order's next step as the one in flight.
    fileprivate mutating func follow(_ placed: PlacedOrder, at now: Instant) {
        order = placed
        (nextStepIndex, nextPosition) = (placed.steps.index, placed.steps.position)
        inFlight = [
            StepInFlight(
                index: nextStepIndex, position: nextPosition, rowCount: 0, resultCount: 0,
                sentAt: now, isDisturbed: phase != .running, rowsInFlight: 0)
        ]
    }

    func sendOrder(into outgoing: inout MessageQueue) {
        guard let order = order?.order else { return }
        outgoing.send(order.encode(), to: stages[0].node, priority: .activation, isUrgent: true)
    }

    fileprivate func sendHalt(into outgoing: inout MessageQueue) {
        guard let seat = order?.order.seat, seat == stages[0].seat else { return }
        outgoing.send(SeatMessage(id, seat: seat).encode(.halt), to: stages[0].node)
    }
}
