public import Transformers
import Wire

extension ModelStore {
    /// The complete models whose shapes suit, in order of their arithmetic per token.
    public func cheapestModels(where suits: (ModelShape) -> Bool) -> [StoredModel] {
        models().compactMap { stored -> (work: UInt64, StoredModel)? in
            guard stored.hasAllPieces, let shape = try? ModelShape(decoding: stored.manifest.shape),
                suits(shape)
            else { return nil }
            return (shape.tokenWork, stored)
        }.sorted { $0.work < $1.work }.map(\.1)
    }
}
