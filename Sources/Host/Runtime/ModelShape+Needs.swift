public import Placement
public import Primitives
public import Transformers

extension ModelShape {
    /// What layers of the given sizes need for a context. Nil if the model has another number.
    public func needs(ofLayers byteCounts: [UInt64], positionCount: Int, format: CacheFormat = .f16)
        -> [LayerNeeds]?
    {
        guard byteCounts.count == layerCount else { return nil }
        return zip(byteCounts.indices, layerWork).map { layer, work in
            let cache = RequestKVCache.byteCount(
                shape: self, layers: LayerRange(layer, layer + 1),
                positionCount: min(max(1, positionCount), contextLength), format: format)
            return LayerNeeds(
                byteCount: byteCounts[layer], weightCount: work.weightCount,
                cacheByteCount: lender(ofLayer: layer) == nil ? UInt64(cache) : 0)
        }
    }
}
