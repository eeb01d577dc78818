import JSON
import Platform
import Presence
public import Primitives
public import TaskRunning

/// Shows a command's progress on standard error: a bar on a terminal, and otherwise occasional
/// lines. Other output goes through it too, so that the bar is erased first.
struct ProgressReporter {
    /// When progress is written if standard error is not a terminal.
    enum LineSchedule {
        case never
        case everyMinute
        /// After two seconds, and then at intervals that double up to a minute.
        case growing
    }

    private let schedule: LineSchedule
    private let start = SystemClock.now()
    /// A command may leave its terminal on the way.
    private var hasBar: Bool { ProgressBar.isPossible }
    private var bar = ProgressBar()
    private var lineTime: Instant

    init(_ schedule: LineSchedule) {
        self.schedule = schedule
        switch schedule {
        case .never: lineTime = .never
        case .everyMinute: lineTime = start + Limits.progressLineInterval
        case .growing: lineTime = start + .seconds(2)
        }
    }

    /// Redraws the bar, or writes a line if one is due.
    ///
    /// - Parameters:
    ///   - share: The completed fraction, from 0 to 1.
    ///   - isWorthLine: Whether the progress may be written as a line.
    mutating func show(
        _ share: Double, _ words: @autoclosure () -> String, isWorthLine: Bool = true
    ) {
        if hasBar { return bar.show(share, words()) }
        let (now, longest) = (SystemClock.now(), Limits.progressLineInterval)
        guard now >= lineTime, isWorthLine else { return }
        lineTime = now + (schedule == .growing ? min(now.since(start), longest) : longest)
        Console.note("(\(words()))")
    }

    mutating func clear() { bar.clear() }

    /// Writes a message to standard error, above the bar.
    mutating func note(_ text: String) {
        bar.clear()
        Console.note(text)
        // The bar is not queued, so it could overtake the message.
        if hasBar { Console.flush() }
    }

    /// Writes a JSON line to standard output, above the bar.
    mutating func emit(_ line: JSONLine) {
        if Console.isScreen { bar.clear() }
        Console.line(line.text)
        if Console.isScreen { Console.flush() }
    }
}

extension RunProgress {
    /// A run's progress as text, such as `120 of 256, 2 failed, 3.5/s, 39 s left`. The rate and the
    /// time are omitted until they can be estimated.
    public func words(at now: Instant, showsRate: Bool = true) -> String {
        var parts = ["\(doneCount) of \(taskCount)"]
        if failedCount > 0 { parts.append("\(failedCount) failed") }
        if let rate = rate(at: now), let seconds = secondsLeft(at: now), seconds > 0 {
            let (factor, unit): (Double, String) =
                rate >= 1 ? (1, "s") : rate >= 1 / 60 ? (60, "min") : (3_600, "h")
            if showsRate { parts.append("\(decimal(rate * factor, 1))/\(unit)") }
            parts.append("\(durationText(seconds: seconds)) left")
        }
        return parts.joined(separator: ", ")
    }
}
