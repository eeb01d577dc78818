import APIServer
import JSON
import Platform
import Presence
import Primitives
import TaskRunning
import Tasks
import Workloads

/// Reports how a job is going: a progress bar or log lines, failed tasks, and a summary.
struct JobPrinter {
    private let job: JobPlan
    private let wantsJSON: Bool
    private let start = SystemClock.now()
    var isOnMesh = false
    var reporter = ProgressReporter(.growing)
    /// The numbers of the first few of a job's tasks that failed.
    private var failed: [Int] = []
    /// Whether a failed task has left its standard output, and whether a node has dropped that of
    /// one which gave no other explanation.
    private var failedOutput = (isKept: false, isMissed: false)

    /// How many of the tasks that succeeded have written files, and to their standard error.
    private var counts = (all: 0, withFiles: 0, withErrors: 0)
    /// The hash of the tasks' results, for as long as they all have the same.
    private var commonResult: Int?

    init(_ job: JobPlan, wantsJSON: Bool) { (self.job, self.wantsJSON) = (job, wantsJSON) }

    private var noun: String { job.noun }

    /// Reports a task whose result has been saved: with a line of JSON, or else with its standard
    /// error if it is the first to have any.
    mutating func succeeded(_ index: Int, _ result: WebAssemblyResult, on worker: String) {
        if counts.all == 0 || commonResult != nil {
            let hash = [AnyHashable(result.output), AnyHashable(result.files)].hashValue
            commonResult = counts.all == 0 || commonResult == hash ? hash : nil
        }
        let (log, files) = (result.standardError, result.files.entries.map(\.path))
        counts.all += 1
        counts.withFiles += files.isEmpty ? 0 : 1
        counts.withErrors += log.isEmpty ? 0 : 1
        guard wantsJSON else {
            if !log.isEmpty, counts.withErrors == 1 {
                show("\(label(index)) succeeded, and wrote:", log: log, lineCount: 10)
            }
            return
        }
        var line = line(for: index, on: worker)
        line.add("bytes", result.output.count)
        line.add("fuel", Int(clamping: result.fuel))
        if !files.isEmpty { line.add("files", files) }
        if !log.isEmpty { line.add("stderr", log) }
        reporter.emit(line)
    }

    private func label(_ index: Int) -> String {
        let values = job.listedValues(of: index).joined(separator: " ").prefix(100)
        return "\(noun) \(index)" + (values.isEmpty ? "" : " (\(values))")
    }

    private mutating func show(_ heading: String, log: String, lineCount: Int) {
        let lines = log.split(separator: "\n").suffix(lineCount).map {
            "  | " + $0
        }
        reporter.note(([heading] + lines).joined(separator: "\n"))
    }

    /// Reports a task that has no result. Without `--json`, only the first few are shown.
    mutating func failed(_ index: Int, _ failure: JobRun.Failure, on worker: String) {
        var guest: WebAssemblyResult?
        if case .program(let result) = failure { guest = result }
        var reason = guest?.advice ?? failure.description
        if case .deniedMemory = failure {
            reason += " (raise --max-memory, or see --allow-denied-memory)"
        }
        let (log, output) = (guest?.standardError ?? "", guest?.failedOutputText ?? "")
        if !output.isEmpty { failedOutput.isKept = true }
        if guest?.exitCode != nil, log.isEmpty, isOnMesh { failedOutput.isMissed = true }
        if wantsJSON {
            var line = line(for: index, on: worker)
            line.add("error", reason)
            if let code = guest?.exitCode { line.add("exitCode", code) }
            line.add("stderr", log)
            if !output.isEmpty { line.add("stdout", output) }
            reporter.emit(line)
        }
        guard failed.count < Limits.shownProblemCount else { return }
        failed.append(index)
        let isOutputShown = log.isEmpty && !output.contains("\u{FFFD}")
        show(
            "\(label(index)) \(reason)", log: isOutputShown ? output : log,
            lineCount: failed.count <= Limits.shownJobLogCount ? (isOutputShown ? 10 : .max) : 0)
    }

    /// Prints how many of a job's tasks have a result in the output directory, and how many failed.
    mutating func finish(_ progress: RunProgress, in directory: JobDirectory) {
        let output = directory.path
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
        if failedOutput.isKept {
            reporter.note(
                "(the standard output of failed \(noun)s is in \(directory.failedDirectory))")
        } else if failedOutput.isMissed {
            reporter.note("(to see the standard output of failed \(noun)s, run again with --alone)")
        }
        if counts.withFiles > 0 {
            reporter.note(
                "(\(counted(counts.withFiles, noun)) wrote files, which are in \(output)/*.files)")
        }
        if counts.withErrors > 0 {
            reporter.note(
                "(\(counted(counts.withErrors, noun)) succeeded with something on standard error, "
                    + "which is in \(directory.errorDirectory))")
        }
        if counts.all > 2, commonResult != nil {
            reporter.note(
                "Warning: all \(counts.all) results are the same. Does the program use its "
                    + "arguments, and seed its random numbers?")
        }
    }

    private func line(for index: Int, on worker: String) -> JSONLine {
        var line = JSONLine()
        line.add("index", index)
        line.add("worker", worker)
        let values = job.listedValues(of: index)
        if !values.isEmpty { line.add("values", values) }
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
        default:
            guard let path = missingPaths.first else { return reason }
            return reason + "; it had looked for \(path) (see --file)"
        }
    }
}
