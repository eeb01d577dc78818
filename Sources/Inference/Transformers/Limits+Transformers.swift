import Primitives

/// Limits on the inputs that an embedding model or a reranker computes in one forward pass.
extension Limits {
    /// The number of inputs in one batch. Each has a KV cache of its own.
    static let pooledInputCount = 16
    /// The number of tokens per thread that inputs are combined up to. A longer input runs alone.
    /// Larger batches are no faster, because their activations outgrow the L2 cache.
    static let pooledTokenCountPerThread = 128
}
