import Adapters
import Checkpoints
import Identity
import Platform
import Primitives
import Training
import Transformers
import Wire

/// A training run's loss has grown out of bounds, or is no longer finite.
struct Divergence: Error {}

/// Takes a training run from its checkpoint to its adapter, one round at a time.
struct TrainingRunner {
    /// The shortest time between two checkpoints. Large ones are rarer, so that writing them takes
    /// at most 2% of a run's time.
    private static let checkpointInterval = Interval.seconds(30)

    private let job: TrainingJob
    private let directory: TrainingDirectory
    private var plan: TrainingPlan
    private var state: TrainingState
    private var printer: TrainingPrinter
    private var checkpointTime = SystemClock.now() + checkpointInterval

    init(
        _ job: TrainingJob, in directory: TrainingDirectory, wantsJSON: Bool, status: JobStatusFile?
    ) throws(CommandError) {
        (self.job, self.directory, plan) = (job, directory, job.plan)
        state = try directory.initialState()
        printer = TrainingPrinter(
            job, state, output: directory.path, wantsJSON: wantsJSON, status: status)
    }

    var isComplete: Bool { state.step == plan.stepCount && !state.needsHeldOutLoss(plan) }

    /// Runs the remaining rounds. Whatever stops them, except divergence, leaves a checkpoint.
    mutating func run(on workers: TrainingWorkers) throws {
        let signals = try SignalPipe()
        defer { printer.clear() }
        do {
            while !isComplete {
                try runRound(on: workers, signals)
                guard !state.history.hasDiverged, !hasCollapsed else { throw Divergence() }
                if SystemClock.now() >= checkpointTime, !isComplete { try saveCheckpoint() }
            }
        } catch is Divergence {
            directory.removeCheckpoint()
            try directory.save(state.history)
            throw divergence
        } catch {
            if state.step > 0 { try saveCheckpoint() }
            throw error
        }
        try saveCheckpoint()
    }

    /// Computes the next step, and beside it the held-out loss if that is due.
    private mutating func runRound(on workers: TrainingWorkers, _ signals: SignalPipe) throws {
        let tasks = state.step < plan.stepCount ? plan.tasks(ofRoundAt: state.step) : []
        let heldOut = state.needsHeldOutLoss(plan) ? plan.heldOutTasks : []
        let finished = try workers.run(tasks + heldOut, state.adapter) {
            guard signals.take() == nil else {
                throw CommandError(
                    "Interrupted after step \(state.step). Run the same command to resume.",
                    exitCode: 130)
            }
            printer.show(state)
        }
        let results = finished.map(\.result)
        if !heldOut.isEmpty {
            state.recordHeldOut(Array(results[tasks.count...]), plan)
            printer.measured(state)
        }
        guard !tasks.isEmpty else { return }
        state.finishRound(tasks, Array(results[..<tasks.count]), plan)
        printer.stepped(state, tasks, workers: finished[..<tasks.count].map(\.worker))
    }

    private mutating func saveCheckpoint() throws(CommandError) {
        let start = SystemClock.now()
        try directory.save(state)
        try directory.save(state.history)
        let now = SystemClock.now()
        checkpointTime = now + max(Self.checkpointInterval, now.since(start) * 50)
    }

    /// Whether the model gives all tokens the same probability, as it does once a norm overflows.
    /// That loss can be lower than the first one.
    private var hasCollapsed: Bool {
        let uniform = Float(ExactMath.logarithm(Double(job.shape.vocabularySize)))
        return state.history.training.suffix(8).count { abs($0.loss - uniform) < 1e-4 } == 8
    }

    private var divergence: CommandError {
        guard let first = state.history.training.first, let last = state.history.training.last
        else {
            return CommandError(
                "\(job.manifest.name) computes infinities on these examples before any training. "
                    + "Try another file of the model.")
        }
        let cause =
            state.history.hasDiverged
            ? "the loss rose from \(lossText(first.loss)) to \(lossText(last.loss))"
            : "the activations or gradients overflow"
        let rate = min(plan.settings.learningRate / 4, TrainingSettings().learningRate)
        return CommandError(
            "Training diverged at step \(state.step): \(cause). Start again with a lower rate, "
                + "such as --learning-rate \(rate)."
                + (printer.hasUsedPeers ? " If you don't trust the nodes, add --check twice." : ""))
    }

    /// Writes the adapter of a complete run, and prints the summary.
    mutating func finish() throws(CommandError) {
        let export = AdapterExport(state.adapter, shape: job.shape, baseName: job.manifest.name)
        var hash = ""
        for (name, bytes) in export.files() {
            try directory.write(bytes, as: name)
            if name == AdapterExport.safetensorsName { hash = hexadecimal(SHA256.hash(bytes)) }
        }
        printer.finish(state, hash: hash)
    }
}
