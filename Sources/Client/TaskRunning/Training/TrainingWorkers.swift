import Adapters
public import Primitives
public import Tasks
import Tensors
import Training
import Wire
import Workloads

/// Runs the tasks of a training run's rounds on a pool, and on this computer those that fail there.
public final class TrainingWorkers {
    /// A task's result, and who computed it.
    typealias Finished = (result: TrainingState.TaskResult, worker: String)

    /// A task of a round, with its place in that round.
    private struct Work {
        let index: Int
        let work: TrainingWork
        let layout: AdapterLayout
        let task: TaskBundle
    }

    private typealias Feed = TaskFeed<Work, TrainingState.TaskResult>

    /// Whether a task that finds every node busy waits for one, instead of ending the run.
    public var waitsForNodes = false
    /// Whether the run has found every node busy, and has had no result since.
    public private(set) var isStalled = false
    /// Is called with the authorship of each task's result.
    public var noteAuthorship: (Authorship) throws -> Void = { _ in }
    private var feed: Feed
    private let openLocalPool: () throws -> any TaskPool

    /// Takes over a pool.
    ///
    /// - Parameter openLocalPool: Opens the pool for the tasks of one round that `retry` covers.
    public init(
        _ pool: any TaskPool, retry: LocalRetry, openLocalPool: @escaping () throws -> any TaskPool
    ) {
        feed = Self.feed(pool, retry: retry)
        self.openLocalPool = openLocalPool
    }

    /// See `TaskPool.conclude`.
    public func conclude(within time: Interval) -> Bool { feed.pool.conclude(within: time) }

    /// Cancels the unfinished tasks. Called once.
    public func close() { feed.pool.close() }

    /// Runs a round's tasks and returns their results in the same order.
    ///
    /// - Parameter tick: Is called about ten times a second, and throws to give up.
    func run(
        _ tasks: [TrainingWork], _ adapter: Adapter, of job: TrainingJob, tick: () throws -> Void
    ) throws -> [Finished] {
        guard let blob = BFloat16Array.encode(adapter.parameters).map(Blob.init) else {
            throw TrainingError.diverged
        }
        let round = tasks.enumerated().map { index, work in
            var task = TrainingTask(work, for: adapter).bundle(
                model: job.manifest.digest, adapter: blob)
            task.workLimit = work.multiplyAdds(in: job.shape)
            return Work(index: index, work: work, layout: adapter.layout, task: task)
        }
        var results = [Finished?](repeating: nil, count: tasks.count)
        var feed = feed
        defer { self.feed = feed }
        try run(round, through: &feed, into: &results, tick: tick)
        let failed = round.filter { results[$0.index] == nil }
        if !failed.isEmpty {
            var local = Self.feed(try openLocalPool(), retry: .never)
            defer { local.pool.close() }
            try run(failed, through: &local, into: &results, tick: tick)
        }
        return results.compactMap { $0 }
    }

    private static func feed(_ pool: any TaskPool, retry: LocalRetry) -> Feed {
        Feed(pool, retry: retry) { TrainingTask.read($1, of: $0.work, $0.layout) }
    }

    private func run(
        _ tasks: [Work], through feed: inout Feed, into results: inout [Finished?],
        tick: () throws -> Void
    ) throws {
        for work in tasks { feed.add(work.task, for: work) }
        while !feed.isEmpty {
            if let (work, outcome, worker) = feed.next(within: .milliseconds(100)) {
                isStalled = false
                switch outcome {
                case .done(let result):
                    try noteAuthorship(feed.authorship)
                    results[work.index] = (result, worker)
                case .retryLocally: break
                case .failed(.failed(.noWorker(.busy))) where waitsForNodes:
                    isStalled = true
                    feed.add(work.task, for: work)
                case .failed(.failed(let failure)): throw TrainingError.tasks(failure)
                case .failed(.unusable(let result)):
                    let isInvalid = result.status == SequenceTask.Status.invalid.rawValue
                    throw isInvalid ? TrainingError.unknownTokens : .diverged
                }
            }
            try tick()
        }
    }
}
