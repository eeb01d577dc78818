import Primitives
import Store
import Synchronization
import TextGeneration
import Transformers
import Wire

/// The stored model that drafts for a larger one unless the user chooses otherwise. It is loaded by
/// the first response that needs it.
final class StoredDrafter: Sendable {
    /// How often the store is searched at most.
    private static let searchInterval = Interval.seconds(5)

    private struct State {
        var model: DraftModel?
        /// The models that may suit and have yet to be loaded, cheapest first.
        var candidates: [ModelManifest] = []
        var unsuitable: Set<Digest> = []
        var searchAt = Instant.origin
    }

    private let target: ModelShape
    private let store: ModelStore
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    init(for target: ModelShape, in store: ModelStore, warn: @escaping @Sendable (String) -> Void) {
        (self.target, self.store, self.warn) = (target, store, warn)
    }

    /// Whether the store has a model that may suit. Notices models that were pulled or removed.
    func mayExist(at now: Instant) -> Bool {
        let (exists, isDue) = state.withLock {
            ($0.model != nil || !$0.candidates.isEmpty, now >= $0.searchAt)
        }
        guard isDue else { return exists }
        let found = store.drafters(for: target).map(\.manifest)
        return state.withLock { state in
            state.candidates = found.filter { !state.unsuitable.contains($0.digest) }
            state.searchAt = now + Self.searchInterval
            let loaded = state.model?.text.manifest.digest
            if !found.contains(where: { $0.digest == loaded }) { state.model = nil }
            return !state.candidates.isEmpty
        }
    }

    /// The cheapest candidate that loads and has the target's vocabulary. Reads from disk, and is
    /// called on one thread only.
    func model(for target: TextModel) -> DraftModel? {
        while let manifest = state.withLock({ $0.model == nil ? $0.candidates.first : nil }) {
            var model: DraftModel?
            do {
                let text = try TextModel(manifest, store: store)
                if text.hasVocabulary(of: target) {
                    model = try DraftModel(text, store: store, isRequired: false)
                }
            } catch {
                warn("\(manifest.name) cannot draft for \(target.manifest.name): \(error)")
            }
            state.withLock { state in
                state.model = model
                state.candidates.removeAll { $0.digest == manifest.digest }
                if model == nil { state.unsuitable.insert(manifest.digest) }
            }
        }
        return state.withLock { $0.model }
    }
}
