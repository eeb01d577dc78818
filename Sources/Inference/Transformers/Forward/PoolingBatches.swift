import Primitives
import Tensors

/// Divides the inputs of an embedding model or a reranker into batches, in order. The inputs of a
/// batch are concatenated without padding, so their lengths need not be similar.
struct PoolingBatches {
    private(set) var ranges: [Range<Int>] = []
    /// The number of tokens in the largest batch.
    private(set) var rowCountMaximum = 0

    init(_ inputs: [RerankInput], threadCount: Int) {
        let limit = min(Limits.rowsPerStep, Limits.pooledTokenCountPerThread * threadCount)
        var (start, rowCount) = (0, 0)
        for (index, input) in inputs.enumerated() {
            let isFull =
                rowCount + input.ids.count > limit || index - start == Limits.pooledInputCount
            if isFull, index > start {
                ranges.append(start..<index)
                (start, rowCount) = (index, 0)
            }
            rowCount += input.ids.count
            rowCountMaximum = max(rowCountMaximum, rowCount)
        }
        if start < inputs.count { ranges.append(start..<inputs.count) }
    }
}

/// The memory that the batches of one call to an embedding model or a reranker take turns with.
struct PoolingBuffers: ~Copyable {
    /// A batch's activations, (tokens, rowSize).
    var hidden: FloatBuffer
    var scratch: ForwardScratch
    /// An encoder's learned position embeddings in Float32, as far as the longest input reaches.
    var positions = FloatBuffer(count: 0)
    /// An encoder's KV caches for short inputs, by whether a layer has a sliding window and then by
    /// the input's place in its batch.
    private var caches: [Bool: [RequestKVCache]] = [:]
    private let shape: ModelShape
    /// The capacity of the KV caches that are reused. It stays within the context length before
    /// RoPE scaling, because a cache's capacity selects the LongRoPE factors.
    private let capacity: Int

    init(shape: ModelShape, rowCountMaximum: Int) {
        self.shape = shape
        hidden = FloatBuffer(count: rowCountMaximum * shape.rowSize)
        scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCountMaximum)
        let original = shape.rotation.originalContextLength
        capacity = min(rowCountMaximum, Limits.rowsPerStep, original > 0 ? original : .max)
    }

    /// Returns an empty KV cache for each input of a batch, for an encoder's layer and all others
    /// that attend like it.
    mutating func emptyCaches(for inputs: ArraySlice<RerankInput>, layer: Int) -> [RequestKVCache] {
        func makeCache(capacity: Int) -> RequestKVCache {
            RequestKVCache(shape: shape, layers: LayerRange(layer, layer + 1), capacity: capacity)
        }
        let hasWindow = shape.attention.hasWindow(layer: layer)
        var kept = caches[hasWindow] ?? []
        while kept.count < inputs.count { kept.append(makeCache(capacity: capacity)) }
        caches[hasWindow] = kept
        for cache in kept { cache.truncate(to: 0) }
        return zip(inputs, kept).map { input, cache in
            input.ids.count <= capacity ? cache : makeCache(capacity: input.ids.count)
        }
    }
}
