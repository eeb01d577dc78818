import Primitives
import Tensors

/// What a layer with sparse attention caches for each position. Everything is stored as rows, and
/// is only ever appended, so truncation, prefix sharing and migration work as in any other model.
enum SparseCache: Int, CaseIterable {
    /// With compressed attention, the entries, each at the last position of its group.
    case keys
    case values
    /// At the last position of a group, the group's key. At the others, the sum of the group's
    /// unnormalized keys so far, if the key is their mean.
    case indexerKeys
    /// The RoPE cosines and sines of the group's first token, which an image may have shifted.
    case angles

    /// The index in a stage's KV cache of this part of one of its layers.
    func index(_ layer: Int, in layers: LayerRange) -> Int { rawValue * layers.count + layer }

    /// The layout of this part, for a layer that would otherwise cache `heads`.
    func heads(in layer: Int, _ heads: CachedHeads, _ shape: ModelShape) -> CachedHeads {
        guard heads.count > 0 else { return .none }
        if shape.attendsFully(layer: layer) { return self == .keys ? heads : .none }
        let indexer = shape.indexer(ofLayer: layer)
        let size =
            switch self {
            case .keys: heads.keySize
            case .values: shape.cachesValuesApart ? heads.valueSize : 0
            case .indexerKeys:
                shape.termCount * (indexer?.headSize ?? shape.sharedEntries?.headSize ?? 0)
            case .angles:
                indexer?.keys == .mean && indexer?.groupSize != 1
                    ? shape.termCount * shape.rotatedSize : 0
            }
        let count = self == .keys || self == .values ? heads.count : 1
        let groupSize =
            switch self {
            case .keys: shape.attention.compressed?.groupSizes[layer] ?? 1
            case .indexerKeys:
                indexer?.pooling?.groupSize ?? shape.attention.compressed?.groupSizes[layer] ?? 1
            case .values, .angles: 1
            }
        return size > 0 && groupSize > 0
            ? .rows(count: count, size: size, groupSize: groupSize) : .none
    }
}

extension ModelShape {
    /// Whether sparse attention caches values of their own. In latent attention with one term, each
    /// value is the start of its key, and in compressed attention all of it.
    var cachesValuesApart: Bool {
        attention.compressed == nil && (attention.latent == nil || usesTwoTerms)
    }
}
