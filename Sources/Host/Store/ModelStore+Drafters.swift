public import Transformers
import Wire

extension ModelStore {
    /// The models whose shapes suit, in order of their arithmetic per token. Incomplete ones are
    /// left out, except for draft heads, which nothing but damage leaves so.
    public func cheapestModels(where suits: (ModelShape) -> Bool) -> [StoredModel] {
        models().compactMap { stored -> (work: UInt64, StoredModel)? in
            guard let shape = try? ModelShape(decoding: stored.manifest.shape),
                stored.hasAllPieces || shape.isDraftHead, suits(shape)
            else { return nil }
            return (shape.tokenWork, stored)
        }.sorted { $0.work < $1.work }.map(\.1)
    }
}
