import Mailboxes
public import Platform
public import Primitives
public import Tasks

/// Runs a job's tasks on this computer's threads, without a node.
public final class LocalTaskPool: TaskPool {
    public let demand: Int
    private let waiting: Mailbox<(task: TaskBundle, number: Int)>
    private let finished: Mailbox<FinishedTask>
    private let changes: Wakeup
    private let control: TaskControl
    private let threads: [PlainThread]

    public convenience init(_ workloads: Workloads, threadCount: Int) throws(SystemError) {
        try self.init(threadCount: threadCount) { workloads.run($0, control: $1) }
    }

    /// Starts a pool whose threads pass each task to `run`.
    public init(
        threadCount: Int, run: @escaping @Sendable (TaskBundle, TaskControl) -> TaskOutcome
    ) throws(SystemError) {
        let count = min(max(1, threadCount), Limits.taskSlotCount)
        let (changes, control) = (Wakeup(), TaskControl())
        let waiting = Mailbox<(task: TaskBundle, number: Int)>(capacity: 2 * count) {
            changes.signal()
        }
        let finished = Mailbox<FinishedTask>(capacity: 2 * count) { changes.signal() }
        var threads: [PlainThread] = []
        do {
            for _ in 0..<count {
                threads.append(
                    try PlainThread(name: "bored-task") {
                        while !waiting.isClosed {
                            changes.wait { waiting.count > 0 || waiting.isClosed }
                            guard let (task, number) = waiting.next() else { continue }
                            let outcome = run(task, control)
                            finished.require(FinishedTask(number: number, outcome))
                        }
                    })
            }
        } catch {
            waiting.close()
            for thread in threads { thread.join() }
            throw error
        }
        demand = 2 * count
        (self.changes, self.control, self.threads) = (changes, control, threads)
        (self.waiting, self.finished) = (waiting, finished)
    }

    public func submit(_ task: TaskBundle, number: Int) { waiting.require((task, number)) }

    public func next(within time: Interval) -> FinishedTask? {
        changes.wait(until: SystemClock.now() + time) { finished.count > 0 }
        return finished.next()
    }

    public func close() {
        control.give(.stop)
        waiting.close()
        for thread in threads { thread.join() }
    }
}

extension FinishedTask {
    fileprivate init(number: Int, _ outcome: TaskOutcome) {
        let result: Result<TaskResult, TaskFailure> =
            switch outcome {
            case .finished(let result): .success(result)
            case .stopped: .failure(.gaveUp("the task was stopped"))
            case .gaveUp(let reason): .failure(.gaveUp(reason))
            }
        self.init(number: number, result: result, worker: Self.thisComputer)
    }
}
