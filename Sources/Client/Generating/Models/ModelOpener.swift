import MeshNode
import MeshSession
import Platform
import Runtime
import Store
import Synchronization
import TextGeneration
import Transformers
import Wire

/// Opens stored models for a client, together with their source of draft tokens and any layers that
/// must run in this process. It reads from disk, so it runs on a worker thread.
struct ModelOpener: Sendable {
    let settings: AnswerSettings
    let pool: ThreadPool

    func open(_ name: String) throws(OpenFailure) -> OpenedModel {
        if settings.session.isAlone, EmbeddedModel.isMeant(by: name) {
            // No peer can supply a missing piece, but the program contains them all.
            try usable {
                try EmbeddedModel.add(to: settings.session.store, keys: settings.session.storeKeys)
            }
        }
        if settings.session.loop.node.curatedSwarm != nil, EmbeddedModel.isMeant(by: name) {
            throw .notStored(others: [])
        }
        var model = try settings.session.store.open(
            name, keys: settings.session.storeKeys, templates: settings.chatTemplates)
        model.draft = try draft(for: model.text)
        let (shape, store) = (model.text.shape, settings.session.store)
        let warn = settings.session.loop.warn
        model.storedDrafter = StoredDrafter(in: store, warn: warn) { $0.mayDraft(for: shape) }
        if shape.architecture.hasDraftHeads {
            model.storedHead = StoredDrafter(in: store, warn: warn) { $0.isDraftHead(of: shape) }
        }
        model.localLayers = try localLayers(of: model)
        return model
    }

    private func draft(for model: TextModel) throws(OpenFailure) -> DraftSource {
        guard case .model(let small) = settings.draft else { return settings.draft }
        guard let reason = small.mismatch(with: model) else {
            small.isRequired.store(false, ordering: .relaxed)
            return settings.draft
        }
        let problem =
            "\(small.manifest.name) cannot draft for \(model.manifest.name) because \(reason)"
        guard !small.isRequired.load(ordering: .relaxed) else {
            throw .unusable(problem + ". Choose another --draft.")
        }
        settings.session.loop.warn(problem + "; using --draft auto for that model")
        return .automatic
    }

    /// Loads or verifies the layers of a model that `--private` or `--alone` keeps in this process.
    /// Throws if some have to be downloaded first.
    private func localLayers(of model: OpenedModel) throws(OpenFailure) -> LocalLayers {
        let manifest = model.text.manifest
        let (count, all) = (try localLayerCount(of: model.text), manifest.layerCount)
        guard count > 0 else { return .none }
        let missing = (0..<all).filter { $0 < count || $0 >= all - count }.map { $0 + 1 }
            .filter { model.pieces[$0] != .complete }
        guard missing.isEmpty else {
            throw settings.session.isAlone
                ? .notStored(others: settings.session.store.textModelNames)
                : .layersMissing(model.signed, model.pieces, indices: missing)
        }
        return try usable {
            guard 2 * count < all else {
                // The node loads them again, but would not say why a piece is unusable.
                _ = try LocalGeneration.load(model.text, store: settings.session.store)
                return .all
            }
            return .ends(
                try PrivateLayers(
                    count: count, of: manifest, in: settings.session.store,
                    kernels: settings.session.loop.kernels,
                    pool: pool, cacheByteLimit: settings.session.loop.cacheByteLimit))
        }
    }

    /// The number of layers at each end of a model that run in this process.
    private func localLayerCount(of model: TextModel) throws(OpenFailure) -> Int {
        let all = model.manifest.layerCount
        guard !settings.session.isAlone else { return all }
        let count: Int
        switch settings.session.privateLayerCount {
        case .none: return 0
        case .local(let wanted), .trusted(let wanted): count = wanted
        case .fitting:
            let largest = model.manifest.layerPieces.map(\.byteCount).max() ?? 1
            count = min(all, max(1, Int(MachineMemory.byteCount / 4 / max(1, largest))))
        }
        let (needed, name) = (model.shape.tokenLayerCount, model.manifest.name)
        guard 2 * count >= all || count >= needed else {
            let reason =
                needed == all
                ? "Every layer of \(name) receives the tokens, so all layers must be private"
                : "The first \(needed) layers of \(name) receive the tokens, and must be private"
            throw .unusable("\(reason). Use --private-layers \(needed).")
        }
        return settings.session.audience(of: .privateLayers) == .thisComputer ? count : 0
    }

    private func usable<Value>(_ body: () throws -> Value) throws(OpenFailure) -> Value {
        do { return try body() } catch { throw .unusable("\(error)") }
    }
}
