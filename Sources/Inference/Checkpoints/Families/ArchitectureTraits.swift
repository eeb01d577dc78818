/// The properties that GGUF files omit because llama.cpp infers them from the architecture's name.
/// They also apply to Hugging Face directories, which are translated to GGUF metadata.
public struct ArchitectureTraits: Sendable {
    /// An architecture's default feed-forward activation function.
    public enum Activation: Sendable { case silu, geluTanh, geluErf, clampedSilu, squaredRelu }

    /// The name of another GGUF architecture that has the same text layers, and that this one runs
    /// as. Any extra parts of a layer are detected from its tensors.
    public var sameAs: String?
    public var activation = Activation.silu
    /// Whether RoPE rotates adjacent dimensions, in GGUF order, rather than the two halves of a
    /// head.
    public var rotatesNeighbours = false
    /// Whether any layer applies RoPE.
    public var isRotated = true
    /// The period of the layers without RoPE: every n-th layer skips it, or none if this is 0.
    public var unrotatedPeriod = 0
    /// Whether only sliding-window layers apply RoPE.
    public var rotatesOnlyInWindows = false

    // MARK: sliding windows and scores

    /// The sliding attention window's size if the GGUF metadata omits it, or 0 for no window.
    public var window = 0
    /// The period of the attention pattern: one in this many layers has full attention, and the
    /// rest use a sliding window. If 0, every layer uses the window.
    public var windowPeriod = 0
    /// Whether each repeating group of layers has its full-attention layer before its
    /// sliding-window layers rather than after them.
    public var beginsWithoutWindow = false
    /// Whether sliding-window layers have their own RoPE base.
    public var hasLocalBase = false
    /// The default soft caps for attention scores and for logits, or 0 for none.
    public var attentionCap = 0.0
    public var logitCap = 0.0
    /// A fixed factor for attention scores, which overrides the one in the GGUF metadata.
    public var attentionScale: Double?
    /// The layer count that identifies the family's largest model, which scales attention scores by
    /// 1 / sqrt(hiddenSize / headCount) instead of 1 / sqrt(headSize).
    public var largestLayerCount: Int?

    // MARK: scales, norms and layer types

    /// Whether token embeddings are multiplied by sqrt(hiddenSize).
    public var scalesEmbedding = false
    /// Whether logits are divided by the metadata's `logit_scale` rather than multiplied by it.
    public var dividesLogits = false
    /// Whether the norms are LayerNorm even though they have no bias tensor to show it.
    public var hasLayerNorm = false
    /// Whether token embeddings pass through a weightless norm.
    public var normsEmbedding = false
    /// The epsilon of the post-attention and post-feed-forward norms, if it differs from that of
    /// the other norms.
    public var postEpsilon: Float?
    public var normsValues = false
    /// Whether the router, routed experts and shared expert have their own norms.
    public var expertsHaveNorms = false
    /// Whether routing weights are sigmoids even without a selection bias to show it.
    public var routesWithSigmoid = false
    /// Whether each block computes the weights with which the next one reads the residual streams.
    public var delaysStreamWeights = false
    /// Whether layers without attention mix tokens with only a short convolution (LFM 2).
    public var hasShortConvolutions = false
    /// Whether the `ssm` metadata describes Mamba-2 layers, if there are any, not Gated DeltaNet.
    public var mayHaveMamba = false
    /// Whether a checkpoint's blocks are each either a token mixer or a feed-forward network.
    public var hasSingleBlocks = false
    /// Whether Gated DeltaNet's value head i uses key head i modulo the number of key heads.
    public var takesKeysInTurn = true
    /// Whether Gated DeltaNet's output gate is a sigmoid rather than SiLU.
    public var gatesWithSigmoid = false

    // MARK: sparse attention

    /// The number of positions that the indexer selects together, if the metadata omits it.
    public var indexerGroupSize = 1
    /// Whether the indexer's RoPE rotates adjacent dimensions.
    public var indexerRotatesNeighbours = false
    /// The layers that select positions in early GGUF files, which give every layer an indexer. In
    /// a model with at least this context length, they are those up to `first`, and then one in
    /// each `period`.
    public var unstatedReuse: (contextLength: Int, first: Int, period: Int)?

    // MARK: images

    /// The layers in which an image's tokens may attend to the later tokens of that image.
    public enum ImageAttention: Sendable { case causal, windowedLayers, allLayers }

    public var imageAttention = ImageAttention.causal
    /// Whether the sections of multi-axis RoPE follow each other instead of taking turns.
    public var hasConsecutiveAxes = false

    // MARK: encoders

    /// Whether the model has bidirectional attention and does not generate text.
    public var isEncoder = false
    /// Whether norms follow the residual additions and the model has token type embeddings (BERT).
    public var normsSums = false
    /// Whether the model uses learned position embeddings instead of RoPE.
    public var learnsPositions = false
    /// Whether attention scores get a learned bias for the distance between tokens (MPNet).
    public var hasPositionBias = false

    init(_ set: (inout ArchitectureTraits) -> Void = { _ in }) { set(&self) }
}

extension ArchitectureTraits {
    /// Resolves an architecture's name to the one that it runs as, with that one's properties.
    static func resolve(_ architecture: String) -> (architecture: String, traits: Self) {
        let own = ModelFamilies.traits[architecture] ?? ArchitectureTraits()
        guard let name = own.sameAs else { return (architecture, own) }
        var traits = ModelFamilies.traits[name] ?? ArchitectureTraits()
        if own.isEncoder { traits.isEncoder = true }
        traits.indexerRotatesNeighbours = own.indexerRotatesNeighbours
        traits.unstatedReuse = own.unstatedReuse
        return (name, traits)
    }
}

extension Checkpoint {
    /// The architecture that a checkpoint runs as, after resolving aliases, and the properties that
    /// GGUF files of that architecture leave implicit.
    public var traits: (architecture: String, traits: ArchitectureTraits) {
        ArchitectureTraits.resolve(architecture)
    }
}
