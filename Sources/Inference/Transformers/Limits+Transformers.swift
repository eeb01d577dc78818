import Primitives

/// Limits on the inputs that an embedding model or a reranker computes in one forward pass.
extension Limits {
    /// The number of inputs in one batch. Each has a KV cache of its own.
    static let pooledInputCount = 16
    /// The number of tokens per thread that inputs are combined up to. A longer input runs alone.
    /// Larger batches are no faster, because their activations outgrow the L2 cache.
    static let pooledTokenCountPerThread = 128
}

/// Limits on a model's hyperparameters. A model that exceeds one is rejected.
extension Limits {
    /// The number of parallel residual streams. Published models have 4.
    static let streamCount = 16
    /// The number of an indexer's heads, and of the positions that it selects. Published models
    /// have up to 64 and 2,048.
    static let indexerHeadCount = 256
    static let indexerBudget = 1 << 15
    /// The positions in a pooled group, and in the window of compressed attention. Published models
    /// have up to 128.
    static let recentRowCount = 1_024
    /// The distances that have a position bias of their own. Published models have 1,024.
    static let biasedDistanceCount = 1 << 14
    /// The rounds that balance a hyper-connection. Published models have 20.
    static let balancingRoundCount = 256
    /// The length of the longest n-gram with an embedding, the number of layers that add such
    /// embeddings, and the number of all their heads. Published models have up to 4, 2 and 48.
    static let ngramLayerCount = 8
    static let ngramLength = 8
    static let ngramHeadCount = 256
    /// The number of weights in an n-gram table. The largest published one has 0.72 of this.
    static let ngramWeightCount = 1 << 38
}
