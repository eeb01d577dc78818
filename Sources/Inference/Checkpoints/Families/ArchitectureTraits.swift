/// The properties that GGUF files omit because llama.cpp infers them from the architecture's name.
/// They also apply to Hugging Face directories, which are translated to GGUF metadata.
public struct ArchitectureTraits: Sendable {
    /// An architecture's default feed-forward activation function.
    public enum Activation: Sendable { case silu, geluTanh, geluErf, clampedSilu }

    /// Another architecture with the same text layers. Any extra parts of a layer are detected from
    /// its tensors.
    public var sameAs: String?
    public var activation = Activation.silu
    /// Whether RoPE rotates adjacent dimensions, in GGUF order, rather than the two halves of a
    /// head.
    public var rotatesNeighbours = false
    /// Every n-th layer skips RoPE, or no layer if this is 0.
    public var unrotatedPeriod = 0
    /// Whether only sliding-window layers apply RoPE.
    public var rotatesOnlyInWindows = false

    // MARK: sliding windows and scores

    /// The default sliding window size.
    public var window = 0
    /// One in this many layers has full attention. If 0, every layer uses the sliding window.
    public var windowPeriod = 0
    /// Whether the full-attention layer comes first in each period rather than last.
    public var beginsWithoutWindow = false
    /// Whether sliding-window layers have their own RoPE base.
    public var hasLocalBase = false
    /// The default soft caps for attention scores and for logits, or 0 for none.
    public var attentionCap = 0.0
    public var logitCap = 0.0
    /// The factor applied to attention scores, overriding the metadata.
    public var attentionScale: Double?
    /// The layer count that identifies the family's largest model, which scales attention scores by
    /// 1 / sqrt(hiddenSize / headCount) instead of 1 / sqrt(headSize).
    public var largestLayerCount: Int?

    // MARK: scales, norms and layer types

    /// Whether token embeddings are multiplied by sqrt(hiddenSize).
    public var scalesEmbedding = false
    /// Whether logits are divided by the logit scale rather than multiplied.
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
    /// Whether layers without attention have only a short convolution.
    public var hasShortConvolutions = false
    /// Whether Gated DeltaNet's value head i uses key head i modulo the number of key heads.
    public var takesKeysInTurn = true

    // MARK: encoders

    /// Whether the model has bidirectional attention and does not generate text.
    public var isEncoder = false
    /// Whether norms follow the residual additions and the model has token type embeddings (BERT).
    public var normsSums = false
    /// Whether the model uses learned position embeddings instead of RoPE.
    public var learnsPositions = false

    init(_ set: (inout ArchitectureTraits) -> Void = { _ in }) { set(&self) }
}

extension Checkpoint {
    /// The checkpoint's architecture, after resolving `sameAs`, and that architecture's traits.
    public var traits: (architecture: String, traits: ArchitectureTraits) {
        let own = ModelFamilies.traits[architecture] ?? ArchitectureTraits()
        guard let name = own.sameAs else { return (architecture, own) }
        var traits = ModelFamilies.traits[name] ?? ArchitectureTraits()
        if own.isEncoder { traits.isEncoder = true }
        return (name, traits)
    }
}
