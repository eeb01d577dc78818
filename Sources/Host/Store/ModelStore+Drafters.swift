public import Transformers
import Wire

extension ModelStore {
    /// The complete models that may draft for `target`, going by their shapes, cheapest first.
    public func drafters(for target: ModelShape) -> [StoredModel] {
        models().compactMap { stored -> (work: UInt64, StoredModel)? in
            guard stored.hasAllPieces, let shape = try? ModelShape(decoding: stored.manifest.shape),
                shape.mayDraft(for: target)
            else { return nil }
            return (shape.tokenWork, stored)
        }.sorted { $0.work < $1.work }.map(\.1)
    }
}
