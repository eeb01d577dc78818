/// What GGUF files of an architecture mean without saying it, since llama.cpp knows it by the
/// architecture's name. Folders are read into the same words, so it holds for them as well.
public struct ArchitectureTraits: Sendable {
    public enum Activation: Sendable { case silu, geluTanh, geluErf, clampedSilu }

    /// Another architecture that has the same layers, as far as it reads text: tensors tell what
    /// else a layer has.
    public var sameAs: String?
    public var activation = Activation.silu
    /// Rotary embeddings turn neighbouring numbers, as GGUF has them, and not halves of a head.
    public var rotatesNeighbours = false
    /// Every n-th layer leaves queries and keys as they are; 0 for none.
    public var unrotatedPeriod = 0
    /// So do the layers without a window.
    public var rotatesOnlyInWindows = false

    // MARK: windows and scores

    /// The positions of a window.
    public var window = 0
    /// One of so many layers sees everything; 0 where all have the window.
    public var windowPeriod = 0
    /// That one is the first of them, not the last.
    public var beginsWithoutWindow = false
    /// Layers with a window rotate by a base of their own.
    public var hasLocalBase = false
    /// Soft caps of scores and of logits; 0 for none.
    public var attentionCap = 0.0
    public var logitCap = 0.0
    /// What scores are multiplied by, whatever the file says.
    public var attentionScale: Double?
    /// The largest model of the family, known by its number of layers, divides scores by the root
    /// of another number than the head's size.
    public var largestLayerCount: Int?

    // MARK: factors, norms and parts

    /// The embedding is multiplied by the root of its width.
    public var scalesEmbedding = false
    /// Logits are divided by their factor.
    public var dividesLogits = false
    /// Norms subtract the mean, although they have no bias that would tell it.
    public var hasLayerNorm = false
    /// The embedding is normed, without weights.
    public var normsEmbedding = false
    /// The epsilon of norms behind attention and feed-forward, where it is their own.
    public var postEpsilon: Float?
    public var normsValues = false
    /// Router, experts and the network beside them have norms of their own.
    public var expertsHaveNorms = false
    /// Layers without attention are convolutions and no more.
    public var hasShortConvolutions = false
    /// Value head i of a delta net reads key head i modulo their number.
    public var takesKeysInTurn = true

    // MARK: encoders

    /// Positions see later ones, and the model writes no text.
    public var isEncoder = false
    /// Norms stand behind the sums, and tokens are of kinds of segments (BERT).
    public var normsSums = false
    /// Positions are learnt, and not turned into rotations.
    public var learnsPositions = false

    init(_ set: (inout ArchitectureTraits) -> Void = { _ in }) { set(&self) }
}

extension Checkpoint {
    /// The name of the architecture whose layers it has, and what files of it leave out.
    public var traits: (architecture: String, traits: ArchitectureTraits) {
        let own = ModelFamilies.traits[architecture] ?? ArchitectureTraits()
        guard let name = own.sameAs else { return (architecture, own) }
        var traits = ModelFamilies.traits[name] ?? ArchitectureTraits()
        if own.isEncoder { traits.isEncoder = true }
        return (name, traits)
    }
}
