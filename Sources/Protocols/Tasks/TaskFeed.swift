public import Primitives

/// Why a client has no usable output for a task.
public enum TaskProblem: Error, Hashable, Sendable {
    /// The task's result reports an error or is malformed.
    case unusable(TaskResult)
    case failed(TaskFailure)
}

/// Which tasks a client tries again on its own computer, because a peer's word is not enough to
/// give up on them.
public enum LocalRetry: Sendable {
    case never
    case unusableResults
    /// Tasks that workers have run without yielding one usable result.
    case unusableOrDisputedResults
    case always

    func covers(_ problem: TaskProblem) -> Bool {
        switch (self, problem) {
        case (.always, _), (.unusableResults, .unusable), (.unusableOrDisputedResults, .unusable),
            (.unusableOrDisputedResults, .failed(.noAgreement)):
            true
        default: false
        }
    }
}

/// Keeps a pool supplied with tasks, decodes their results, and decides what becomes of those that
/// fail. Jobs, embeddings, image tiles and training all run through it.
///
/// It has no clock and no thread. Only its pool waits, in real or in virtual time.
public struct TaskFeed<Work, Output> {
    /// What became of a task.
    public enum Outcome {
        case done(Output)
        /// The caller has to compute the work on this computer.
        case retryLocally
        case failed(TaskProblem)
    }

    /// A task that has ended: the caller's description of it, and who ran it.
    public typealias Ended = (work: Work, outcome: Outcome, worker: String)

    public let pool: any TaskPool
    private let retry: LocalRetry
    private let decode: (Work, TaskResult) -> Output?
    private var waiting: ArraySlice<(work: Work, task: TaskBundle)> = []
    private var running: [Int: Work] = [:]
    private var submittedCount = 0
    /// The authorship of the task that `next` has last returned.
    public private(set) var authorship = Authorship()

    /// Starts feeding a pool that has no other tasks. The caller closes the pool.
    ///
    /// - Parameter decode: Checks an untrusted result, and returns nil if it is unusable.
    public init(
        _ pool: any TaskPool, retry: LocalRetry, decode: @escaping (Work, TaskResult) -> Output?
    ) {
        (self.pool, self.retry, self.decode) = (pool, retry, decode)
    }

    /// Whether the workers could use another task now.
    public var hasRoom: Bool { waiting.count + running.count < pool.demand }

    /// Whether every task so far has ended.
    public var isEmpty: Bool { waiting.isEmpty && running.isEmpty }

    /// Submits a task, or queues it until there is room. A caller with a long stream of tasks adds
    /// them only while `hasRoom`, which bounds the queue.
    public mutating func add(_ task: TaskBundle, for work: Work) {
        waiting.append((work, task))
        submit()
    }

    /// Returns the next task to end, in any order, or nil if none does within the time.
    public mutating func next(within time: Interval) -> Ended? {
        submit()
        guard !running.isEmpty, let task = pool.next(within: time),
            let work = running.removeValue(forKey: task.number)
        else { return nil }
        submit()
        authorship = task.authorship
        let problem: TaskProblem
        switch task.result {
        case .success(let result):
            if let output = decode(work, result) { return (work, .done(output), task.worker) }
            problem = .unusable(result)
        case .failure(let failure): problem = .failed(failure)
        }
        return (work, retry.covers(problem) ? .retryLocally : .failed(problem), task.worker)
    }

    /// Submits the queued tasks that the workers have room for by now.
    public mutating func submit() {
        while running.count < pool.demand, let (work, task) = waiting.popFirst() {
            submittedCount += 1
            running[submittedCount] = work
            pool.submit(task, number: submittedCount)
        }
    }
}
