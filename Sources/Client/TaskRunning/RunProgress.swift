import JSON
import Presence
public import Primitives

/// Counts a job's finished and failed tasks, and estimates its rate and the time left.
public struct JobProgress {
    public let taskCount: Int
    /// The number of a job's tasks that earlier runs finished.
    public let resumedCount: Int
    public private(set) var doneCount: Int
    public private(set) var failedCount = 0
    /// When a job had which number of tasks behind it, for its recent past. The rate covers only
    /// that past, because workers come and go.
    private var samples: [(time: Instant, count: Int)]

    public init(taskCount: Int, resumedCount: Int, at now: Instant) {
        self.taskCount = taskCount
        self.resumedCount = resumedCount
        doneCount = resumedCount
        samples = [(now, resumedCount)]
    }

    private var endedCount: Int { doneCount + failedCount }
    var share: Double { Double(endedCount) / Double(taskCount) }

    /// Counts a task that has ended, with or without a result.
    public mutating func add(succeeded: Bool, at now: Instant) {
        if !succeeded { failedCount += 1 }
        add(doneCount: succeeded ? 1 : 0, at: now)
    }

    mutating func add(doneCount count: Int, at now: Instant) {
        doneCount += count
        guard now.since(samples[samples.count - 1].time) >= .seconds(1) else { return }
        samples.append((now, endedCount))
        if samples.count > 60 { samples.removeFirst() }
    }

    /// A job's recent rate in tasks per second, or nil until a task has ended.
    func rate(at now: Instant) -> Double? {
        let (count, seconds) = (endedCount - samples[0].count, now.since(samples[0].time).seconds)
        return count > 0 && seconds > 0 ? Double(count) / seconds : nil
    }

    func secondsLeft(at now: Instant) -> Int? {
        rate(at: now).map { Int(min(Double(taskCount - endedCount) / $0, 1e12).rounded(.up)) }
    }

    /// A job's progress as text, such as `120 of 256, 2 failed, 3.5/s, 39 s left`.
    public func words(at now: Instant) -> String {
        var parts = ["\(doneCount) of \(taskCount)"]
        if failedCount > 0 { parts.append("\(failedCount) failed") }
        if let rate = rate(at: now), let seconds = secondsLeft(at: now), seconds > 0 {
            let (factor, unit): (Double, String) =
                rate >= 1 ? (1, "s") : rate >= 1 / 60 ? (60, "min") : (3_600, "h")
            parts.append("\(decimal(rate * factor, 1))/\(unit)")
            parts.append("\(durationText(seconds: seconds)) left")
        }
        return parts.joined(separator: ", ")
    }
}
