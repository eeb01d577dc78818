public import Primitives

/// Counts the finished and failed tasks, requests or steps of a run, and estimates its rate and the
/// time left.
public struct RunProgress: Sendable {
    public let taskCount: Int
    /// The number of a run's tasks that earlier runs finished.
    public let resumedCount: Int
    public private(set) var doneCount: Int
    public private(set) var failedCount = 0
    private var timeLeft = TimeLeft()

    public init(taskCount: Int, resumedCount: Int, at now: Instant) {
        self.taskCount = taskCount
        self.resumedCount = resumedCount
        doneCount = resumedCount
        add(doneCount: 0, at: now)
    }

    private var endedCount: Int { doneCount + failedCount }
    public var share: Double { taskCount == 0 ? 1 : Double(endedCount) / Double(taskCount) }

    /// Counts a task that has ended, with or without a result.
    public mutating func add(succeeded: Bool, at now: Instant) {
        if !succeeded { failedCount += 1 }
        add(doneCount: succeeded ? 1 : 0, at: now)
    }

    public mutating func add(doneCount count: Int, at now: Instant) {
        doneCount += count
        timeLeft.record(remaining: Double(taskCount - endedCount), at: now)
    }

    /// A run's recent rate in tasks per second, or nil until a task has ended.
    public func rate(at now: Instant) -> Double? { timeLeft.rate(at: now) }

    /// The time that the remaining tasks take at the recent rate, or nil until a task has ended.
    public func secondsLeft(at now: Instant) -> Int? { timeLeft.seconds(at: now) }
}
