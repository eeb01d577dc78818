internal import MeshNode
internal import Pipelines
internal import Primitives

/// The progress of one chat or batch request in a simulated day.
struct DayRequest {
    let isChat: Bool
    let promptTokenCount: Int
    let startedAt: Instant
    /// When the request got its chain or its latest result.
    var progressedAt: Instant?
    var firstTokenAt: Instant?
    /// The tokens that have come back, and how many of them in the measured time.
    var tokenCount = 0
    var measuredCount = 0
}

/// The requests that a fleet's API servers send.
extension FleetDay {
    private static let promptStepTokenCount = 48
    /// The defaults of `--wait` for a prompt and for a batch.
    private static let patience = (chat: Interval.seconds(15), batch: Interval.hours(24))
    /// A batch on chains reaches its full number of requests within this time.
    private static let rampSeconds = 120

    /// Starts one second's chats, and replaces the batch requests that have ended.
    func sendRequests(after seconds: Int) {
        let isDaytime = (Interval.hours(7)..<Interval.hours(23)).contains(timeOfDay)
        let load = settings.chatLoad ?? (isDaytime ? 0.05 : 0.01)
        let capacity = carIndices.reduce(0) { $0 + tokenCount(in: .seconds(1), on: $1) }
        let mean = settings.meanTokenCounts.prompt + settings.meanTokenCounts.response
        world.times(load * capacity / Double(mean)) { open(at: draw(chatServers), isChat: true) }
        if let gateway { return gateway.begin() }
        let count = settings.chainRequestCount * min(seconds, Self.rampSeconds) / Self.rampSeconds
        for index in batchServers {
            for _ in min(world.nodes[index].prompts.count, count)..<count {
                open(at: index, isChat: false)
            }
        }
    }

    func drawTokenCounts() -> (prompt: Int, response: Int) {
        (draw(settings.promptTokenCounts), draw(settings.responseTokenCounts))
    }

    private func draw(_ range: Range<Int>) -> Int {
        range.lowerBound + world.random.below(range.count)
    }

    private func open(at index: Int, isChat: Bool) {
        let (node, now) = (world.nodes[index], world.now)
        let (promptCount, responseCount) = drawTokenCounts()
        var load = RequestLoad(promptTokenCount: promptCount, responseTokenCount: responseCount)
        load.isBackground = !isChat
        let patience = isChat ? Self.patience.chat : Self.patience.batch
        guard
            let id = node.machine?.node.openRequest(
                model: world.model.digest, positionLimit: promptCount + responseCount, load: load,
                patience: patience, at: now, into: &world.outbox)
        else { return }
        var prompt = SimulatedPrompt(
            stepsLeft: responseCount - 1,
            cache: SimulatedCache(layers: LayerRange(0, settings.model.layerCount)),
            startedAt: now, progressedAt: now, patience: patience)
        for left in stride(from: promptCount, to: 0, by: -Self.promptStepTokenCount) {
            let count = min(left, Self.promptStepTokenCount)
            world.addStep(
                to: &prompt, rows: world.randomRows(count), resultCount: count == left ? 1 : 0)
        }
        node.prompts[id] = prompt
        requests[id] = DayRequest(isChat: isChat, promptTokenCount: promptCount, startedAt: now)
        world.performEffects(of: index)
    }

    func follow(_ event: NodeEvent) {
        switch event {
        case .requestOpened(let id, _): requests[id]?.progressedAt = world.now
        case .stepDone(let step):
            guard var request = requests[step.request] else { return }
            let count = max(0, step.position + step.rowCount - request.tokenCount)
            tally.move(Double(count), from: .repeated, to: .delivered)
            request.tokenCount += count
            if world.now > measuredFrom { request.measuredCount += count }
            request.progressedAt = world.now
            if step.resultCount > 0 { request.firstTokenAt = request.firstTokenAt ?? world.now }
            requests[step.request] = request
        case .requestFailed(let id, _):
            guard let request = requests.removeValue(forKey: id) else { return }
            tally.move(Double(request.measuredCount), from: .delivered, to: .repeated)
            if request.progressedAt == nil {
                report.refusalTimes.append(world.now.since(request.startedAt))
            } else {
                report.failedCount += 1
            }
        default: break
        }
    }

    func end(_ id: RequestID, isRight: Bool) {
        guard let request = requests.removeValue(forKey: id) else { return }
        guard isRight else {
            report.wrongCount += 1
            return tally.move(Double(request.measuredCount), from: .delivered, to: .repeated)
        }
        report.noteCompletion(
            promptCount: request.promptTokenCount,
            responseCount: request.tokenCount - request.promptTokenCount + 1)
        guard request.isChat, let first = request.firstTokenAt else { return }
        report.firstTokenTimes.append(first.since(request.startedAt))
        report.laterTokenTimes.append(
            world.now.since(first) / max(1, request.tokenCount - request.promptTokenCount))
    }

    func summarizeRequests() {
        report.runningCount = requests.values.count { $0.progressedAt != nil }
        report.runningTokenCount = requests.values.reduce(0) { $0 + $1.measuredCount }
        let (runs, undelivered) = (carRuns.filter { !$0.isCheck }, gateway?.undelivered ?? (0, 0))
        report.runningCount += runs.count + undelivered.0
        report.runningTokenCount += runs.reduce(undelivered.1) { $0 + $1.measuredCount }
        report.stalledCount = requests.values.count {
            world.now.since($0.progressedAt ?? world.now) > .hours(1)
        }
        report.firstTokenTimes.sort()
        report.laterTokenTimes.sort()
        report.refusalTimes.sort()
    }
}
