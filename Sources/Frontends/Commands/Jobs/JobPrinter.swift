import JSON
import Platform
import Presence
import Primitives
import TaskRunning
import Tasks
import Workloads

/// Reports how a job is going: a progress bar or log lines, failed tasks, and a summary.
struct JobPrinter {
    private let noun: String
    private let wantsJSON: Bool
    private let start = SystemClock.now()
    var reporter = ProgressReporter(.growing)
    /// The numbers of the first few of a job's tasks that failed.
    private var failed: [Int] = []

    init(noun: String, wantsJSON: Bool) { (self.noun, self.wantsJSON) = (noun, wantsJSON) }

    /// With `--json`, prints the line for a task whose result has been saved.
    mutating func succeeded(_ index: Int, _ result: TaskResult, on worker: String) {
        guard wantsJSON else { return }
        var line = Self.line(for: index, on: worker)
        line.add("bytes", result.output.count)
        line.add("fuel", Int(clamping: WebAssemblyResult(result).fuel))
        reporter.emit(line)
    }

    /// Reports a task that has no result. Without `--json`, only the first few are shown.
    mutating func failed(_ index: Int, _ failure: JobRun.Failure, on worker: String) {
        var guest: WebAssemblyResult?
        if case .program(let result) = failure { guest = result }
        let reason = guest?.advice ?? failure.description
        let log = guest?.standardError ?? ""
        if wantsJSON {
            var line = Self.line(for: index, on: worker)
            line.add("error", reason)
            if let code = guest?.exitCode { line.add("exitCode", code) }
            line.add("stderr", log)
            reporter.emit(line)
        }
        guard failed.count < Limits.shownProblemCount else { return }
        failed.append(index)
        var lines = ["\(noun) \(index) \(reason)"]
        if failed.count <= Limits.shownJobLogCount {
            lines += TerminalText.shown(log).split(separator: "\n").map { "  | " + $0 }
        }
        reporter.note(TerminalText.shown(lines.joined(separator: "\n")))
    }

    /// Prints how many of a job's tasks have a result in the output directory, and how many failed.
    mutating func finish(_ progress: RunProgress, output: String) {
        let seconds = SystemClock.now().since(start).seconds
        if wantsJSON {
            var line = JSONLine()
            line.add("taskCount", progress.taskCount)
            line.add("doneCount", progress.doneCount)
            line.add("resumedCount", progress.resumedCount)
            line.add("failedCount", progress.failedCount)
            line.add("seconds", seconds)
            reporter.emit(line)
        }
        var text = "\(progress.doneCount) of \(counted(progress.taskCount, noun)) done"
        if progress.resumedCount > 0 { text += ", \(progress.resumedCount) of them earlier" }
        if progress.failedCount > 0 {
            let list = JobIndexes(failed.map { $0...$0 }).text
            let more = progress.failedCount > failed.count ? " and more" : ""
            text += "; \(progress.failedCount) failed: \(list)\(more)"
        }
        if progress.doneCount > progress.resumedCount {
            text += "; took \(durationText(seconds: Int(seconds.rounded(.up))))"
        }
        reporter.note("(\(text)\(progress.doneCount > 0 ? "; results are in \(output)" : ""))")
    }

    private static func line(for index: Int, on worker: String) -> JSONLine {
        var line = JSONLine()
        line.add("index", index)
        line.add("worker", worker)
        return line
    }
}

extension WebAssemblyResult {
    /// Why a job's program failed, with the option of `bored job run` that would help, if any.
    var advice: String {
        if exceededMemory { return reason + " (see --max-memory)" }
        switch ending {
        case .outOfFuel: return reason + " (see --max-fuel)"
        case .outputTooLong: return reason + " (see --max-output)"
        default: return reason
        }
    }
}
