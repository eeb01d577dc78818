import Chats
public import MeshSession
import Runtime
public import Store
import Synchronization
import Tasks
public import Tensors
import Transformers
public import Wire
public import Workloads

/// Finds embedding models and rerankers in the local store, and keeps the latest of each loaded.
public final class SequenceCatalog: Sendable {
    private let store: ModelStore
    private let kernels: Kernels
    private let threadCount: Int
    private let loaded = Mutex<[SequenceModel.Purpose: OpenedSequenceModel]>([:])

    private let damage: Mutex<DamageWatch>

    public init(_ store: ModelStore, threadCount: Int, kernels: Kernels) {
        self.store = store
        damage = Mutex(DamageWatch(store))
        self.kernels = kernels
        self.threadCount = threadCount
    }

    /// Creates the catalog of a client's store.
    public convenience init(_ settings: ClientSettings) {
        self.init(
            settings.store, threadCount: settings.loop.threadCount, kernels: settings.loop.kernels)
    }

    /// Loads the embedding model or reranker that a request names. Throws if it is not in the
    /// store, has another purpose, or is not allowed.
    ///
    /// - Parameter isAllowed: Whether the request may use a model.
    public func model(
        named name: String, for purpose: SequenceModel.Purpose,
        isAllowed: (ModelManifest) -> Bool = { _ in true }
    ) throws(SequenceError) -> OpenedSequenceModel {
        if !damage.withLock({ $0.takeNews().isEmpty }) { loaded.withLock { $0 = [:] } }
        let stored = try find(name, purpose, isAllowed)
        let manifest = stored.manifest
        guard isAllowed(manifest) else { throw .notAllowed }
        guard !manifest.isDraftHead else { throw .invalid(.draftHead(manifest.name)) }
        guard stored.sequencePurpose == purpose else {
            throw .wrongPurpose(
                model: manifest.name, actual: stored.sequencePurpose, wanted: purpose,
                others: models(for: purpose).map(\.manifest).filter(isAllowed).map(\.name))
        }
        if let model = loaded.withLock({ $0[purpose] }), model.program.digest == manifest.digest,
            !model.isSuspect
        {
            return model
        }
        do {
            let model = try OpenedSequenceModel(
                manifest, purpose, store: store, kernels: kernels, threadCount: threadCount)
            loaded.withLock { $0[purpose] = model }
            return model
        } catch {
            let reason = (error as? ModelError).map { ModelStore.sentence(of: $0) + "." }
            throw .unloadable(model: manifest.name, reason: reason ?? "\(error)")
        }
    }

    /// Whether a request names a model that is missing from the store, or incomplete.
    public func lacks(_ name: String) -> Bool {
        !name.isEmpty && store.models(meantBy: name).first?.hasAllPieces != true
    }

    private func find(
        _ name: String, _ purpose: SequenceModel.Purpose, _ isAllowed: (ModelManifest) -> Bool
    ) throws(SequenceError) -> StoredModel {
        // A llama.cpp server has one model, so its clients need not name it.
        if name.isEmpty {
            let allowed = models(for: purpose).filter { isAllowed($0.manifest) }
            if allowed.count == 1 { return allowed[0] }
        }
        if let stored = store.models(meantBy: name).first, stored.hasAllPieces { return stored }
        // The error lists only models of the right purpose, although there may well be others.
        let names = models(for: purpose).map(\.manifest.name)
        throw names.isEmpty
            ? .noModel(name: name, purpose) : .invalid(.unknownModel(name: name, available: names))
    }

    private func models(for purpose: SequenceModel.Purpose) -> [StoredModel] {
        store.models().filter {
            $0.hasAllPieces && $0.sequencePurpose == purpose && $0.supersededBy == nil
        }
    }
}
