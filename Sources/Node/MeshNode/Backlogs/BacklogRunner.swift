internal import Identity
internal import Pipelines
internal import Primitives
internal import Tasks
internal import Wire

/// Runs the tasks of a worker's backlogs on its engine, each as an order on a KV cache of its own.
///
/// It starts a task whenever the prompts of the others are nearly read. Every batch then has prompt
/// tokens to fill it, with no more tasks under way than that takes: those are lost if the computer
/// leaves.
struct BacklogRunner: Sendable {
    private struct Run {
        let started: StartedGeneration
        let offer: StageOffer
        var position = 0
        var tokens: [Int] = []
        var cachedCount = 0

        var unreadCount: Int { max(0, started.task.prompt.count - position) }
    }

    private static let slotCountMaximum = 32
    /// The next task starts when fewer prompt tokens than this are left to read.
    private static let unreadCountMaximum = 48
    /// After a want of memory, so many tasks have to finish before one more may run at once.
    private static let recoveryCount = 16
    /// How long no task starts after one has failed, and after how many failures it is given up.
    private static let failures = (rest: Interval.milliseconds(500), count: 3)

    private var runs: [Run] = []
    private var slotCount = Self.slotCountMaximum
    private var finishedCount = 0
    private var failureCount = 0
    private var nextNumber: UInt64 = 1
    /// When the rest after a failure ends.
    private(set) var nextDeadline = Instant.never
    private var work: [StageWork] = []
    /// Whether something has happened that `advance` may have to act on.
    var isDue = false

    var count: Int { runs.count }
    var clients: [NodeID] { runs.map(\.started.client.peer) }
    var stages: [(request: RequestID, model: Digest, layers: LayerRange)] {
        runs.map { ($0.offer.request, $0.offer.model, $0.offer.layers) }
    }

    /// Removes and returns what the driver has to do.
    mutating func takeWork() -> [StageWork] { exchange(&work, with: []) }

    /// Stops the tasks that are no longer wanted, and starts others.
    ///
    /// - Parameter manifest: Returns the manifest of a model that the node has loaded.
    mutating func advance(
        _ worker: inout BacklogWorker, own: NodeRecord, at now: Instant,
        manifest: (Digest) -> ModelManifest?
    ) {
        for index in runs.indices.reversed() where !worker.isRunning(runs[index].started) {
            close(index)
        }
        if nextDeadline <= now { nextDeadline = .never }
        while nextDeadline == .never, runs.count < slotCount,
            runs.reduce(0, { $0 + $1.unreadCount }) < Self.unreadCountMaximum,
            let started = worker.start()
        {
            guard let model = manifest(started.model) else { return worker.giveBack(started) }
            open(started, of: model, own: own)
        }
    }

    private mutating func open(
        _ started: StartedGeneration, of model: ModelManifest, own: NodeRecord
    ) {
        // The engine keeps a prefix cache for each entry. No client can make this one another's.
        let entry = NodeID(Digest.of(started.backlog.bytes, for: .token).raw)
        var offer = StageOffer(
            forOrdersOf: RequestID(entry: entry, number: nextNumber), model: model, on: own,
            positionLimit: started.task.positionLimit)
        nextNumber += 1
        (offer.precision, offer.party) = (started.task.precision, started.client)
        (offer.allowsPrefixCache, offer.terms.isBackground) = (started.allowsPrefixCache, true)
        runs.append(Run(started: started, offer: offer))
        work.append(.openCache(offer))
    }

    private mutating func order(_ run: Run) {
        let task = run.started.task
        var order = GenerationOrder(
            run.offer.request, position: 0, ids: task.prompt, promptCount: task.prompt.count,
            tokenLimit: task.tokenLimit, stopIDs: task.stopIDs, sampling: task.sampling)
        (order.constraints, order.expectedIDs) = (task.constraints, run.started.hint)
        work.append(.generate(run.offer, order))
    }

    @discardableResult
    private mutating func close(_ index: Int) -> Run {
        work.append(.closeCache(runs[index].offer.request))
        return runs.remove(at: index)
    }

    /// Takes a result of the driver's. Returns false if it is not about a running task.
    ///
    /// - Parameter isAlone: Whether the node runs no stage, which might be what leaves no memory.
    mutating func take(
        _ result: StageResult, _ tasks: inout TaskCore, isAlone: Bool, at now: Instant
    ) -> Bool {
        guard let index = runs.firstIndex(where: { $0.offer.request == result.request }) else {
            return false
        }
        isDue = true
        switch result {
        case .cacheOpened(_, nil, _, _): order(runs[index])
        case .generated(_, _, let progress):
            runs[index].position = progress.position
            runs[index].tokens += progress.tokens
            runs[index].cachedCount = max(runs[index].cachedCount, progress.figures.cachedCount)
            if !progress.tokens.isEmpty {
                tasks.backlogs.note(runs[index].tokens, of: runs[index].started)
            }
            guard progress.isLast else { break }
            if progress.isFinished, runs[index].started.task.mayEnd(with: runs[index].tokens) {
                finish(close(index), &tasks, at: now)
            } else if progress.isUnsuitable {
                tasks.end(close(index).started, tokens: nil, at: now)
            } else {
                fail(close(index), &tasks, isAlone: isAlone, at: now)
            }
        default: fail(close(index), &tasks, isAlone: isAlone, at: now)
        }
        return true
    }

    private mutating func finish(
        _ run: Run, _ tasks: inout TaskCore, at now: Instant
    ) {
        tasks.end(run.started, tokens: run.tokens, cachedCount: run.cachedCount, at: now)
        (finishedCount, failureCount) = (finishedCount + 1, 0)
        guard finishedCount >= Self.recoveryCount else { return }
        (finishedCount, slotCount) = (0, min(slotCount + 1, Self.slotCountMaximum))
    }

    /// Handles a task that the engine has refused or dropped. Beside others, it probably lacked
    /// memory. One that keeps failing by itself can't run here.
    private mutating func fail(
        _ run: Run, _ tasks: inout TaskCore, isAlone: Bool, at now: Instant
    ) {
        nextDeadline = now + Self.failures.rest
        guard isAlone else { return tasks.backlogs.giveBack(run.started) }
        failureCount = runs.isEmpty && slotCount == 1 ? failureCount + 1 : 0
        (finishedCount, slotCount) = (0, max(1, runs.count))
        guard failureCount >= Self.failures.count else {
            return tasks.backlogs.giveBack(run.started)
        }
        failureCount = 0
        tasks.end(run.started, tokens: nil, at: now)
    }
}
