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
    private var remaining: JobRun
    /// Why the job has no node at the moment, if it has none.
    private var stall: String?

    /// Prepares to run a job, after finding out what earlier runs left in its output directory.
    init(_ job: JobPlan, in directory: JobDirectory, recalledCount: Int, wantsJSON: Bool) throws {
        if recalledCount > 0 { Console.note("(\(AuthorshipLog.notice(count: recalledCount)))") }
        var (map, resumedCount) = (JobMap(job.indexes), 0)
        if job.isSequence {
            // Only the latest state is needed, so the user may have deleted the earlier ones.
            try directory.forEachResult {
                if $0 <= job.indexes.count { resumedCount = max(resumedCount, $0) }
            }
            map.addResumed(first: resumedCount)
            let first =
                resumedCount == 0
                ? job.base
                : try job.task(
                    after: directory.file(resumedCount), files: directory.files(resumedCount))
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
            remaining.samples = job.indexes.spread(Limits.jobSampleCount)
        }
        if directory.staleCount > 0 {
            Console.note(
                "(moved \(counted(directory.staleCount, "result")) of changed or removed tasks to "
                    + "\(JobDirectory.earlier(in: directory.path)))")
        }
        (self.job, self.directory, self.map) = (job, directory, map)
        printer = JobPrinter(job, wantsJSON: wantsJSON)
        progress = RunProgress(
            taskCount: job.indexes.count, resumedCount: resumedCount, at: SystemClock.now())
    }

    var isComplete: Bool { progress.doneCount == progress.taskCount }

    /// Runs a job until no task is left, a signal arrives or it is canceled.
    mutating func run(on pool: any TaskPool, patience: JobRun.Patience, status: JobStatusFile?)
        throws -> JobRun.Ending
    {
        let signals = try SignalPipe()
        defer {
            printer.reporter.clear()
            status?.update(progress, isLast: true) { map.fields }
        }
        var run = remaining
        run.patience = patience
        printer.isOnMesh = !(pool is LocalTaskPool)
        run.failsDeniedTasks = !job.allowsDeniedMemory
        var keys: [Int: Digest] = [:]
        run.makeTask = { [job] index, shared in
            let task = try job.task(index, from: shared)
            keys[index] = try job.keys(of: index, made: task).last
            return task
        }
        return try run.run(
            on: pool, isInterrupted: { signals.take() != nil || status?.isCanceled == true }
        ) { event in try take(event, keys: &keys, status: status) }
    }

    /// Prints a job's summary, and returns the exit code.
    mutating func finish(after ending: JobRun.Ending = .completed) -> Int32 {
        if ending == .abandoned, !job.isSequence, progress.failedCount < progress.taskCount {
            printer.reporter.note("(stopped early, because every task so far has failed)")
        }
        printer.finish(progress, in: directory)
        guard ending == .interrupted else { return progress.failedCount == 0 ? 0 : 1 }
        printer.reporter.note("(interrupted; run the same command to resume)")
        return 130
    }

    /// - Parameter keys: Those of the tasks that are under way.
    private mutating func take(
        _ event: JobRun.Event, keys: inout [Int: Digest], status: JobStatusFile?
    ) throws {
        switch event {
        case .started(let index): map.start(index)
        case .stalled(let cause):
            if stall == nil { printer.reporter.note("(waiting, because \(cause.clause))") }
            stall = cause.clause
        case .waiting:
            let now = SystemClock.now()
            printer.reporter.show(
                progress.share, stall == nil ? progress.words(at: now) : "waiting for a node")
            status?.update(progress, stall: stall) { map.fields }
        case .succeeded(let index, let result, let worker, let authorship):
            try requireFiles(of: result, index: index)
            guard let key = keys.removeValue(forKey: index) else {
                preconditionFailure("a task ends once")
            }
            try directory.save(result, as: index, key: key, from: authorship)
            progress.add(succeeded: true, at: SystemClock.now())
            map.finish(index, by: worker)
            printer.succeeded(index, result, on: worker)
            stall = nil
        case .failed(let index, let failure, let worker):
            progress.add(succeeded: false, at: SystemClock.now())
            map.fail(index)
            keys[index] = nil
            printer.failed(index, failure, on: worker)
            stall = nil
            guard case .program(let result) = failure, !result.isOfUnusableModule else { return }
            try requireFiles(of: result, index: index)
            try directory.saveMessages(of: result, as: index)
        }
    }

    /// Many programs carry on without a file, so their results would look right.
    private func requireFiles(of result: WebAssemblyResult, index: Int) throws(CommandError) {
        guard let path = job.forgottenFile(of: result, index: index) else { return }
        let isOwn = job.values(of: index) == [path]
        throw CommandError(
            "The program looked for \(path), which is here, but was not given to its "
                + "\(job.noun). Add --file \(isOwn ? "{}" : shellQuoted(path))")
    }
}
