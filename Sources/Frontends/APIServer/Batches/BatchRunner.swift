import Chats
public import Gateway
import Generating
import Mailboxes
import Platform
import Primitives
import Tables
public import TaskRunning

/// Runs the open requests of a batch concurrently, for `bored batch` and for the Batch API. Its
/// owner calls `turn` until it is finished, and stores the results.
public final class BatchRunner {
    /// A result, whose quota stays reserved until the owner has stored it.
    public struct Outcome {
        let item: BatchItem
        public let result: BatchResult
    }

    /// How many requests run at once, or nil to follow the number of chains.
    public var atOnce: Int?
    /// Whether a disagreement between two chains is a request's result, and not retried.
    public var recordsDisputes = false
    /// Whether every response gets a record, whatever its request says.
    public var wantsRecords = false
    /// The batch's share of the requests that a server can have open.
    var share = Limits.batchAtOnceCount
    /// Where a server counts the batch's responses.
    var metrics: SharedMetrics?
    public private(set) var progress: RunProgress
    public private(set) var failures = BatchPlan.Problems()

    private let client: BatchClient
    private let plan: BatchPlan
    private let isDone: [Bool]
    /// Each model, or the error that all further requests for it get.
    private var models: [BatchModelName: Result<BatchModel, GatewayError>]
    private var table: JoinedTable
    private var readCount = 0
    private var sequences: BatchSequences
    /// A nil event means that the request has gone to a worker's backlog.
    private let events: Mailbox<(id: ClientRequestID, event: AnswerEvent?)>
    private var running: [ClientRequestID: BatchAnswer] = [:]
    /// The running requests that are in backlogs. The workers decide how many those are.
    private var delegated: Set<ClientRequestID> = []
    /// The model under which the metrics count each of those, until its first event.
    private var counted: [ClientRequestID: String] = [:]
    private var repeated: ArraySlice<BatchItem> = []
    private var outcomes: [Outcome] = []
    private var backoff = BatchBackoff(at: SystemClock.now())
    /// The computers of the latest responses.
    private var chains: [[String]] = [] { didSet { chainCount = Set(chains).count } }
    private var chainCount = 0
    /// Gets a message when the closing checks have ended. Nil until they begin.
    private var conclusion: Mailbox<Void>?
    /// How many requests fit the KV caches and the quota. It halves when a response is cut short,
    /// and grows back slowly.
    private var room = Double(Limits.batchAtOnceCount)

    /// - Parameter isDone: For each request of the plan, whether it already has its result.
    public init(
        _ plan: BatchPlan, isDone: [Bool], models: [BatchModelName: BatchModel],
        _ client: BatchClient
    ) throws {
        (self.plan, self.isDone, self.client) = (plan, isDone, client)
        self.models = models.mapValues { .success($0) }
        table = try plan.input.open()
        sequences = BatchSequences(client)
        events = Mailbox(capacity: Limits.answerEventCount, doorbell: client.doorbell)
        progress = RunProgress(
            taskCount: isDone.count, resumedCount: isDone.count { $0 }, at: SystemClock.now())
    }

    /// Whether every request has its result, and the closing checks have ended. The owner then
    /// recalls the results of convicted nodes, and runs those requests again.
    public private(set) var isFinished = false
    /// Why requests are being retried, unless one has succeeded since.
    public var stall: GatewayError? { backoff.cause }

    /// Starts more requests, waits briefly, and returns the results that have arrived.
    public func turn() throws -> [Outcome] {
        guard progress.doneCount + progress.failedCount < progress.taskCount else {
            conclude()
            return []
        }
        let deadline = SystemClock.now() + Limits.batchTurnTime
        while hasRoom, sequences.hasRoom, !backoff.lasts(at: SystemClock.now()),
            SystemClock.now() < deadline, let item = try repeated.popFirst() ?? nextItem()
        {
            ask(item)
        }
        if sequences.isEmpty, outcomes.isEmpty { client.rest() }
        for (item, reply) in sequences.take(within: TaskPools.pollInterval) { end(item, reply) }
        for (id, event) in events.takeAll() where running[id] != nil {
            if let event { take(event, of: id) } else { noteDelegation(of: id) }
        }
        return exchange(&outcomes, with: [])
    }

    private func conclude() {
        if conclusion == nil {
            let ended = Mailbox<Void>(capacity: 1, doorbell: client.doorbell)
            client.service.conclude(for: client.principal.id) { ended.require(()) }
            conclusion = ended
        }
        isFinished = sequences.conclude() && conclusion?.count == 1
        if !isFinished { client.rest() }
    }

    /// Cancels the requests that are under way. They are not charged.
    public func close() {
        client.service.cancel(Array(running.keys))
        for id in running.keys {
            noteReturn(of: id)
            metrics?.update { $0.closed(id, at: $1) }
        }
        for item in running.values.map(\.item) + sequences.close() + outcomes.map(\.item) {
            item.meter?.release()
        }
    }

    // MARK: requests

    private var window: Int {
        min(atOnce ?? Limits.batchRequestsPerChain * max(1, chainCount), share, Int(room))
    }

    private var hasRoom: Bool {
        let isLimited = atOnce != nil || Int(room) < Limits.batchAtOnceCount
        return running.count - (isLimited ? 0 : delegated.count) < window
    }

    private func nextItem() throws -> BatchItem? {
        while readCount < isDone.count {
            guard let row = try table.next(), let request = try? BatchRequest(row),
                request.textDigest == plan.items[readCount].textDigest
            else { throw OutputError.inputChanged }
            readCount += 1
            if !isDone[readCount - 1] { return BatchItem(number: readCount - 1, request: request) }
        }
        return nil
    }

    private func target(of item: BatchItem) -> BatchTarget? {
        plan.items[item.number].target.map { plan.targets[$0] }
    }

    private func ask(_ item: BatchItem) {
        let item = BatchItem(number: item.number, request: item.request, meter: client.newMeter())
        do throws(GatewayError) {
            let name = target(of: item)?.model
            let model = try name.flatMap { models[$0] }?.get()
            switch try BatchWork(item.request) {
            case .answer(var asked, let writer):
                // On a server, the name follows updates: its earlier version is soon gone.
                asked.model = name?.text ?? ""
                if asked.model.isEmpty, client.settings.followsUpdates {
                    asked.model = model?.name ?? ""
                }
                asked.wantsRecord = asked.wantsRecord || wantsRecords
                asked.client = "batches of \(client.principal.id)"
                let id = BatchClient.newID()
                running[id] = BatchAnswer(item, asked, writer, isAlone: window == 1)
                let count = asked.prompts.count * asked.answerCount
                metrics?.update { $0.asked(id, answerCount: count, isTimed: false, at: $1) }
                client.service.ask(
                    asked, id: id, account: client.principal.account(item.meter),
                    onDelegation: { [events] in events.require((id, nil)) },
                    onUpdate: { [events] in events.require((id, $0.mapFailure { GatewayError($0) }))
                    })
            case .sequence(let call):
                // The vectors or scores of two versions could not be compared.
                let reply = try sequences.add(
                    item, call, model: model?.digest ?? "", remainingCount: isDone.count - readCount
                )
                if let reply { end(item, .success(reply)) }
            case .reply(let reply): end(item, .success(reply))
            }
        } catch { end(item, .failure(error)) }
    }

    // MARK: results

    private func noteDelegation(of id: ClientRequestID) {
        delegated.insert(id)
        guard let metrics, let answer = running[id], let name = target(of: answer.item)?.model,
            case .success(let model) = models[name]
        else { return }
        counted[id] = model.name
        metrics.update { [count = answer.answerCount] all, _ in
            all.delegated(id, answerCount: count, model: model.name)
        }
    }

    private func noteReturn(of id: ClientRequestID) {
        guard let model = counted.removeValue(forKey: id), let count = running[id]?.answerCount
        else { return }
        metrics?.update { $0.returned(id, answerCount: count, model: model, at: $1) }
    }

    private func take(_ event: AnswerEvent, of id: ClientRequestID) {
        noteReturn(of: id)
        metrics?.update { $0.note(event, of: id, at: $1) }
        defer {
            if running[id] == nil {
                delegated.remove(id)
                metrics?.update { $0.closed(id, at: $1) }
            }
        }
        switch event {
        case .notice(let text): return client.noteOccasionally(text)
        case .failed(let error):
            if let answer = running.removeValue(forKey: id) { end(answer.item, .failure(error)) }
            return
        case .ended(_, let end) where !end.computers.isEmpty:
            chains = chains.suffix(Limits.batchAtOnceCount) + [end.computers]
        default: break
        }
        guard let body = running[id]?.add(event), let answer = running.removeValue(forKey: id)
        else { return }
        if answer.isCutShort, !answer.isAlone {
            // A response must not depend on the requests that happened to run beside it.
            room = max(1, Double(window) / 2)
            answer.item.meter?.release()
            repeated.append(answer.item)
        } else if answer.isCutShort, answer.item.meter?.isExhausted == true {
            models = models.mapValues { _ in .failure(.quotaRanOut) }
            end(answer.item, .failure(.quotaRanOut))
        } else {
            room = min(room + 1 / room, Double(Limits.batchAtOnceCount))
            var item = answer.item
            (item.authorship, item.cachedCount) = (answer.authorship, answer.cachedCount)
            end(item, .success(GatewayReply(body: body)))
        }
    }

    private func end(_ item: BatchItem, _ reply: Result<GatewayReply, GatewayError>) {
        var result: BatchResult
        if case .failure = reply { item.meter?.release() }
        switch reply {
        case .success(let reply):
            backoff.reset()
            result = BatchResult(item.request, response: (reply.status, reply.text))
            result.authorship = item.authorship
            // A server's batch keeps to OpenAI's format.
            if !client.settings.followsUpdates, let target = target(of: item),
                case .success(let model) = models[target.model]
            {
                result.fingerprint = target.fingerprint(with: model, client.settings)
            }
        case .failure(let error) where error.isDisputed && recordsDisputes:
            // Retrying would only ask the same two chains again.
            result = BatchResult(item.request, error: ("answers_differ", error.message))
        case .failure(let error) where error.isTemporary:
            repeated.append(item)
            if backoff.begin(after: error, at: SystemClock.now()) {
                client.note("waiting: \(error.message)")
            }
            return
        case .failure(let error):
            // Each further search for a model that is gone would take seconds.
            if error.kind == .notFound, let name = target(of: item)?.model {
                models[name] = .failure(error)
            }
            let shown = client.customer?.disclosing(error) ?? error
            if shown != error { client.noteOccasionally(error.message) }
            let reply = Gateway.reply(to: item.request.url, shown)
            result = BatchResult(
                item.request, response: (reply.status, reply.text),
                error: (shown.code ?? "", shown.message))
        }
        if let problem = result.problem { failures.add(problem) }
        progress.add(succeeded: result.problem == nil, at: SystemClock.now())
        outcomes.append(Outcome(item: item, result: result))
    }
}
