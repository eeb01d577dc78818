import APIServer
import Gateway
import Platform
import Primitives
import TaskRunning

/// Shows the progress of `bored batch`, and stops it on a signal or after a day without progress.
final class BatchWatch {
    var reporter = ProgressReporter(.everyMinute)
    private let listed: ListedRun
    private let signals: SignalPipe
    private var stalledSince: Instant?

    init(_ listed: ListedRun) throws { (self.listed, signals) = (listed, try SignalPipe()) }

    /// Throws if the batch should stop.
    func check(stall: GatewayError?, progress: RunProgress? = nil) throws(CommandError) {
        let (now, remedy) = (SystemClock.now(), "Run the same command to resume.")
        if signals.take() != nil || listed.isCanceled {
            let place = progress.map { " at \($0.words(at: now, showsRate: false))" } ?? ""
            throw CommandError("Stopped\(place). \(remedy)", exitCode: 130)
        }
        stalledSince = stall.map { _ in stalledSince ?? now }
        if let stall, now.since(stalledSince ?? now) > Limits.batchRetryTimeout {
            throw CommandError("No request has succeeded for a day: \(stall.message) \(remedy)")
        }
    }

    func run(_ runner: BatchRunner, into output: BatchOutput) throws {
        defer {
            reporter.clear()
            runner.close()
            output.synchronize()
            listed.status?.update(runner.progress, isLast: true)
        }
        signals.claim()
        while !runner.isFinished {
            let progress = runner.progress
            try check(stall: runner.stall, progress: progress)
            listed.status?.update(progress, stall: runner.stall?.clause)
            reporter.show(progress.share, progress.words(at: SystemClock.now(), showsRate: false))
            for outcome in try runner.turn() { try output.add(outcome.result) }
        }
    }

    /// Sums up the batch, and returns the exit code.
    func finish(_ runner: BatchRunner) -> Int32 {
        let failed = runner.failures.count
        for problem in runner.failures.first { reporter.note("\(problem)") }
        reporter.note(
            "(\(counted(runner.progress.taskCount, "request")) completed"
                + (failed == 0
                    ? ")" : ", \(failed) with an error; the next run repeats only those)"))
        return failed == 0 ? 0 : 1
    }
}
