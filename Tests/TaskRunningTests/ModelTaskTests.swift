import Adapters
import Chats
import MeshSession
import ModelFiles
import Platform
import Primitives
import Runtime
import Simulation
import Store
import TaskRunning
import Tasks
import TestHost
import Testing
import Training
import Transformers
import Wire
import Workloads

/// Runs embeddings and training on simulated meshes, and compares them with running alone.
struct ModelTaskTests {
    /// Keeps a training run's checkpoints in memory.
    private final class Storage: TrainingStorage {
        let format: TrainingCheckpoint
        var checkpoints: [[UInt8]] = []

        init(for job: TrainingJob) { format = TrainingCheckpoint(for: job) }

        func saveCheckpoint(_ state: TrainingState) { checkpoints.append(format.encode(state)) }
        func saveBest(_ state: TrainingState) {}
        func discardCheckpoint(keeping history: LossHistory) { checkpoints = [] }
    }

    private let scratch = Scratch()
    private let directory: DataDirectory
    private let alone: ClientSettings
    private let workloads: Workloads

    init() throws {
        directory = try DataDirectory(scratch.path)
        alone = ClientSettings(alone: ModelStore(in: directory))
        workloads = Workloads(WorkloadContext(store: alone.store, kernels: alone.loop.kernels))
    }

    private func add(_ model: GGUFBuilder) throws -> ModelManifest {
        try alone.store.importModel(
            try model.open(), name: "tiny", keys: alone.storeKeys, isDurable: false
        ).manifest
    }

    private func workers(_ count: Int, for program: TaskProgram) throws -> SimulatedWorkers {
        try SimulatedWorkers(count, for: program) { workloads.run($0, control: TaskControl()) }
    }

    @Test(arguments: [2, 3])
    func `embeddings have the local bits when some or all workers die`(deathCount: Int) throws {
        _ = try add(.tinyEncoder)
        let model = try SequenceCatalog(alone).model(named: "tiny", for: .embedding)
        let texts = (0..<96).map { "no. \($0)" }
        let inputs = try model.inputs(for: EmbeddingRequest(model: "tiny", texts: texts))
        let workers = try workers(3, for: model.program)
        let spread = try model.outputs(
            for: inputs, pool: workers.pool,
            check: { if $0 > 0 { workers.killBusyWorkers(upTo: deathCount) } })
        let local = try model.outputs(for: inputs, pool: nil)
        #expect(spread.joined().map(\.bitPattern) == local.joined().map(\.bitPattern))
        #expect(Set(local).count == texts.count && workers.deathCount == deathCount)
    }

    // MARK: training

    private func trainingJob() throws -> TrainingJob {
        let manifest = try add(.tinyDecoder)
        var settings = TrainingSettings()
        (settings.length, settings.batchSize, settings.taskCount) = (.steps(4), 3, 3)
        (settings.rank, settings.heldOutCount) = (2, 1)
        let examples = (0..<7).map { TrainingExample(ids: [1, 9 + $0, 40, 50], targets: [1..<4]) }
        return TrainingJob(
            manifest, shape: try ModelShape(decoding: manifest.shape),
            plan: TrainingPlan(settings, examples: examples, groups: Array(examples.indices)))
    }

    /// Trains on this computer's threads, and returns the last checkpoint.
    private func trainAlone(_ job: TrainingJob, from saved: TrainingState? = nil) throws -> [UInt8]?
    {
        var run = TrainingRun(job, resuming: saved)
        let (workers, storage) = (
            try TaskPools(alone).open(for: job, isPeersOnly: false), Storage(for: job)
        )
        defer { workers.close() }
        try run.run(on: workers, storage: storage, now: { .origin }, report: { _, _ in })
        #expect(run.state.step == 4)
        return storage.checkpoints.last
    }

    /// Trains on three simulated workers, of which some die during the second round. Returns who
    /// computed each task.
    private func train(_ job: TrainingJob, deathCount: Int, retry: LocalRetry, _ storage: Storage)
        throws -> [String]
    {
        let mesh = try workers(3, for: job.program)
        let workers = TrainingWorkers(mesh.pool, retry: retry) {
            try LocalTaskPool(workloads, threadCount: 1)
        }
        defer { workers.close() }
        var (run, names) = (TrainingRun(job), [String]())
        try run.run(on: workers, storage: storage, now: { mesh.world.virtualTime }) {
            event, state in
            if case .stepped(_, let workers) = event { names += workers }
            if state.step > 0 { mesh.killBusyWorkers(upTo: deathCount) }
        }
        #expect(mesh.deathCount == deathCount)
        return names
    }

    @Test(arguments: [2, 3])
    func `training has the local bits when some or all workers die`(deathCount: Int) throws {
        let job = try trainingJob()
        let storage = Storage(for: job)
        let names = try train(job, deathCount: deathCount, retry: .always, storage)
        #expect(try storage.checkpoints.last == trainAlone(job) && names.count == 12)
        #expect(names.contains(FinishedTask.thisComputer) == (deathCount == 3))
        let state = try storage.format.decode(try #require(storage.checkpoints.last))
        #expect(state.adapter.parameters != TrainingRun(job).state.adapter.parameters)
    }

    @Test func `a run for peers only that loses them all leaves a checkpoint to resume`() throws {
        let job = try trainingJob()
        let storage = Storage(for: job)
        #expect(throws: TrainingError.tasks(.noWorker(nil))) {
            try train(job, deathCount: 3, retry: .unusableOrDisputedResults, storage)
        }
        let saved = try storage.format.decode(try #require(storage.checkpoints.last))
        #expect(try (1..<4).contains(saved.step) && trainAlone(job, from: saved) == trainAlone(job))
    }
}
