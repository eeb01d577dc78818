import Primitives
import Store
import Synchronization
import Tasks
import Tensors
import Transformers
import Wire

/// Runs embedding or reranking tasks with models from the local store. It never fetches a model,
/// and all threads share one loaded copy of each.
final class SequenceRunner: Sendable {
    /// How many embedding models or rerankers a worker keeps loaded, so that the tasks of two jobs
    /// can alternate.
    private static let loadedCount = 2

    private let purpose: SequenceModel.Purpose
    private let context: WorkloadContext
    /// The models that recent embedding or reranking tasks used, the latest first.
    private let loaded = Mutex<[(digest: Digest, model: SequenceModel)]>([])
    /// Held while a model loads, so that concurrent tasks don't each load a copy.
    private let loading = Mutex(())

    init(_ purpose: SequenceModel.Purpose, _ context: WorkloadContext) {
        self.purpose = purpose
        self.context = context
    }

    func refusal(of inquiry: TaskInquiry) -> TaskRefusal? {
        manifest(inquiry.program.digest) == nil ? .missingModel : nil
    }

    func releaseMemory() { loaded.withLock { $0 = [] } }

    func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome {
        do {
            guard let model = try model(task.description.program.digest, control) else {
                return .gaveUp("the task's model is not in the store")
            }
            return model.run(task.description, control: control)
        } catch {
            // The error may name local paths, which are not for the client.
            return control.isAbandoned ? .stopped : .gaveUp("the task's model can't be loaded")
        }
    }

    /// The manifest of a model that suits a worker's kind of task and is wholly in its store.
    private func manifest(_ digest: Digest) -> ModelManifest? {
        guard let stored = context.store.model(digest), stored.hasAllPieces,
            stored.sequencePurpose == purpose
        else { return nil }
        return stored.manifest
    }

    private func model(_ digest: Digest, _ control: TaskControl) throws -> SequenceModel? {
        if let model = recent(digest) { return model }
        return try loading.withLock { _ in
            if let model = recent(digest) { return model }
            guard let manifest = manifest(digest) else { return nil }
            let model = try SequenceModel(
                manifest, store: context.store, kernels: context.kernels, pool: control)
            loaded.withLock { $0 = [(digest, model)] + $0.prefix(Self.loadedCount - 1) }
            return model
        }
    }

    /// Looks a model up among those that a worker has loaded, and marks it as the latest used.
    private func recent(_ digest: Digest) -> SequenceModel? {
        loaded.withLock { models in
            guard let index = models.firstIndex(where: { $0.digest == digest }) else { return nil }
            models.insert(models.remove(at: index), at: 0)
            return models[0].model
        }
    }
}
