import Store
import Synchronization
import TextGeneration
import Transformers
import Wire

/// The stored model that drafts for a larger one unless the user chooses otherwise. It is loaded by
/// the first response that needs it.
final class StoredDrafter: Sendable {
    /// How many times as many multiply-adds per token a model must need as its draft model.
    private static let sizeRatio: UInt64 = 5

    private let store: ModelStore
    /// The models that may suit, going by their shapes, smallest first.
    private let candidates: [ModelManifest]
    private let loaded = Mutex<DraftModel??>(nil)

    /// Returns nil if no stored model may suit.
    init?(for target: ModelShape, in store: ModelStore) {
        self.store = store
        let limit = target.tokenWork / Self.sizeRatio
        candidates = store.models().compactMap { stored -> (work: UInt64, ModelManifest)? in
            // A recurrent state would have to be recomputed after every rejected draft.
            guard stored.hasAllPieces, let shape = try? ModelShape(decoding: stored.manifest.shape),
                shape.generatesText, !shape.hasRecurrentState, shape.tokenWork <= limit,
                TextModel.differByPadding(shape.vocabularySize, target.vocabularySize)
            else { return nil }
            return (shape.tokenWork, stored.manifest)
        }.sorted { $0.work < $1.work }.map(\.1)
        guard !candidates.isEmpty else { return nil }
    }

    /// The smallest candidate that loads and has the target's vocabulary. Reads from disk.
    func model(for target: TextModel) -> DraftModel? {
        loaded.withLock { loaded in
            if let loaded { return loaded }
            var found: DraftModel?
            for manifest in candidates where found == nil {
                guard let text = try? TextModel(manifest, store: store),
                    text.hasVocabulary(of: target)
                else { continue }
                found = try? DraftModel(text, store: store, isRequired: false)
            }
            loaded = .some(found)
            return found
        }
    }
}
