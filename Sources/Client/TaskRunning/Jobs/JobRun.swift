import Primitives
public import Tasks
public import Workloads

/// Runs the tasks of a WebAssembly job on a pool. The caller stores and shows their results.
public struct JobRun {
    /// What the caller of a job hears while it runs.
    public enum Event: Sendable {
        case started(index: Int)
        /// The job is about to wait for a result, which it does for a tenth of a second at most.
        case waiting
        case succeeded(index: Int, TaskResult, worker: String)
        case failed(index: Int, Failure, worker: String)
    }

    /// Why one of a job's tasks has no output, although the others may have.
    public enum Failure: Sendable, CustomStringConvertible {
        /// The program ended with an error.
        case program(WebAssemblyResult)
        case gaveUp(String)
        case noAgreement

        /// Words that follow a subject such as "task 7".
        public var description: String {
            switch self {
            case .program(let result): result.reason
            case .gaveUp(let reason): "did not finish: \(reason)"
            case .noAgreement: "got a different result from each worker"
            }
        }
    }

    /// How a job has ended, whether or not some of its tasks failed.
    public enum Ending: Hashable, Sendable {
        case completed
        /// No more tasks were submitted, because a step failed or because the first tasks all did.
        case abandoned
        case interrupted
    }

    private var task: WebAssemblyTask
    private let isSequence: Bool
    private var upcoming: any IteratorProtocol<Int>
    private var hasResult: Bool
    private var failedCount = 0

    /// Prepares to run the tasks that a job still lacks.
    ///
    /// - Parameters:
    ///   - task: What all tasks share. In a sequence, its input is that of the first step to run.
    ///   - isSequence: Whether each task reads the output of the one before it. If not, each gets
    ///     its index as its last argument.
    ///   - isResumed: Whether an earlier run has left results.
    public init(
        _ task: WebAssemblyTask, indexes: some Sequence<Int>, isSequence: Bool,
        isResumed: Bool = false
    ) {
        (self.task, self.isSequence, hasResult) = (task, isSequence, isResumed)
        upcoming = indexes.makeIterator()
    }

    /// A slower task that is still running can revive a hopeless job by succeeding.
    private var isHopeless: Bool {
        isSequence ? failedCount > 0 : !hasResult && failedCount >= Limits.jobFailuresBeforeStop
    }

    /// Runs the job until no task is left or it is interrupted. Throws a `JobError` if none of its
    /// tasks can succeed, and whatever `report` throws. The caller closes the pool.
    public mutating func run(
        on pool: any TaskPool, isInterrupted: () -> Bool = { false },
        report: (Event) throws -> Void
    ) throws -> Ending {
        var feed = Feed(pool, retry: .never) { $1.status == 0 ? $1 : nil }
        while true {
            while isSequence ? feed.isEmpty : feed.hasRoom, !isHopeless, let index = upcoming.next()
            {
                feed.add(try task.bundle(index: isSequence ? nil : index), for: index)
                try report(.started(index: index))
            }
            guard !feed.isEmpty else { return isHopeless ? .abandoned : .completed }
            try report(.waiting)
            var ended = feed.next(within: .milliseconds(100))
            guard isInterrupted() else {
                if let ended { try report(try take(ended)) }
                continue
            }
            // Results that have arrived are kept. Failures may be due to the interruption.
            while let task = ended.take() ?? feed.next(within: .zero) {
                if case .done = task.outcome { try report(try take(task)) }
            }
            return .interrupted
        }
    }

    private typealias Feed = TaskFeed<Int, TaskResult>

    private mutating func take(_ ended: Feed.Ended) throws(JobError) -> Event {
        let failure: Failure
        switch ended.outcome {
        case .done(let result):
            hasResult = true
            if isSequence { task.input = Blob(result.output) }
            return .succeeded(index: ended.work, result, worker: ended.worker)
        case .failed(.unusable(let result)): failure = .program(WebAssemblyResult(result))
        case .failed(.failed(.gaveUp(let reason))): failure = .gaveUp(reason)
        case .failed(.failed(.noAgreement)): failure = .noAgreement
        case .failed(.failed(.noWorker(let refusal))): throw .noWorker(refusal)
        case .failed(.failed(.noSecondWorker)): throw .noSecondWorker
        case .retryLocally: preconditionFailure("a job's feed retries nothing")
        }
        failedCount += 1
        return .failed(index: ended.work, failure, worker: ended.worker)
    }
}

/// Why a job can't go on.
public enum JobError: Error, Hashable, Sendable {
    case invalid(WebAssemblyError)
    /// No node took a task in time. The refusal is the most telling one that a node gave.
    case noWorker(TaskRefusal?)
    /// A result has to be confirmed, but no independent node took its task in time.
    case noSecondWorker
}

extension WebAssemblyTask {
    /// Builds one task of a job, with its index, if it has one, as the program's last argument.
    public func bundle(index: Int?) throws(JobError) -> TaskBundle {
        var task = self
        if let index { task.arguments.append(String(index)) }
        do throws(WebAssemblyError) { return try task.bundle() } catch { throw .invalid(error) }
    }
}

extension Limits {
    /// The number of failed tasks after which a job without any result submits no more tasks.
    static let jobFailuresBeforeStop = 8
}
