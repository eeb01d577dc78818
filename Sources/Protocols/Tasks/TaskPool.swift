public import Primitives

/// Runs the tasks of one job, on this computer, on the mesh or in the simulator. One thread uses a
/// pool at a time, through a `TaskFeed`.
public protocol TaskPool {
    /// How many unfinished tasks keep all of a job's workers busy. It grows as workers are found.
    var demand: Int { get }

    /// Queues a task under a number of the caller's choice. The caller submits only while fewer
    /// than `demand` of its tasks are unfinished.
    func submit(_ task: TaskBundle, number: Int)

    /// Returns the next task to finish, in any order, or nil if none does within the time.
    func next(within time: Interval) -> FinishedTask?

    /// Cancels a job's unfinished tasks and frees its resources. Called once.
    func close()

    /// Starts the closing checks of the results so far, and returns whether they have ended. The
    /// caller has no unfinished tasks, and repeats the call until they have.
    func conclude(within time: Interval) -> Bool

    /// Whether a node has been convicted since it computed a result unchecked.
    func recalls(_ result: Authorship) -> Bool
}

/// A pool that checks nothing.
extension TaskPool {
    public func conclude(within time: Interval) -> Bool { true }
    public func recalls(_ result: Authorship) -> Bool { false }
}

/// A submitted task's result, or the reason why there is none.
public struct FinishedTask: Sendable {
    /// The name of the client's own computer as a worker.
    public static let thisComputer = "this computer"

    public var number: Int
    public var result: Result<TaskResult, TaskFailure>
    /// The name or short ID of the node that computed a task's result.
    public var worker: String
    public var authorship = Authorship()

    public init(number: Int, result: Result<TaskResult, TaskFailure>, worker: String) {
        self.number = number
        self.result = result
        self.worker = worker
    }
}
