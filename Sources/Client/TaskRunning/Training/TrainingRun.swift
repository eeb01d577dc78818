import Checkpoints
public import Primitives
public import Tasks
public import Training
import Transformers
import Wire

/// Why a training run can't go on.
public enum TrainingError: Error, Hashable, Sendable {
    /// The loss has grown out of bounds, or is no longer finite.
    case diverged
    /// The examples have tokens that the model lacks.
    case unknownTokens
    case tasks(TaskFailure)
}

/// Where a training run keeps its progress.
public protocol TrainingStorage {
    func saveCheckpoint(_ state: TrainingState) throws

    /// Keeps the adapter that has the lowest held-out loss so far.
    func saveBest(_ state: TrainingState) throws

    /// Deletes the checkpoint of a run that has diverged, and keeps the record of its losses.
    func discardCheckpoint(keeping history: LossHistory) throws
}

/// Takes a training run from a checkpoint to its last step, one round at a time.
public struct TrainingRun {
    /// What the caller of a run hears while it goes on.
    public enum Event: Sendable {
        /// A round is under way. This comes about ten times a second.
        case waiting
        case measuredHeldOutLoss
        /// A round has ended. `workers` computed its `tasks`, in the same order.
        case stepped(tasks: [TrainingWork], workers: [String])
    }

    /// The shortest time between two checkpoints. Large ones are rarer, so that writing them takes
    /// at most 2% of a run's time.
    private static let checkpointInterval = Interval.seconds(30)

    public private(set) var state: TrainingState
    private let job: TrainingJob
    private var plan: TrainingPlan

    /// Prepares to run a job from a checkpoint's state or, without one, from its start.
    public init(_ job: TrainingJob, resuming saved: TrainingState? = nil) {
        (self.job, plan) = (job, job.plan)
        state = saved ?? job.firstState
    }

    public var isComplete: Bool { state.step == plan.stepCount && !state.needsHeldOutLoss(plan) }

    /// Runs the remaining rounds. Whatever stops them, except divergence, leaves a checkpoint.
    ///
    /// - Parameters:
    ///   - now: Reads the clock, which may be a simulator's.
    ///   - report: Throws to interrupt the run.
    public mutating func run(
        on workers: TrainingWorkers, storage: some TrainingStorage, now: () -> Instant,
        report: (Event, TrainingState) throws -> Void
    ) throws {
        var checkpointTime = now() + Self.checkpointInterval
        do {
            while !isComplete {
                try runRound(on: workers, storage: storage, report: report)
                guard !state.history.hasDiverged, !hasCollapsed,
                    !isComplete || !state.history.hasEndedFarWorse
                else {
                    throw TrainingError.diverged
                }
                let start = now()
                guard start >= checkpointTime, !isComplete else { continue }
                try storage.saveCheckpoint(state)
                let end = now()
                checkpointTime = end + max(Self.checkpointInterval, end.since(start) * 50)
            }
        } catch TrainingError.diverged {
            try storage.discardCheckpoint(keeping: state.history)
            throw TrainingError.diverged
        } catch {
            if state.step > 0 { try storage.saveCheckpoint(state) }
            throw error
        }
        try storage.saveCheckpoint(state)
    }

    /// Computes the next step, and beside it the held-out loss if that is due.
    private mutating func runRound(
        on workers: TrainingWorkers, storage: some TrainingStorage,
        report: (Event, TrainingState) throws -> Void
    ) throws {
        let tasks = state.step < plan.stepCount ? plan.tasks(ofRoundAt: state.step) : []
        let heldOut = state.needsHeldOutLoss(plan) ? plan.heldOutTasks : []
        let finished = try workers.run(tasks + heldOut, state.adapter, of: job) {
            try report(.waiting, state)
        }
        let results = finished.map(\.result)
        if !heldOut.isEmpty {
            state.recordHeldOut(Array(results[tasks.count...]), plan)
            // A new adapter changes nothing before its first step.
            if state.history.best?.step == state.step, state.step > 0 || job.start != nil {
                try storage.saveBest(state)
            }
            try report(.measuredHeldOutLoss, state)
        }
        guard !tasks.isEmpty else { return }
        state.finishRound(tasks, Array(results[..<tasks.count]), plan)
        try report(.stepped(tasks: tasks, workers: finished[..<tasks.count].map(\.worker)), state)
    }

    /// Whether the model gives all tokens the same probability, as it does once a norm overflows.
    /// That loss can be lower than the first one.
    private var hasCollapsed: Bool {
        let uniform = Float(ExactMath.logarithm(Double(job.shape.vocabularySize)))
        return state.history.training.suffix(8).count { abs($0.loss - uniform) < 1e-4 } == 8
    }
}
