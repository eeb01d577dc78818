public import Chats
public import Gateway
import Platform
public import Primitives
import Synchronization

/// Collects the API server's request metrics for Prometheus.
///
/// The caller reports each request, its events and its end, and supplies the time. Metric names and
/// histogram buckets match vLLM's, so a vLLM dashboard only needs the prefix changed.
public struct ServiceMetrics: Sendable {
    /// How far one response has progressed, as the API server's metrics track it.
    private enum Answer {
        case waiting
        /// A response that is being generated, with the number of text chunks it has produced and
        /// the time of the last one.
        case running(pieceCount: Int, last: Instant?)
        case ended
    }

    /// An active API request that is being timed for metrics, and the states of its responses.
    private struct Request {
        /// Nil for a batch's request, whose latencies would drown out those that people notice.
        var askedAt: Instant?
        var model = ""
        var answers: [Answer]
    }

    /// One model's request counters and latency histograms for Prometheus.
    private struct Model {
        var runningCount: UInt64 = 0
        var promptTokenCount: UInt64 = 0
        var cachedTokenCount: UInt64 = 0
        var tokenCount: UInt64 = 0
        var draftedCount: UInt64 = 0
        var acceptedCount: UInt64 = 0
        /// The number of a model's finished responses for each finish reason: stop, length, abort
        /// and error.
        var endCounts = Array(repeating: UInt64(0), count: ServiceMetrics.reasons.count)
        var firstToken = MetricsHistogram(bounds: ServiceMetrics.firstTokenBounds)
        var betweenTokens = MetricsHistogram(bounds: ServiceMetrics.betweenTokensBounds)
        var whole = MetricsHistogram(bounds: ServiceMetrics.wholeBounds)
    }

    /// The finish reasons by which Prometheus metrics count responses: a natural stop, the token
    /// limit, a client disconnect and a failure.
    private static let reasons = ["stop", "length", "abort", "error"]

    private var requests = OrderedTable<ClientRequestID, Request>()
    private var models = OrderedTable<String, Model>()
    private var repairCount: UInt64 = 0
    private var refusedCount: UInt64 = 0

    public init() {}

    // MARK: recording

    /// Starts timing a new API request for Prometheus metrics. The caller must eventually report
    /// its end with `closed`.
    public mutating func asked(
        _ id: ClientRequestID, answerCount: Int = 1, isTimed: Bool = true, at now: Instant
    ) {
        guard requests.count < Limits.metricsRequestCount else { return }
        let answers = Array(repeating: Answer.waiting, count: max(1, answerCount))
        requests[id] = Request(askedAt: isTimed ? now : nil, answers: answers)
    }

    /// Counts a batch's request as running while it is in a worker's backlog. There may be far more
    /// of those than requests can be tracked.
    mutating func delegated(_ id: ClientRequestID, answerCount: Int, model: String) {
        requests[id] = nil
        let label = addModel(model)
        models.update(label) { $0.runningCount += UInt64(answerCount) }
    }

    /// Tracks a request again that has come back from a backlog.
    mutating func returned(_ id: ClientRequestID, answerCount: Int, model: String, at now: Instant)
    {
        let label = addModel(model)
        models.update(label) { $0.runningCount -= UInt64(answerCount) }
        asked(id, answerCount: answerCount, isTimed: false, at: now)
    }

    /// Counts an API request that was rejected because a queue was full.
    public mutating func refused() { refusedCount += 1 }

    /// Updates the API server's metrics with a request's progress, such as new text, a failover or
    /// the end of a response.
    public mutating func note(_ event: AnswerEvent, of id: ClientRequestID, at now: Instant) {
        guard var request = requests[id] else { return }
        switch event {
        case .began(let answer, let beginning): began(&request, answer, beginning)
        case .text(let answer, _, _): wrote(&request, answer, at: now)
        case .repaired: repairCount += 1
        case .ended(let answer, let end):
            let reason = if case .length = end.reason { 1 } else { 0 }
            ended(&request, answer, reason, tokenCount: end.tokenCount, at: now)
            models.update(request.model) {
                $0.cachedTokenCount += UInt64(end.cachedTokenCount)
                $0.draftedCount += UInt64(end.drafts?.draftedCount ?? 0)
                $0.acceptedCount += UInt64(end.drafts?.acceptedCount ?? 0)
            }
        case .failed: endAll(&request, 3, at: now)
        case .prompt, .chain, .notice, .encoding, .reading: break
        }
        requests[id] = request
    }

    /// Stops timing an API request that completed or whose client disconnected. Repeated calls have
    /// no effect.
    public mutating func closed(_ id: ClientRequestID, at now: Instant) {
        guard var request = requests[id] else { return }
        endAll(&request, 2, at: now)
        requests[id] = nil
    }

    private mutating func began(
        _ request: inout Request, _ answer: Int, _ beginning: AnswerBeginning
    ) {
        guard request.answers.indices.contains(answer), case .waiting = request.answers[answer]
        else { return }
        request.answers[answer] = .running(pieceCount: 0, last: nil)
        request.model = addModel(beginning.model.name)
        models.update(request.model) {
            $0.runningCount += 1
            $0.promptTokenCount += UInt64(max(0, beginning.promptTokenCount))
        }
    }

    /// Starts a model's Prometheus series at zero unless they exist, and returns their `model_name`
    /// label. To limit label cardinality, models beyond a limit share the label `other`.
    @discardableResult
    private mutating func addModel(_ name: String) -> String {
        let hasRoom = models.contains(name) || models.count < Limits.metricsModelCount
        let label = hasRoom ? name : "other"
        if !models.contains(label) { models[label] = Model() }
        return label
    }

    private mutating func wrote(_ request: inout Request, _ answer: Int, at now: Instant) {
        guard request.answers.indices.contains(answer),
            case .running(let count, let last) = request.answers[answer]
        else { return }
        request.answers[answer] = .running(pieceCount: count + 1, last: now)
        let askedAt = request.askedAt
        models.update(request.model) {
            // A chunk has at least one token. `ended` adds the remainder.
            $0.tokenCount += 1
            guard let askedAt else { return }
            if let last {
                $0.betweenTokens.note(now.since(last).seconds)
            } else {
                $0.firstToken.note(now.since(askedAt).seconds)
            }
        }
    }

    private mutating func ended(
        _ request: inout Request, _ answer: Int, _ reason: Int, tokenCount: Int, at now: Instant
    ) {
        guard request.answers.indices.contains(answer),
            case .running(let pieceCount, _) = request.answers[answer]
        else { return }
        request.answers[answer] = .ended
        let time = request.askedAt.map { now.since($0).seconds }
        models.update(request.model) {
            $0.runningCount -= 1
            $0.tokenCount += UInt64(max(0, tokenCount - pieceCount))
            $0.endCounts[reason] += 1
            if let time { $0.whole.note(time) }
        }
    }

    private mutating func endAll(_ request: inout Request, _ reason: Int, at now: Instant) {
        for answer in request.answers.indices {
            ended(&request, answer, reason, tokenCount: 0, at: now)
            request.answers[answer] = .ended
        }
    }

    // MARK: exposition

    /// A copy of the API server's metrics in which each of the named models has its series.
    /// Prometheus misses a counter's first increase unless it has seen the counter at zero.
    public func listing(_ names: [String]) -> ServiceMetrics {
        var metrics = self
        for name in names { metrics.addModel(name) }
        return metrics
    }

    /// Appends the API server's request counters and latency histograms to a Prometheus exposition.
    public func write(to text: inout MetricsText) {
        let waitingCount = requests.values.reduce(0) { sum, request in
            sum + request.answers.count { if case .waiting = $0 { true } else { false } }
        }
        text.add(
            "num_requests_running", .gauge, "Responses being generated, or waiting on a worker.",
            of { $0.runningCount })
        text.add(
            "num_requests_waiting", .gauge, "Responses waiting for a chain.",
            [.init(Double(waitingCount))])
        text.add(
            "num_requests_refused_total", .counter, "Requests rejected because a queue was full.",
            [.init(Double(refusedCount))])
        text.add(
            "prompt_tokens_total", .counter, "Prompt tokens processed.", of { $0.promptTokenCount })
        text.add(
            "prompt_tokens_cached_total", .counter, "Prompt tokens served from the prefix cache.",
            of { $0.cachedTokenCount })
        text.add("generation_tokens_total", .counter, "Tokens generated.", of { $0.tokenCount })
        text.add(
            "spec_decode_num_draft_tokens_total", .counter, "Draft tokens that were verified.",
            of { $0.draftedCount })
        text.add(
            "spec_decode_num_accepted_tokens_total", .counter, "Draft tokens that were accepted.",
            of { $0.acceptedCount })
        text.add(
            "request_success_total", .counter, "Finished responses, by finish reason.",
            models(by: { model in
                zip(Self.reasons, model.endCounts).map { reason, count in
                    .init(Double(count), [.init("finished_reason", reason)])
                }
            }))
        text.add(
            "time_to_first_token_seconds", .histogram, "Time from request to first output.",
            models(by: { $0.firstToken.samples([]) }))
        text.add(
            "inter_token_latency_seconds", .histogram, "Time between output chunks.",
            models(by: { $0.betweenTokens.samples([]) }))
        text.add(
            "e2e_request_latency_seconds", .histogram, "Time from request to end of response.",
            models(by: { $0.whole.samples([]) }))
        text.add(
            "mends_total", .counter, "Failovers after a response lost a node.",
            [.init(Double(repairCount))])
    }

    private func of(_ count: (Model) -> UInt64) -> [MetricsText.Sample] {
        models(by: { [.init(Double(count($0)))] })
    }

    /// Collects a Prometheus metric's samples for every model, with the model's name as the first
    /// label.
    private func models(by samples: (Model) -> [MetricsText.Sample]) -> [MetricsText.Sample] {
        zip(models.keys, models.values).flatMap { name, model in
            samples(model).map { sample in
                .init(
                    sample.value, [.init("model_name", name)] + sample.labels,
                    suffix: sample.suffix)
            }
        }
    }

    // Bucket bounds in seconds, matching vLLM's.
    private static let firstTokenBounds = [
        0.001, 0.005, 0.01, 0.02, 0.04, 0.06, 0.08, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10, 20,
        40, 80, 160, 640, 2_560,
    ]
    private static let betweenTokensBounds = [
        0.01, 0.025, 0.05, 0.075, 0.1, 0.15, 0.2, 0.3, 0.4, 0.5, 0.75, 1, 2.5, 5, 7.5, 10, 20, 40,
        80,
    ]
    private static let wholeBounds = [
        0.3, 0.5, 0.8, 1, 1.5, 2, 2.5, 5, 10, 15, 20, 30, 40, 50, 60, 120, 240, 480, 960, 1_920,
        7_680,
    ]
}

/// A server's request metrics, to which its own thread and those of its batches add.
final class SharedMetrics: Sendable {
    private let metrics = Mutex(ServiceMetrics())

    var current: ServiceMetrics { metrics.withLock { $0 } }

    func update(_ change: (inout ServiceMetrics, Instant) -> Void) {
        metrics.withLock { change(&$0, SystemClock.now()) }
    }
}
