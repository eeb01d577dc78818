public import Primitives

/// Counts the finished and failed tasks, requests or steps of a run, and estimates its rate and the
/// time left.
public struct RunProgress {
    public let taskCount: Int
    /// The number of a run's tasks that earlier runs finished.
    public let resumedCount: Int
    public private(set) var doneCount: Int
    public private(set) var failedCount = 0
    /// When a run had which number of tasks behind it, for its recent past. The rate covers only
    /// that past, because workers come and go.
    private var samples: [(time: Instant, count: Int)]

    public init(taskCount: Int, resumedCount: Int, at now: Instant) {
        self.taskCount = taskCount
        self.resumedCount = resumedCount
        doneCount = resumedCount
        samples = [(now, resumedCount)]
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
        guard now.since(samples[samples.count - 1].time) >= .seconds(1) else { return }
        samples.append((now, endedCount))
        if samples.count > 60 { samples.removeFirst() }
    }

    /// A run's recent rate in tasks per second, or nil until a task has ended.
    public func rate(at now: Instant) -> Double? {
        recent(at: now).map { Double($0.count) / $0.seconds }
    }

    /// The time that the remaining tasks take at the recent rate, or nil until a task has ended.
    public func secondsLeft(at now: Instant) -> Int? {
        guard let (count, seconds) = recent(at: now) else { return nil }
        return Int(min(seconds / Double(count) * Double(taskCount - endedCount), 1e12).rounded(.up))
    }

    private func recent(at now: Instant) -> (count: Int, seconds: Double)? {
        let (count, seconds) = (endedCount - samples[0].count, now.since(samples[0].time).seconds)
        return count > 0 && seconds > 0 ? (count, seconds) : nil
    }
}
