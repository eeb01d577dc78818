import Adapters
import JSON
import Platform
import Presence
import Primitives
import TaskRunning
import Tasks
import Training
import Wire

func lossText(_ loss: Float) -> String { decimal(Double(loss), loss < 0.1 ? 4 : 3) }

/// Reports how a training run is going: in the terminal, as JSON lines and in the web UI.
struct TrainingPrinter {
    private let model: String
    private let output: String
    private let wantsJSON: Bool
    private let status: JobStatusFile?
    private let start = SystemClock.now()
    private var progress: RunProgress
    private var reporter = ProgressReporter(.growing)
    /// The tokens that this process has trained on, and when it finished the last of them.
    private var trained = (tokenCount: 0, until: SystemClock.now())
    /// The number of tasks that each worker has computed.
    private var shares: [String: Int] = [:]
    private var wasStalled = false

    /// Prints the plan of a run, and where it resumes.
    init(
        _ job: TrainingJob, _ state: TrainingState, output: String, wantsJSON: Bool,
        status: JobStatusFile?
    ) {
        (model, self.output, self.wantsJSON, self.status) = (
            job.manifest.name, output, wantsJSON, status
        )
        let plan = job.plan
        progress = RunProgress(taskCount: plan.stepCount, resumedCount: state.step, at: start)
        let epochs = decimal(Double(plan.stepCount) / Double(plan.stepsPerEpoch), 1)
        Console.note(
            "(\(counted(plan.stepCount, "step")), \(epochs) passes over "
                + "\(counted(plan.training.count, "example")) with \(plan.training.tokenCount) "
                + "tokens; \(plan.heldOut.count) held out; "
                + "\(state.adapter.parameters.count) parameters)")
        if state.step > 0 { Console.note("(resuming after step \(state.step))") }
        Console.flush()
        status?.update(progress) { report(state.history) }
    }

    var hasUsedPeers: Bool { shares.keys.contains { $0 != FinishedTask.thisComputer } }

    private var tokensPerSecond: Double? {
        let seconds = trained.until.since(start).seconds
        return trained.tokenCount > 0 && seconds > 0 ? Double(trained.tokenCount) / seconds : nil
    }

    private var sortedShares: [(key: String, value: Int)] {
        shares.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
    }

    /// Redraws the progress bar or, without a terminal, writes lines at growing intervals.
    mutating func show(_ state: TrainingState, isStalled: Bool) {
        let stall = isStalled ? "every node is busy or is downloading the model" : nil
        if let stall, !wasStalled { reporter.note("(waiting, because \(stall))") }
        wasStalled = isStalled
        status?.update(progress, stall: stall) { report(state.history) }
        var parts = ["step \(state.step) of \(progress.taskCount)"]
        if let loss = state.history.recentLoss { parts.append("recent loss \(lossText(loss))") }
        if let seconds = secondsLeft, seconds > 0 {
            parts.append("\(durationText(seconds: seconds)) left")
        }
        if let rate = tokensPerSecond { parts.append("\(decimal(rate, 0)) tokens/s") }
        reporter.show(
            progress.share, parts.joined(separator: ", "), isWorthLine: trained.tokenCount > 0)
    }

    /// The estimate as of the last round's end, so that it doesn't rise during each round.
    private var secondsLeft: Int? { progress.secondsLeft(at: trained.until) }

    mutating func clear() { reporter.clear() }

    private mutating func emit(_ line: JSONLine) {
        guard wantsJSON else { return }
        reporter.emit(line)
        Console.flush()
    }

    mutating func stepped(_ state: TrainingState, _ tasks: [TrainingWork], workers: [String]) {
        let tokenCount = tasks.reduce(0) { $0 + $1.examples.tokenCount }
        trained = (trained.tokenCount + tokenCount, SystemClock.now())
        progress.add(doneCount: state.step - progress.doneCount, at: trained.until)
        for worker in workers { shares[worker, default: 0] += 1 }
        var line = JSONLine()
        line.add("step", state.step)
        line.add("loss", raw: "\(state.history.training.last?.loss ?? 0)")
        line.add("tokenCount", tokenCount)
        line.add("seconds", trained.until.since(start).seconds)
        line.add("workers", workers)
        emit(line)
    }

    mutating func measured(_ state: TrainingState) {
        guard let loss = state.history.heldOut.last?.loss else { return }
        guard wantsJSON else {
            return reporter.note("(held-out loss at step \(state.step): \(lossText(loss)))")
        }
        var line = JSONLine()
        line.add("step", state.step)
        line.add("heldOutLoss", raw: "\(loss)")
        emit(line)
    }

    /// Prints the summary of a complete run, and advice if its held-out loss calls for some.
    ///
    /// - Parameter hash: The SHA-256 of the adapter's safetensors file.
    mutating func finish(_ state: TrainingState, hash: String, bestPath: String) {
        status?.update(progress, isLast: true) { report(state.history) }
        let heldOut = state.history.heldOut
        if let rate = tokensPerSecond {
            let seconds = Int(SystemClock.now().since(start).seconds.rounded(.up))
            let parts = sortedShares.map { "\($0.value) on \(TerminalText.shown($0.key))" }
            reporter.note(
                "(took \(durationText(seconds: seconds)) at \(decimal(rate, 0)) tokens/s; tasks: "
                    + "\(parts.joined(separator: ", ")))")
        }
        if let best = state.history.best, best.step < state.step, Files.isDirectory(bestPath) {
            reporter.note(
                "(the adapter of step \(best.step), with a lower held-out loss, is in \(bestPath))"
            )
        }
        if let last = heldOut.last, let best = state.history.best, best.step < state.step,
            best.step == 0 || last.loss > best.loss * 1.1 + 0.02
        {
            let finding =
                best.step == 0
                ? "was lower before this run than after it"
                : "was lowest at step \(best.step), which suggests overfitting"
            reporter.note(
                "(the held-out loss \(finding); try fewer steps, a lower --learning-rate or more "
                    + "examples)")
        }
        guard wantsJSON else {
            Console.line("Wrote the adapter to \(self.output) (SHA-256 \(hash)). To use it:")
            let (model, output) = (shellQuoted(model), shellQuoted(output))
            return Console.line("  bored model import \(model) --adapter \(output) --name NAME")
        }
        var line = JSONLine()
        line.add("stepCount", state.step)
        line.add("resumedCount", progress.resumedCount)
        line.add("heldOutLoss", raw: heldOut.last.map { "\($0.loss)" } ?? "null")
        line.add("tokensPerSecond", raw: tokensPerSecond.map { decimal($0, 1) } ?? "null")
        line.add("sha256", hash)
        if let best = state.history.best { line.add("bestStep", best.step) }
        emit(line)
    }

    /// A run's entry in `GET /mesh/jobs`.
    private func report(_ history: LossHistory) -> JSONLine {
        func pairs(_ points: some Sequence<LossHistory.Point>) -> String {
            "[" + points.map { "[\($0.step),\($0.loss)]" }.joined(separator: ",") + "]"
        }
        var line = JSONLine()
        line.add("model", model)
        line.add("stepCount", progress.taskCount)
        line.add("tokensPerSecond", raw: tokensPerSecond.map { decimal($0, 1) } ?? "null")
        line.add("secondsLeft", raw: secondsLeft.map { String($0) } ?? "null")
        line.add("trainingLoss", raw: pairs(history.smoothed(to: LossCurve.pointCount)))
        line.add("heldOutLoss", raw: pairs(history.heldOut))
        let workers = sortedShares.prefix(Limits.jobMapWorkerCount).map { name, count in
            var object = JSONLine()
            object.add("name", name)
            object.add("doneCount", count)
            return object
        }
        line.add("workers", workers)
        return line
    }
}
