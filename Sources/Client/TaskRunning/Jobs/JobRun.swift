public import Primitives
public import Tasks
public import Workloads

/// Runs the tasks of a WebAssembly job on a pool. The caller stores and shows their results.
public struct JobRun {
    /// What the caller of a job hears while it runs.
    public enum Event: Sendable {
        case started(index: Int)
        /// The job is about to wait for a result, which it does for a tenth of a second at most.
        case waiting
        /// No node has taken a task for a while, and the job goes on waiting.
        case stalled(JobError)
        case succeeded(index: Int, WebAssemblyResult, worker: String, Authorship)
        case failed(index: Int, Failure, worker: String)
    }

    /// Why one of a job's tasks has no output, although the others may have.
    public enum Failure: Sendable, CustomStringConvertible {
        /// The program ended with an error.
        case program(WebAssemblyResult)
        /// The program exited with 0 although an allocation had failed.
        case deniedMemory
        case gaveUp(String)
        case noAgreement

        /// Words that follow a subject such as "task 7".
        public var description: String {
            switch self {
            case .program(let result): result.reason
            case .deniedMemory: "was denied memory and carried on, so its result may be wrong"
            case .gaveUp(let reason): "did not finish: \(reason)"
            case .noAgreement: "got a different result from each worker"
            }
        }
    }

    /// How a job has ended, whether or not some of its tasks failed.
    public enum Ending: Hashable, Sendable {
        case completed
        /// No more tasks were submitted, because a step failed, the first tasks all did, or the
        /// module can't run.
        case abandoned
        case interrupted
    }

    /// When a job waits for nodes beyond its pool's patience.
    public enum Patience: Sendable {
        case never
        /// Once it has a result, or if the nodes say that they are busy.
        case onceStarted
        /// Unless the nodes refuse the job from the start.
        case always
    }

    public var patience = Patience.never
    /// Whether a task fails if it was denied memory, whatever its exit code. Not under wasm-1,
    /// whose random numbers depend on the limits.
    public var failsDeniedTasks = false
    /// Makes the task with an index from what all tasks share.
    public var makeTask: (Int, WebAssemblyTask) throws -> WebAssemblyTask
    /// The indexes to try if the first tasks all fail, before giving up.
    public var samples: [Int] = []
    private var task: WebAssemblyTask
    private let isSequence: Bool
    private var upcoming: any IteratorProtocol<Int>
    private var hasResult: Bool
    private var failedCount = 0
    private var hasEndedTask = false
    private var isModuleUnusable = false
    /// The indexes that were started before the first result.
    private var tried: Set<Int> = []
    private var openByteCount = 0

    /// Prepares to run the tasks that a job still lacks.
    ///
    /// - Parameters:
    ///   - task: What all tasks share. In a sequence, it has the inputs of the first step to run.
    ///   - isSequence: Whether each task reads the output of the one before it. If not, each gets
    ///     its index as its last argument, unless `makeTask` is replaced.
    ///   - isResumed: Whether an earlier run has left results.
    public init(
        _ task: WebAssemblyTask, indexes: some Sequence<Int>, isSequence: Bool,
        isResumed: Bool = false
    ) {
        (self.task, self.isSequence, hasResult) = (task, isSequence, isResumed)
        upcoming = indexes.makeIterator()
        makeTask = { index, shared in
            var task = shared
            task.index = UInt64(truncatingIfNeeded: index)
            if !isSequence { task.arguments.append(String(index)) }
            return task
        }
    }

    /// A slower task that is still running can revive a hopeless job by succeeding.
    private var isHopeless: Bool {
        isSequence ? failedCount > 0 : !hasResult && failedCount >= Limits.jobFailuresBeforeStop
    }

    private mutating func nextIndex() -> Int? {
        while !isModuleUnusable, let index = isHopeless ? samples.popLast() : upcoming.next() {
            guard !tried.contains(index) else { continue }
            if !hasResult { tried.insert(index) }
            return index
        }
        return nil
    }

    private mutating func work(_ index: Int) throws -> Work {
        var own = try makeTask(index, task)
        if failsDeniedTasks, own.profile != .wasm1 { own.limits = own.limits.strict }
        let blobs = [own.ownFiles, own.input == task.input ? nil : own.input]
        let byteCount = blobs.reduce(0) { $0 + ($1?.bytes.count ?? 0) }
        openByteCount += byteCount
        do throws(WebAssemblyError) { return (index, try own.bundle(), byteCount) } catch {
            throw JobError.invalid(error)
        }
    }

    /// Runs the job until no task is left or it is interrupted. Throws a `JobError` if none of its
    /// tasks can succeed, and whatever `report` throws. The caller closes the pool.
    public mutating func run(
        on pool: any TaskPool, isInterrupted: () -> Bool = { false },
        report: (Event) throws -> Void
    ) throws -> Ending {
        var feed = Feed(pool, retry: .never) { [profile = task.profile] in
            WebAssemblyResult($1, profile: profile)
        }
        while true {
            while isSequence ? feed.isEmpty : feed.hasRoom,
                openByteCount < Limits.openJobInputByteCount, let index = nextIndex()
            {
                let work = try work(index)
                feed.add(work.bundle, for: work)
                try report(.started(index: index))
            }
            guard !feed.isEmpty else {
                while !isHopeless, !pool.conclude(within: .milliseconds(100)) {
                    try report(.waiting)
                    if isInterrupted() { return .interrupted }
                }
                return isHopeless ? .abandoned : .completed
            }
            try report(.waiting)
            var ended = feed.next(within: .milliseconds(100))
            guard isInterrupted() else {
                guard let ended else { continue }
                let event = try take(ended, feed.authorship)
                if case .stalled = event { feed.add(ended.work.bundle, for: ended.work) }
                try report(event)
                guard !isModuleUnusable else { return .abandoned }
                continue
            }
            // Results that have arrived are kept. Failures may be due to the interruption.
            while let task = ended.take() ?? feed.next(within: .zero) {
                if case .done(let result) = task.outcome, result.succeeded {
                    try report(try take(task, feed.authorship))
                }
            }
            return .interrupted
        }
    }

    private typealias Work = (index: Int, bundle: TaskBundle, byteCount: Int)
    private typealias Feed = TaskFeed<Work, WebAssemblyResult>

    private mutating func take(_ ended: Feed.Ended, _ authorship: Authorship) throws(JobError)
        -> Event
    {
        let failure: Failure
        switch ended.outcome {
        case .done(let result): failure = .program(result)
        case .failed(.failed(.gaveUp(WebAssemblyLimits.denialReason))): failure = .deniedMemory
        case .failed(.failed(.gaveUp(let reason))): failure = .gaveUp(reason)
        case .failed(.failed(.noAgreement)): failure = .noAgreement
        case .failed(.failed(.noWorker(let refusal))): return try stall(.noWorker(refusal))
        case .failed(.failed(.noSecondWorker)): return try stall(.noSecondWorker)
        case .failed(.unusable), .retryLocally: preconditionFailure("every result is decoded")
        }
        (hasEndedTask, openByteCount) = (true, openByteCount - ended.work.byteCount)
        if case .program(let result) = failure, result.succeeded {
            hasResult = true
            if isSequence { continueSequence(with: result) }
            return .succeeded(index: ended.work.index, result, worker: ended.worker, authorship)
        }
        if case .program(let result) = failure {
            isModuleUnusable = result.isOfUnusableModule && !hasResult
        }
        failedCount += 1
        return .failed(index: ended.work.index, failure, worker: ended.worker)
    }

    private mutating func continueSequence(with result: WebAssemblyResult) {
        task.input = Blob(Array(result.output))
        task.ownFiles = result.files.canonical.map { Blob($0.encoded) }
    }

    private func stall(_ cause: JobError) throws(JobError) -> Event {
        let isTemporary = hasEndedTask || cause == .noWorker(.busy)
        let isUnanswered = cause == .noWorker(nil) || cause == .noSecondWorker
        guard patience != .never, isTemporary || patience == .always && isUnanswered else {
            throw cause
        }
        return .stalled(cause)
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
