import Primitives
import Store
import Synchronization
import TextGeneration
import Transformers
import Wire

/// The stored model or draft head that drafts for a larger model unless the user chooses otherwise.
/// It is loaded by the first response that needs it.
final class StoredDrafter: Sendable {
    /// How often the store is searched at most.
    private static let searchInterval = Interval.seconds(5)

    private struct State {
        var model: DraftModel?
        /// The models that may suit and have yet to be loaded, cheapest first.
        var candidates: [StoredModel] = []
        /// The models that have failed, and whether each had all its pieces then.
        var unsuitable: [Digest: Bool] = [:]
        var searchAt = Instant.origin
    }

    private let suits: @Sendable (ModelShape) -> Bool
    private let store: ModelStore
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    init(
        in store: ModelStore, warn: @escaping @Sendable (String) -> Void,
        where suits: @escaping @Sendable (ModelShape) -> Bool
    ) {
        (self.suits, self.store, self.warn) = (suits, store, warn)
    }

    /// The shape of the best stored model that may suit. Notices models that come and go.
    func shape(at now: Instant) -> ModelShape? {
        if state.withLock({ now >= $0.searchAt }) {
            let found = store.cheapestModels(where: suits)
            state.withLock { state in
                state.candidates = found.filter {
                    state.unsuitable[$0.manifest.digest] != $0.hasAllPieces
                }
                state.searchAt = now + Self.searchInterval
                let loaded = state.model?.manifest.digest
                if !found.contains(where: { $0.manifest.digest == loaded }) { state.model = nil }
            }
        }
        let best = state.withLock { $0.model?.manifest ?? $0.candidates.first?.manifest }
        return best.flatMap { try? ModelShape(decoding: $0.shape) }
    }

    /// The cheapest candidate that loads and suits the target. Reads from disk, and is
    /// called on one thread only.
    func model(for target: TextModel) -> DraftModel? {
        while let stored = state.withLock({ $0.model == nil ? $0.candidates.first : nil }) {
            let manifest = stored.manifest
            var model: DraftModel?
            do {
                let loaded = try DraftModel(manifest, store: store, isRequired: false)
                if loaded.mismatch(with: target) == nil { model = loaded }
            } catch {
                warn("\(manifest.name) cannot draft for \(target.manifest.name): \(error)")
            }
            state.withLock { state in
                state.model = model
                state.candidates.removeAll { $0.manifest.digest == manifest.digest }
                if model == nil { state.unsuitable[manifest.digest] = stored.hasAllPieces }
            }
        }
        return state.withLock { $0.model }
    }
}
