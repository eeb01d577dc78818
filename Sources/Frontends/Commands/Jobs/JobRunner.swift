import Platform
import Primitives
import Tasks
import Workloads

/// Runs the unfinished tasks of a job on a pool, and saves their results.
struct JobRunner {
    private let job: JobPlan
    private let directory: JobDirectory
    private var printer: JobPrinter
    private var progress: JobProgress
    private var map: JobMap
    /// The numbers of a job's tasks that have not been looked at yet.
    private var upcoming: FlattenSequence<[ClosedRange<Int>]>.Iterator
    /// The standard input of a job's next task.
    private var input: Blob?
    private var runningCount = 0

    /// Prepares to run a job, after finding out what earlier runs left in its output directory.
    init(_ job: JobPlan, in directory: JobDirectory, wantsJSON: Bool) throws(CommandError) {
        var (map, resumedCount) = (JobMap(job.indexes), 0)
        if job.isSequence {
            // Only the latest state is needed, so the user may have deleted the earlier ones.
            try directory.forEachResult {
                if $0 <= job.indexes.count { resumedCount = max(resumedCount, $0) }
            }
            map.addResumed(first: resumedCount)
            input =
                resumedCount > 0 ? try JobPlan.read(directory.file(resumedCount)) : job.base.input
            let rest =
                resumedCount < job.indexes.count ? [resumedCount + 1...job.indexes.count] : []
            upcoming = rest.joined().makeIterator()
        } else {
            try directory.forEachResult { index in
                guard job.indexes.position(of: index) != nil else { return }
                map.addResumed(index)
                resumedCount += 1
            }
            input = job.base.input
            upcoming = job.indexes.ranges.joined().makeIterator()
        }
        (self.job, self.directory, self.map) = (job, directory, map)
        printer = JobPrinter(noun: job.noun, wantsJSON: wantsJSON)
        progress = JobProgress(
            taskCount: job.indexes.count, resumedCount: resumedCount, at: SystemClock.now())
    }

    var isComplete: Bool { progress.doneCount == progress.taskCount }

    /// Whether a job should submit no more tasks, because a step has failed or because its first
    /// tasks all have. A slower task that is still running can revive the job by succeeding.
    private var isHopeless: Bool {
        job.isSequence
            ? progress.failedCount > 0
            : progress.doneCount == 0 && progress.failedCount >= Limits.jobFailuresBeforeStop
    }

    /// Runs a job until no task is left or a signal arrives, and returns the exit code.
    mutating func run(on pool: JobPool, status: JobStatusFile?) throws -> Int32 {
        let signals = try SignalPipe()
        var statusTime = Instant.origin
        defer { printer.clear() }
        while true {
            try submit(to: pool.tasks)
            guard runningCount > 0 else { break }
            let now = SystemClock.now()
            printer.show(progress, at: now)
            if now >= statusTime {
                status?.write(job, output: directory.path, progress, map, at: now)
                statusTime = now + .milliseconds(500)
            }
            let finished = pool.tasks.next(within: .milliseconds(100))
            guard signals.take() == nil else { return try stop(after: finished, of: pool) }
            if let finished { try take(finished, from: pool) }
        }
        if !job.isSequence, isHopeless, progress.failedCount < progress.taskCount {
            printer.note("(stopped early, because every task so far has failed)")
        }
        return finish()
    }

    /// Prints a job's summary, and returns the exit code.
    mutating func finish() -> Int32 {
        printer.finish(progress, output: directory.path)
        return progress.failedCount == 0 ? 0 : 1
    }

    private mutating func submit(to pool: any TaskPool) throws(CommandError) {
        let demand = job.isSequence ? 1 : min(pool.demand, Limits.openTaskCount)
        while runningCount < demand, !isHopeless, let index = upcoming.next() {
            guard job.isSequence || !directory.hasResult(index) else { continue }
            pool.submit(try job.task(index, input: input), number: index)
            map.start(index)
            runningCount += 1
        }
    }

    /// Ends an interrupted job, after saving the results that have already arrived. Failures are
    /// ignored, because the signal may have caused them.
    private mutating func stop(after first: FinishedTask?, of pool: JobPool) throws -> Int32 {
        var next = first ?? pool.tasks.next(within: .zero)
        while let task = next {
            if case .success(let result) = task.result, result.status == 0 {
                try save(task, result)
            }
            next = pool.tasks.next(within: .zero)
        }
        _ = finish()
        printer.note("(interrupted; run the same command to resume)")
        return 130
    }

    private mutating func take(_ task: FinishedTask, from pool: JobPool) throws(CommandError) {
        runningCount -= 1
        switch task.result {
        case .success(let result) where result.status == 0: try save(task, result)
        case .success(let result):
            let guest = WebAssemblyResult(result)
            fail(task, guest.advice, guest: guest)
        case .failure(.gaveUp(let reason)): fail(task, "did not finish: \(reason)")
        case .failure(.noAgreement): fail(task, "got a different result from each worker")
        case .failure(.noWorker(let refusal)): throw pool.error(for: refusal)
        case .failure(.noSecondWorker):
            throw CommandError(
                "No second node was available to confirm a result. Start another with --jobs, or "
                    + "accept unconfirmed results with --check none. The job then resumes.")
        }
    }

    private mutating func save(_ task: FinishedTask, _ result: TaskResult) throws(CommandError) {
        try directory.save(result.output, as: task.number)
        if job.isSequence { input = Blob(result.output) }
        progress.add(succeeded: true, at: SystemClock.now())
        map.finish(task.number, by: task.worker)
        printer.succeeded(task, result)
    }

    private mutating func fail(
        _ task: FinishedTask, _ reason: String, guest: WebAssemblyResult? = nil
    ) {
        progress.add(succeeded: false, at: SystemClock.now())
        map.fail(task.number)
        printer.failed(task, reason: reason, guest: guest)
    }
}
