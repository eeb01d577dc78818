import APIServer
import Chats
import Gateway
import Generating
import Glibc
import Mailboxes
import Platform
import Primitives
import TaskRunning
import TextInput

/// The user's options for a batch run.
struct BatchChoice {
    /// The maximum number of a batch's requests that run concurrently.
    var atOnce: Int
    /// Whether `--model` overrides the model named in each request of a batch.
    var isOneModel: Bool
    /// Whether each request of a batch is verified on a second chain.
    var isTwice: Bool
}

/// Runs the unfinished requests of a batch concurrently.
struct BatchRunner: ~Copyable {
    private typealias Update = (id: ClientRequestID, event: AnswerEvent)

    private let service: AnswerService
    private var sequences: BatchSequences
    private let signals: SignalPipe
    private let doorbell: Doorbell
    private let events: Mailbox<Update>
    private let choice: BatchChoice
    private let isAnswered: [Bool]
    private var lines: FileLines
    private let output: BatchOutput
    private var progress: RunProgress
    private var reporter = ProgressReporter(.everyMinute)
    private var notices = AnswerSettings.noticeRate
    /// The number of requests read from a batch's input file so far.
    private var readCount = 0
    private var askedCount: UInt64 = 0
    private var running: [ClientRequestID: BatchAnswer] = [:]
    /// Batch requests that failed because the mesh was busy or unavailable, and are retried after a
    /// backoff.
    private var refused: ArraySlice<BatchAnswer> = []
    private var rest: BatchBackoff

    init(
        _ plan: BatchPlan, _ lines: consuming FileLines, _ output: consuming BatchOutput,
        _ service: AnswerService, _ sequences: BatchSequences, signals: SignalPipe,
        _ choice: BatchChoice
    ) throws {
        let now = SystemClock.now()
        self.service = service
        self.sequences = sequences
        self.choice = choice
        self.signals = signals
        doorbell = try Doorbell()
        events = Mailbox(capacity: Limits.answerEventCount, doorbell: doorbell)
        isAnswered = plan.isAnswered
        self.lines = lines
        self.output = output
        progress = RunProgress(
            taskCount: plan.requestCount, resumedCount: plan.requestCount - plan.openCount, at: now)
        rest = BatchBackoff(at: now)
    }

    /// Runs a batch's unfinished requests until all have a result or a signal arrives, and returns
    /// the exit code.
    mutating func run() throws -> Int32 {
        defer {
            reporter.clear()
            for id in running.keys { service.cancel(id) }
            sequences.close()
            output.synchronize()
        }
        signals.claim()
        while true {
            try askMore()
            guard !running.isEmpty || !refused.isEmpty || !sequences.isEmpty else { break }
            let signal = signals.wait(orFor: doorbell, milliseconds: sequences.isEmpty ? 1_000 : 0)
            for result in sequences.take(within: TaskPools.pollInterval) {
                try keep(result)
            }
            for update in events.takeAll() { try take(update) }
            if signal != nil {
                let words = progress.words(at: SystemClock.now(), showsRate: false)
                reporter.note("(stopped at \(words); run the same command to resume)")
                return 130
            }
            reporter.show(progress.share, progress.words(at: SystemClock.now(), showsRate: false))
        }
        reporter.clear()
        let failed = output.failedCount
        Console.note(Self.summary(progress.taskCount, failed: failed))
        return failed == 0 ? 0 : 1
    }

    static func summary(_ count: Int, failed: Int) -> String {
        "(\(counted(count, "request")) completed"
            + (failed == 0 ? ")" : ", \(failed) with an error)")
    }

    // MARK: Requests

    private mutating func askMore() throws {
        while running.count < choice.atOnce, sequences.hasRoom, !rest.lasts(at: SystemClock.now()) {
            if let answer = refused.popFirst() {
                ask(answer)
            } else if let line = try lines.next() {
                guard readCount < isAnswered.count else { throw OutputError.inputChanged }
                readCount += 1
                if !isAnswered[readCount - 1] { try ask(line) }
            } else {
                return
            }
        }
    }

    private mutating func ask(_ line: FileLine) throws {
        let request: BatchRequest
        do throws(BatchProblem) { request = try BatchRequest(line) } catch {
            throw OutputError.inputChanged
        }
        let action: GatewayAction
        do throws(GatewayError) { action = try request.action() } catch {
            return try keep(request.result(error))
        }
        switch action {
        case .answer(var asked, let writer):
            if choice.isOneModel { asked.model = "" }
            ask(BatchAnswer(line: line.number, request, asked, writer))
        case .reply(let reply): try keep(request.result(reply.status, reply.text))
        case .embed(let texts, let reply): try ask(request, .embed(texts, reply: reply))
        case .rerank(let pairs, let reply): try ask(request, .rerank(pairs, reply: reply))
        case .countTokens, .models, .load:
            let error = GatewayError(.invalidRequest, "\(request.url) is not supported in batches.")
            try keep(request.result(error))
        }
    }

    private mutating func ask(_ request: BatchRequest, _ call: SequenceCall) throws(OutputError) {
        let result = sequences.add(
            request, call, line: readCount, remainingCount: isAnswered.count - readCount)
        if let result { try keep(result) }
    }

    private mutating func ask(_ answer: BatchAnswer) {
        askedCount += 1
        var answer = answer
        let (id, events) = (ClientRequestID(number: askedCount), events)
        service.ask(answer.begin(), id: id) { update in
            events.require((id, update.mapFailure { GatewayError($0) }))
        }
        running[id] = answer
    }

    // MARK: Responses

    private mutating func take(_ update: Update) throws {
        if case .notice(let text) = update.event {
            guard notices.take(at: SystemClock.now()) else { return }
            return reporter.note("(\(text))")
        }
        if case .failed(let error) = update.event {
            guard let answer = running.removeValue(forKey: update.id) else { return }
            return try fail(answer, error)
        }
        guard let result = running[update.id]?.add(update.event) else { return }
        running[update.id] = nil
        rest.end(at: SystemClock.now())
        try keep(result)
    }

    private mutating func fail(_ answer: BatchAnswer, _ error: GatewayError) throws {
        switch error.kind {
        case .unavailable where error.isDisputed && choice.isTwice:
            // Retrying would only ask the same two chains again.
            let (digest, id) = (answer.request.digest, answer.request.customID)
            reporter.note("(\(TerminalText.shown(id)): \(error.message))")
            try keep(
                BatchResult(
                    digest: digest, customID: id,
                    error: (BatchResult.differenceCode, error.message)))
        case .busy, .unavailable:
            refused.append(answer)
            guard let reason = try rest.begin(after: error, at: SystemClock.now()) else { return }
            reporter.note("(waiting: \(TerminalText.shown(reason)))")
        case .notFound:
            // The remaining requests would fail the same way, and a recorded failure is never
            // retried.
            throw CommandError(
                "Line \(answer.line): \(error.message) Use --model NAME to run all requests on one "
                    + "model.")
        default: try keep(answer.request.result(error))
        }
    }

    private mutating func keep(_ result: BatchResult) throws(OutputError) {
        try output.add(result)
        progress.add(succeeded: true, at: SystemClock.now())
    }
}

/// Exponential backoff for retrying requests while the mesh is busy or unavailable.
struct BatchBackoff {
    private var end: Instant
    private var seconds = 1
    private var lastSuccess: Instant
    private var reason: String?

    init(at now: Instant) {
        end = now
        lastSuccess = now
    }

    func lasts(at now: Instant) -> Bool { now < end }

    /// Resets a batch's retry backoff after a successful response.
    mutating func end(at now: Instant) {
        (seconds, lastSuccess, reason) = (1, now, nil)
    }

    /// Pauses a batch's retries after the mesh rejected a request. Returns the error message if it
    /// differs from the previous one, and throws if no request has succeeded for a day.
    mutating func begin(after error: GatewayError, at now: Instant) throws(CommandError) -> String?
    {
        guard now.since(lastSuccess) < Limits.batchRetryTimeout else {
            throw CommandError(
                "No request has succeeded for a day: \(error.message) Run the same command to "
                    + "resume.")
        }
        // Requests rejected together count as one failure.
        if !lasts(at: now) {
            if case .busy(let wanted) = error.kind { seconds = max(seconds, wanted) }
            end = now + .seconds(seconds)
            seconds = min(2 * seconds, Limits.batchRestSeconds)
        }
        defer { reason = error.message }
        return reason == error.message ? nil : error.message
    }
}
