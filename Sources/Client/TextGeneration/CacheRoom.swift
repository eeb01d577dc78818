import Identity
public import MeshNode
import Pipelines
public import Primitives
public import Transformers
import Wire

/// The memory that the holders of a model's layers have for KV caches, which can limit a request to
/// fewer tokens than the model's context.
public struct CacheRoom: Sendable {
    /// Each node's layers and memory. The memory of older nodes is not known.
    private var offers: [(layers: LayerRange, byteCount: Int?)]

    /// The nodes that a node knows to hold layers of a model.
    public init(of model: Digest, knownTo node: borrowing Node) {
        offers = node.workingStates.compactMap { signed in
            signed.state.holding(of: model).map { ($0.layers, signed.record.cacheByteCount) }
        }.filter { !$0.layers.isEmpty }
    }

    /// One computer that runs all layers.
    public init(_ shape: ModelShape, byteCount: Int) { offers = [(shape.layers, byteCount)] }

    init(_ chain: [StageAssignment]) {
        offers = chain.map { ($0.layers, $0.record.cacheByteCount) }
    }

    /// The most tokens that a request can have, if it is alone and each node runs all its layers.
    /// Nil if no node holds any.
    public func positionCount(_ shape: ModelShape, format: CacheFormat) -> Int? {
        let counts = offers.filter { shape.layers.contains($0.layers) }.map { layers, byteCount in
            (layers, byteCount.map { Self.positionCount(shape, layers, format, $0) })
        }
        return shape.layers.range.compactMap { layer in
            counts.filter { $0.0.contains(layer) }.map { $0.1 ?? shape.contextLength }.max()
        }.min()
    }

    private static func positionCount(
        _ shape: ModelShape, _ layers: LayerRange, _ format: CacheFormat, _ byteCount: Int
    ) -> Int {
        var (fitting, beyond) = (0, shape.contextLength + 1)
        while beyond - fitting > 1 {
            let count = (fitting + beyond) / 2
            let needed = RequestKVCache.byteCount(
                shape: shape, layers: layers, positionCount: count, format: format)
            if needed <= byteCount { fitting = count } else { beyond = count }
        }
        return fitting
    }
}
