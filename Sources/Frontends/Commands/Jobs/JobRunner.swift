import Platform
import Primitives
import TaskRunning
import Tasks
import Workloads

/// Connects a `JobRun` to the output directory, the terminal and the web UI.
struct JobRunner {
    private let job: JobPlan
    private let directory: JobDirectory
    private var printer: JobPrinter
    private var progress: RunProgress
    private var map: JobMap
    private let remaining: JobRun
    private var statusTime = Instant.origin

    /// Prepares to run a job, after finding out what earlier runs left in its output directory.
    init(_ job: JobPlan, in directory: JobDirectory, wantsJSON: Bool) throws {
        var (map, resumedCount) = (JobMap(job.indexes), 0)
        if job.isSequence {
            // Only the latest state is needed, so the user may have deleted the earlier ones.
            try directory.forEachResult {
                if $0 <= job.indexes.count { resumedCount = max(resumedCount, $0) }
            }
            map.addResumed(first: resumedCount)
            var first = job.base
            if resumedCount > 0 { first.input = try JobPlan.read(directory.file(resumedCount)) }
            remaining = JobRun(
                first, indexes: resumedCount + 1..<job.indexes.count + 1, isSequence: true)
        } else {
            try directory.forEachResult { index in
                guard job.indexes.position(of: index) != nil else { return }
                map.addResumed(index)
                resumedCount += 1
            }
            let missing = job.indexes.ranges.joined().lazy.filter { !directory.hasResult($0) }
            remaining = JobRun(
                job.base, indexes: missing, isSequence: false, isResumed: resumedCount > 0)
        }
        (self.job, self.directory, self.map) = (job, directory, map)
        printer = JobPrinter(noun: job.noun, wantsJSON: wantsJSON)
        progress = RunProgress(
            taskCount: job.indexes.count, resumedCount: resumedCount, at: SystemClock.now())
    }

    var isComplete: Bool { progress.doneCount == progress.taskCount }

    /// Runs a job until no task is left or a signal arrives, and returns the exit code.
    mutating func run(on pool: any TaskPool, status: JobStatusFile?) throws -> Int32 {
        let signals = try SignalPipe()
        defer { printer.reporter.clear() }
        var run = remaining
        let ending = try run.run(on: pool, isInterrupted: { signals.take() != nil }) { event in
            try take(event, status: status)
        }
        if ending == .abandoned, !job.isSequence, progress.failedCount < progress.taskCount {
            printer.reporter.note("(stopped early, because every task so far has failed)")
        }
        let code = finish()
        guard ending == .interrupted else { return code }
        printer.reporter.note("(interrupted; run the same command to resume)")
        return 130
    }

    /// Prints a job's summary, and returns the exit code.
    mutating func finish() -> Int32 {
        printer.finish(progress, output: directory.path)
        return progress.failedCount == 0 ? 0 : 1
    }

    private mutating func take(_ event: JobRun.Event, status: JobStatusFile?) throws(OutputError) {
        switch event {
        case .started(let index): map.start(index)
        case .waiting:
            let now = SystemClock.now()
            printer.reporter.show(progress.share, progress.words(at: now))
            guard now >= statusTime else { return }
            status?.write(module: job.name, output: directory.path, progress, map, at: now)
            statusTime = now + .milliseconds(500)
        case .succeeded(let index, let result, let worker):
            try directory.save(result.output, as: index)
            progress.add(succeeded: true, at: SystemClock.now())
            map.finish(index, by: worker)
            printer.succeeded(index, result, on: worker)
        case .failed(let index, let failure, let worker):
            progress.add(succeeded: false, at: SystemClock.now())
            map.fail(index)
            printer.failed(index, failure, on: worker)
        }
    }
}
