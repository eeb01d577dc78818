import Adapters
import Platform
import Primitives
import Store
import Synchronization
public import Tasks
import Tensors
import Training
import Transformers
import Wire

/// The kind of task that computes a LoRA adapter's loss and gradient on some examples.
/// `TrainingTask` defines its parameters and output.
public final class TrainingWorkload: Workload {
    public static let kind = TaskKind(5)

    /// The memory that a running task has been granted.
    private struct Grant: Equatable {
        let model: Digest
        let weightByteCount: Int
        let byteCount: Int
    }

    private let context: WorkloadContext
    /// The model that the latest task used. The lock is held while a model loads, so that
    /// concurrent tasks don't each verify it.
    private let loaded = Mutex<(digest: Digest, model: TrainableModel)?>(nil)
    private let grants = Mutex<[Grant]>([])
    private let returnedGrants = Wakeup()

    public init(_ context: WorkloadContext) { self.context = context }

    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? {
        guard let manifest = manifest(inquiry.program.digest) else { return .missingModel }
        return Self.weightByteCount(manifest) < context.memoryByteLimit ?? .max ? nil : .unsupported
    }

    public func releaseMemory() { _ = loaded.withLockIfAvailable { $0 = nil } }

    public func run(_ bundle: TaskBundle, control: TaskControl) -> TaskOutcome {
        guard let manifest = manifest(bundle.description.program.digest),
            let model = model(manifest, control)
        else { return control.isAbandoned ? .stopped : .gaveUp("the task's model can't be loaded") }
        guard
            let task = try? TrainingTask(
                decoding: bundle.description.parameters, shape: model.shape),
            case let layout = AdapterLayout(
                shape: model.shape, rank: task.rank, targets: task.targets),
            (1...Limits.adapterParameterCount).contains(layout.parameterCount),
            bundle.inputs.map(\.bytes.count) == [2 * layout.parameterCount],
            BFloat16Array.isFinite(bundle.inputs[0].bytes[...])
        else { return Self.failure(.invalid) }
        let wanted = model.memory(for: task.work, layout: layout)
        let needed = Self.weightByteCount(manifest) + wanted.limited(to: 0).byteCount
        guard needed <= control.memoryByteLimit else {
            return .gaveUp(
                "it needs \(needed >> 20 + 1) MiB of memory, but its node offers "
                    + "\(control.memoryByteLimit >> 20) MiB")
        }
        guard let (memory, grant) = reserve(wanted, manifest, control) else { return .stopped }
        defer {
            grants.withLock { all in all.firstIndex(of: grant).map { _ = all.remove(at: $0) } }
            returnedGrants.signal()
        }
        let parameters = BFloat16Array.decode(bundle.inputs[0].bytes[...])
        guard
            let (loss, numbers) = model.run(
                task.work, Adapter(layout: layout, alpha: task.alpha, parameters: parameters),
                memory: memory, kernels: context.kernels, pool: control)
        else { return .stopped }
        guard let output = TrainingTask.output(loss: loss, numbers: numbers) else {
            return Self.failure(.notFinite)
        }
        return .finished(TaskResult(work: task.work.multiplyAdds(in: model.shape), output: output))
    }

    private static func failure(_ status: SequenceTask.Status) -> TaskOutcome {
        .finished(TaskResult(status: status.rawValue, work: 0))
    }

    // MARK: memory

    private static func weightByteCount(_ manifest: ModelManifest) -> Int {
        manifest.pieces[...manifest.layerCount].reduce(0) { $0 + Int($1.byteCount) }
    }

    /// Waits until the other tasks leave enough memory. A task takes at most half of what is free,
    /// so that the next one can start too. Returns nil if the task is stopped first.
    private func reserve(
        _ wanted: TrainingMemory, _ manifest: ModelManifest, _ control: TaskControl
    ) -> (TrainingMemory, Grant)? {
        let weights = Self.weightByteCount(manifest)
        while control.waitWhilePaused() {
            let (granted, count) = grants.withLock { all -> ((TrainingMemory, Grant)?, Int) in
                // Tasks with the same model share its weights.
                var models: Set = [manifest.digest]
                let free = all.reduce(control.memoryByteLimit - weights) {
                    $0 - $1.byteCount - (models.insert($1.model).inserted ? $1.weightByteCount : 0)
                }
                let memory = wanted.limited(to: free / 2)
                guard memory.byteCount <= free else { return (nil, all.count) }
                let grant = Grant(
                    model: manifest.digest, weightByteCount: weights, byteCount: memory.byteCount)
                all.append(grant)
                return ((memory, grant), all.count)
            }
            if let granted { return granted }
            returnedGrants.wait(until: SystemClock.now() + .milliseconds(50)) {
                grants.withLock { $0.count } != count
            }
        }
        return nil
    }

    // MARK: models

    /// The manifest of a model that can be fine-tuned and whose layers are all in the store.
    private func manifest(_ digest: Digest) -> ModelManifest? {
        guard let stored = context.store.model(digest),
            stored.isComplete[...stored.manifest.layerCount].allSatisfy({ $0 }),
            let shape = try? ModelShape(decoding: stored.manifest.shape),
            TrainableModel.obstacle(in: shape) == nil
        else { return nil }
        return stored.manifest
    }

    private func model(_ manifest: ModelManifest, _ control: TaskControl) -> TrainableModel? {
        loaded.withLock { loaded in
            guard loaded?.digest != manifest.digest else { return loaded?.model }
            let pieces = manifest.pieces[...manifest.layerCount].compactMap {
                control.isAbandoned ? nil : try? context.store.readPiece($0)
            }
            let model = try? TrainableModel(
                shape: ModelShape(decoding: manifest.shape), pieces: pieces)
            loaded = model.map { (manifest.digest, $0) }
            return model
        }
    }
}
