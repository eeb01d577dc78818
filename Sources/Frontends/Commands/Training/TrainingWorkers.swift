import Adapters
import MeshNode
import Platform
import Primitives
import Runtime
import Service
import Tasks
import Tensors
import Training
import Wire
import Workloads

/// Runs the tasks of a training run's rounds: on this computer's threads or, once its owner has
/// chosen a mesh, on that.
final class TrainingWorkers {
    /// A task's result, and who computed it.
    typealias Finished = (result: TrainingState.TaskResult, worker: String)

    private let local: ServiceSettings
    private let program: TaskProgram
    private let isPeersOnly: Bool
    private let service: AnswerService?
    private let pool: any TaskPool
    /// The number of the first task of the current round.
    private var firstNumber = 0

    init(_ settings: Settings, local: ServiceSettings, for job: TrainingJob) throws {
        self.local = local
        program = TaskProgram(kind: TrainingWorkload.kind, digest: job.manifest.digest)
        isPeersOnly = settings.flag("peers-only")
        guard local.sharesInputs else {
            if !local.isAlone { Console.note("(training on this computer only)") }
            (service, pool) = (nil, try Self.localPool(local))
            return
        }
        var wanted = try ServiceOptions.service(
            settings, as: ClientIdentity(), asking: job.manifest.digest.description)
        wanted.loop.node.neighbourhoodLimit = Limits.jobWorkerCount
        let service = try AnswerService(wanted)
        self.service = service
        pool = service.openTaskPool(for: program, runsLocally: !isPeersOnly)
    }

    private static func localPool(_ local: ServiceSettings) throws -> any TaskPool {
        let context = WorkloadContext(store: local.store, kernels: local.loop.kernels)
        return try LocalTaskPool(Workloads(context), threadCount: local.loop.threadCount)
    }

    func close() {
        pool.close()
        service?.finish(waitsForWorkers: false)
    }

    /// Runs a round's tasks and returns their results in the same order. Throws `Divergence` if
    /// this computer finds that one is not finite.
    ///
    /// - Parameter tick: Is called about ten times a second, and throws to give up.
    func run(_ tasks: [TrainingWork], _ adapter: Adapter, tick: () throws -> Void) throws
        -> [Finished]
    {
        guard let blob = BFloat16Array.encode(adapter.parameters).map(Blob.init) else {
            throw Divergence()
        }
        let bundles = tasks.map {
            TrainingTask($0, for: adapter).bundle(model: program.digest, adapter: blob)
        }
        var results = [Finished?](repeating: nil, count: tasks.count)
        // A peer's word is not enough to end a run, so what fails there gets a second try here.
        var remaining = Array(tasks.indices)
        for isFinal in service == nil ? [true] : [false, true] where !remaining.isEmpty {
            let isRetry = isFinal && service != nil
            let pool = isRetry ? try Self.localPool(local) : pool
            defer { if isRetry { pool.close() } }
            try run(remaining.map { bundles[$0] }, on: pool, tick: tick) { place, task in
                let index = remaining[place]
                results[index] = try read(task, of: tasks[index], adapter.layout, isFinal: isFinal)
            }
            remaining.removeAll { results[$0] != nil }
        }
        return results.compactMap { $0 }
    }

    private func run(
        _ bundles: [TaskBundle], on pool: any TaskPool, tick: () throws -> Void,
        take: (_ index: Int, FinishedTask) throws -> Void
    ) throws {
        defer { firstNumber += bundles.count }
        var (submittedCount, finishedCount) = (0, 0)
        while finishedCount < bundles.count {
            while submittedCount < bundles.count, submittedCount - finishedCount < pool.demand {
                pool.submit(bundles[submittedCount], number: firstNumber + submittedCount)
                submittedCount += 1
            }
            if let task = pool.next(within: .milliseconds(100)) {
                finishedCount += 1
                try take(task.number - firstNumber, task)
            }
            try tick()
        }
    }

    /// Returns nil for a task that this computer should try itself.
    private func read(
        _ task: FinishedTask, of work: TrainingWork, _ layout: AdapterLayout, isFinal: Bool
    ) throws -> Finished? {
        let resume = " The same command then resumes."
        switch task.result {
        case .success(let result):
            if let read = TrainingTask.read(result, of: work, layout) { return (read, task.worker) }
            guard isFinal else { return nil }
            guard result.status == SequenceTask.Status.invalid.rawValue else { throw Divergence() }
            throw CommandError("The examples have tokens that the model lacks. Import it again.")
        case .failure(.gaveUp(let reason)) where isFinal || isPeersOnly:
            throw CommandError(
                "A task did not finish: \(reason). Shorter examples (--max-length) and a lower "
                    + "--rank need less memory, and a node lends more with --memory.")
        case .failure(.noWorker(let refusal)) where isPeersOnly:
            let cause =
                switch refusal {
                case .missingModel:
                    "No node has the whole model. Add it to one, with bored model get"
                case .unsupported: "No node can train this model. Update one, or raise its --memory"
                case .busy, .forbidden: "Every node is busy or in use. Raise --wait"
                case .notAsked, nil: "No node took the tasks. Check the mesh with bored health"
                }
            throw CommandError(cause + ", or leave out --peers-only." + resume)
        case .failure(.noSecondWorker) where isPeersOnly:
            throw CommandError(
                "No second node was available to confirm a result. Start another, or leave out "
                    + "--peers-only." + resume)
        case .failure: return nil
        }
    }
}
