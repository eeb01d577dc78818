public import Tensors

/// A model's hyperparameters before validation. `ModelShape` is the validated form.
public struct UncheckedShape: Hashable, Sendable {
    /// The model's family, which is informational only and does not affect the forward pass.
    public var architecture: Architecture
    public var layerCount: Int
    /// Width of the residual stream, or of each if there are several.
    public var hiddenSize: Int
    public var vocabularySize: Int
    /// The context length that the model was trained for. Requests never exceed it.
    public var contextLength: Int
    /// The factor applied to token embeddings.
    public var embeddingScale: Float = 1
    public var norms: ModelShape.Norms
    public var attention: ModelShape.Attention
    public var rotation: ModelShape.Rotation
    public var feedForward: ModelShape.FeedForward
    /// Whether attention and feed-forward run in parallel on the output of a single norm (Phi 2).
    public var isParallel = false
    /// The layers that keep a fixed-size state instead of a KV cache, or nil if there are none.
    public var recurrence: ModelShape.Recurrence?
    /// The factor applied to the attention and feed-forward outputs before the residual addition.
    public var residualScale: Float = 1
    /// Whether each layer multiplies its entire output by a learned scalar (Gemma 4).
    public var scalesLayers = false
    /// The size of each per-layer embedding, or 0 if the model has none (Gemma 4 E).
    public var layerInputSize = 0
    public var head: ModelShape.OutputHead
    /// The pooling method for embeddings, or nil if the model only generates text.
    public var pooling: ModelShape.Pooling?
    /// Whether the model is a reranker, which turns its pooled hidden state into one relevance
    /// score and produces neither text nor embeddings.
    public var isReranker = false
    /// The structural options in which an encoder model differs from BERT, such as RoPE or
    /// pre-norm.
    public var encoder = ModelShape.EncoderParts()
    /// Whether the model uses two-term mode for extra precision. It stores the inputs of quantized
    /// matmuls, and cached keys and values, as a rounded value plus its rounding error.
    public var usesTwoTerms = false
    /// The ways in which the model's layers treat image tokens differently from text.
    public var images = ModelShape.ImageParts()
    /// The parameters of parallel residual streams, or nil if the model has one (Qwen4).
    public var hyperConnections: ModelShape.HyperConnections?
    /// The parameters of hashed n-gram embeddings, or nil if the model has none (Qwen4).
    public var ngrams: ModelShape.Ngrams?
    /// For a draft head, the hidden size of the model that it drafts for. Otherwise 0.
    public var targetHiddenSize = 0
    /// The Hadamard transform that the inputs of matmuls need, or nil for plain weights.
    public var folding: ModelShape.Folding?
    /// The parameters of attention over the outputs of earlier layers, or nil for none (Inkling).
    public var depthAttention: ModelShape.DepthAttention?

    var streamCount: Int {
        hyperConnections?.streamCount ?? depthAttention?.streamCount(layerCount: layerCount) ?? 1
    }
    var residualSize: Int { streamCount &* hiddenSize }

    /// Whether the model is an encoder, with bidirectional attention and no output head.
    var isEncoder: Bool { pooling == .mean || pooling == .firstRow }

    /// Creates unvalidated model hyperparameters. The default arguments are not valid, so set the
    /// omitted values before validating.
    public init(
        architecture: Architecture, layerCount: Int = 0, hiddenSize: Int = 0,
        vocabularySize: Int = 0, contextLength: Int = 0,
        norms: ModelShape.Norms = .init(epsilon: 0),
        attention: ModelShape.Attention = .init(headCount: 1, keyValueHeadCount: 1, headSize: 2),
        rotation: ModelShape.Rotation = .init(base: 1),
        feedForward: ModelShape.FeedForward = .init(size: 1),
        head: ModelShape.OutputHead = .init()
    ) {
        self.architecture = architecture
        self.layerCount = layerCount
        self.hiddenSize = hiddenSize
        self.vocabularySize = vocabularySize
        self.contextLength = contextLength
        self.norms = norms
        self.attention = attention
        self.rotation = rotation
        self.feedForward = feedForward
        self.head = head
    }
}

/// A model family. The raw value identifies it in a model's encoded hyperparameters.
public enum Architecture: UInt8, Hashable, Sendable, CaseIterable {
    case llama = 1
    case qwen2 = 2
    case qwen3 = 3
    case qwen3moe = 4
    case gemma2 = 5
    case gemma3 = 6
    case phi2 = 7
    case phi3 = 8
    case bert = 9
    case glm4moe = 10
    case minimaxM2 = 11
    case museGlimmer = 12
    case qwen35 = 13
    case qwen35moe = 14
    case qwen3next = 15
    case gptOSS = 16
    case deepseek2 = 17
    case gemma4 = 18
    case olmo2 = 19
    case granite = 20
    case smollm3 = 21
    case lfm2 = 22
    case modernBERT = 23
    case nomicBERT = 24
    case mpnet = 25
    case qwen4 = 26
    case nemotronH = 27
    case glm5Next = 28
    case deepseek4 = 29
    case minimaxM3 = 30
    case inkling2 = 31
    case deepseek41 = 32
    case glm4 = 33

    /// The last model architecture whose hyperparameters may use version 1 of their wire encoding.
    /// Nodes limited to that version support no later ones.
    static let lastOfFirstVersion = Architecture.lfm2
    /// The last one that may use version 2 or 3.
    static let lastOfThirdVersion = Architecture.mpnet

    /// The architecture's name in GGUF files (`general.architecture`).
    public var name: String {
        switch self {
        case .minimaxM2: "minimax-m2"
        case .minimaxM3: "minimax-m3"
        case .museGlimmer: "muse-glimmer"
        case .gptOSS: "gpt-oss"
        case .modernBERT: "modern-bert"
        case .nomicBERT: "nomic-bert"
        case .nemotronH: "nemotron_h"
        case .glm5Next: "glm5-next"
        default: "\(self)"
        }
    }

    public init?(name: String) {
        guard let match = Architecture.allCases.first(where: { $0.name == name }) else {
            return nil
        }
        self = match
    }
}

extension ModelShape {
    /// The type and placement of a model's normalization layers.
    public struct Norms: Hashable, Sendable {
        public var epsilon: Float
        /// Whether the norms are LayerNorm, which subtracts the mean and adds a bias (Ba et al.
        /// 2016).
        public var isLayerNorm = false
        /// Whether the attention and feed-forward outputs are normalized before the residual
        /// addition (Gemma).
        public var hasPostNorms = false
        /// Whether the model normalizes only the outputs of attention and feed-forward blocks, and
        /// not their inputs (OLMo 2).
        public var hasOnlyPostNorms = false
        /// The epsilon of the norms after attention and feed-forward blocks, or nil if it equals
        /// that of the other norms (Muse Glimmer).
        public var postEpsilon: Float?
        /// Whether token embeddings pass through a weightless norm (Muse Glimmer).
        public var normsEmbedding = false

        public init(epsilon: Float) { self.epsilon = epsilon }
    }

    /// The parameters of a model's attention layers.
    public struct Attention: Hashable, Sendable {
        public var headCount: Int
        /// The number of KV heads, which divides the number of query heads.
        public var keyValueHeadCount: Int
        /// The attention head dimension, which is even. It may differ from `hiddenSize /
        /// headCount`.
        public var headSize: Int
        /// The factor applied to attention scores, or nil for 1 / sqrt(headSize).
        public var scale: Float?
        /// The soft cap c, which maps an attention score s to c tanh(s / c) (Gemma 2).
        public var softCap: Float?
        /// The size of the sliding attention window in tokens, including the current position.
        public var window: Int?
        /// Whether each layer uses sliding-window attention. Empty if the model has no window.
        public var windowedLayers: [Bool] = []
        /// Whether the query, key and value projections have biases.
        public var hasInputBias = false
        public var hasOutputBias = false
        /// Whether each query and key head is normalized before RoPE (QK norm).
        public var normsHeads = false
        /// Whether the QK norm spans all of a token's heads instead of each head (MiniMax M2).
        public var normsRows = false
        /// Whether each value head passes through a weightless norm (Gemma 4).
        public var normsValues = false
        /// Whether full-attention layers have no value projection and use the keys, before their
        /// norm and RoPE, as values (Gemma 4).
        public var takesValuesFromKeys = false
        /// Whether each query head has an attention sink: an extra softmax logit with no value
        /// (gpt-oss).
        public var hasSinks = false
        /// Whether the attention output has a sigmoid gate, projected from the layer's input (Qwen
        /// 3.5).
        public var isGated = false
        /// Whether each layer skips RoPE. Empty if none does (SmolLM 3).
        public var unrotatedLayers: [Bool] = []
        /// The number and dimension of KV heads in sliding-window layers, or nil if they match the
        /// other layers' (Gemma 4).
        public var windowedHeads: KeyValueHeads?
        /// The parameters for scaling attention queries up with their position, if any (Ministral
        /// 3).
        public var growth: Growth?
        /// The multi-head latent attention parameters, or nil for standard attention (DeepSeek V2).
        public var latent: Latent?
        /// The number of final layers that compute no keys and values. Each reuses those of the
        /// last earlier layer with the same attention type (Gemma 4 E).
        public var borrowingLayerCount = 0
        /// The parameters of sparse attention, or nil if tokens attend to all positions.
        public var indexer: Indexer?
        /// The parameters of compressed attention, or nil for any other kind (DeepSeek V4).
        public var compressed: Compressed?
        /// The parameters of attention with relative positions, or nil for any other (Inkling).
        public var relative: Relative?

        public init(headCount: Int, keyValueHeadCount: Int, headSize: Int) {
            self.headCount = headCount
            self.keyValueHeadCount = keyValueHeadCount
            self.headSize = headSize
        }

        /// The total size of one token's query heads.
        public var querySize: Int { headCount * headSize }
        /// The total size of one token's key heads, which equals that of its value heads.
        public var keyValueSize: Int { keyValueHeadCount * headSize }

        /// Whether a layer uses sliding-window attention.
        public func hasWindow(layer: Int) -> Bool {
            !windowedLayers.isEmpty && windowedLayers[layer]
        }

        public func heads(ofLayer layer: Int) -> Heads {
            let cached =
                hasWindow(layer: layer)
                ? windowedHeads ?? KeyValueHeads(count: keyValueHeadCount, size: headSize)
                : KeyValueHeads(count: keyValueHeadCount, size: headSize)
            return Heads(queryCount: headCount, cachedCount: cached.count, size: cached.size)
        }

        public func takesValuesFromKeys(layer: Int) -> Bool {
            takesValuesFromKeys && !hasWindow(layer: layer)
        }
    }

    /// The number and dimension of a layer's KV heads.
    public struct KeyValueHeads: Hashable, Sendable {
        public var count: Int
        public var size: Int

        public init(count: Int, size: Int) {
            self.count = count
            self.size = size
        }
    }

    /// The attention head counts and head dimension of one layer.
    public struct Heads: Hashable, Sendable {
        public let queryCount: Int
        /// The number of KV heads.
        public let cachedCount: Int
        public let size: Int

        /// The total size of one token's query heads.
        public var querySize: Int { queryCount * size }
        /// The total size of one token's key heads, which equals that of its value heads.
        public var cachedSize: Int { cachedCount * size }
    }

    /// The parameters of rotary position embeddings (RoPE, Su et al. 2021), including RoPE scaling.
    public struct Rotation: Hashable, Sendable {
        /// The RoPE base: dimension pair i rotates by base^(-2i / size) radians per position.
        public var base: Float
        public var style = RotaryStyle.neighbouringPairs
        /// The number of leading dimensions that RoPE rotates in each head, or nil for all. It is 0
        /// in hybrid models that leave positions to their recurrent layers.
        public var size: Int?
        /// The divisor for each dimension pair's RoPE frequency. Empty without RoPE scaling.
        public var divisors: [Float] = []
        /// LongRoPE's frequency divisors for requests longer than the original context length, one
        /// per dimension pair. Empty if the model has only one set.
        public var longDivisors: [Float] = []
        /// The context length beyond which LongRoPE's long factors apply, or 0 if there are none.
        public var originalContextLength = 0
        /// The factor applied to RoPE's cosines and sines, such as YaRN's attention factor.
        public var scale: Float = 1
        /// The RoPE base of sliding-window layers, which then use no RoPE scaling. Nil if they
        /// match the other layers.
        public var localBase: Float?

        public init(base: Float) { self.base = base }

        /// The parameters of a model without RoPE.
        public static var absent: Rotation {
            var rotation = Rotation(base: 1)
            rotation.size = 0
            return rotation
        }
    }

    /// The parameters of a model's feed-forward networks, dense or mixture-of-experts.
    public struct FeedForward: Hashable, Sendable {
        /// The intermediate size of a dense layer, or of each expert.
        public var size: Int
        public var activation = Activation.silu
        /// Whether the feed-forward network is gated, down(activation(gate) * up), rather than
        /// down(activation(up)).
        public var isGated = true
        public var hasBias = false
        /// The feed-forward intermediate size of each layer. Empty if all are equal.
        public var sizes: [Int] = []
        public var experts = Experts()
        /// The cap on a gate, and the bound on an up value's magnitude, or nil for none.
        public var limit: Float?
        /// The soft caps that replace the activation, or nil for none (Inkling).
        public var softCaps: SoftCaps?
        /// Whether each layer lacks a feed-forward network. Empty if none does (Nemotron).
        public var absentLayers: [Bool] = []

        /// The bounds of the activation softCap(gate) * sigmoid(gate) * softCap(up).
        public struct SoftCaps: Hashable, Sendable {
            public var gate: Float
            public var up: Float

            public init(gate: Float, up: Float) { (self.gate, self.up) = (gate, up) }
        }

        public init(size: Int) { self.size = size }

        /// Returns the intermediate size of a dense layer, or of each of a layer's experts.
        public func size(ofLayer layer: Int) -> Int {
            if !sizes.isEmpty { return sizes[layer] }
            return experts.isDense(layer) ? experts.denseSize : size
        }

        /// Returns the number of experts in a layer, or 0 if it has none.
        public func expertCount(ofLayer layer: Int) -> Int {
            experts.isDense(layer) || isAbsent(fromLayer: layer) ? 0 : experts.count
        }

        /// Returns the number of a layer's networks, not counting a shared expert.
        func networkCount(ofLayer layer: Int) -> Int {
            isAbsent(fromLayer: layer) ? 0 : max(1, expertCount(ofLayer: layer))
        }

        func isAbsent(fromLayer layer: Int) -> Bool { !absentLayers.isEmpty && absentLayers[layer] }
    }

    /// The mixture-of-experts parameters (Shazeer et al. 2017).
    public struct Experts: Hashable, Sendable {
        /// The number of experts per layer, or 0 in a dense model.
        public var count = 0
        /// The number of active experts per token.
        public var usedCount = 0
        /// Whether the selected experts' routing weights are normalized to sum to 1.
        public var areNormalised = false
        /// Whether each layer has a dense feed-forward network instead of experts. Empty unless the
        /// model has both kinds.
        public var denseLayers: [Bool] = []
        /// The intermediate size of a mixture-of-experts model's dense layers, or 0 if it has none.
        public var denseSize = 0
        /// Whether routing weights are independent sigmoids of the router logits instead of a
        /// softmax.
        public var areIndependent = false
        /// Whether a learned bias is added to each expert's weight for selection (DeepSeek V3).
        public var hasSelectionBias = false
        /// The factor applied to the experts' routing weights after any normalization.
        public var scale: Float = 1
        /// The number of expert groups. Each token selects its experts from `usedGroupCount` of
        /// them.
        public var groupCount = 1
        public var usedGroupCount = 1
        /// The intermediate size of the shared expert, which every token uses, or 0 if there is
        /// none.
        public var sharedSize = 0
        /// Whether the shared expert's output has a sigmoid gate, projected from its input.
        public var isSharedGated = false
        /// Whether the router, routed experts and shared expert have their own norms, and each
        /// expert its own scale (Gemma 4).
        public var haveOwnNorms = false
        /// Whether an independent routing weight is sqrt(softplus) of its logit instead of the
        /// sigmoid (DeepSeek V4).
        public var usesRootSoftplus = false
        /// The number of leading layers that take a token's experts from a table (DeepSeek V4).
        public var hashedLayerCount = 0
        /// The width of the space that the routed experts work in, or 0 if that is the residual
        /// stream (Nemotron 3 Super).
        public var latentSize = 0

        public init() {}

        fileprivate func isDense(_ layer: Int) -> Bool {
            !denseLayers.isEmpty && denseLayers[layer]
        }
    }

    /// The parameters of the output head, which maps final hidden states to logits.
    public struct OutputHead: Hashable, Sendable {
        /// Whether the output head shares its weights with the token embedding.
        public var isTied = false
        public var hasBias = false
        /// The factor applied to the logits.
        public var scale: Float = 1
        /// The soft cap c, which maps a logit l to c tanh(l / c) (Gemma 2).
        public var softCap: Float?

        public init(isTied: Bool = false) { self.isTied = isTied }
    }

    /// The parameters of recurrent layers, which carry context in a fixed-size state (Gated
    /// DeltaNet, Yang et al. 2024, or Mamba-2) or only in a short convolution (LFM 2).
    public struct Recurrence: Hashable, Sendable {
        /// The kernel size of a recurrent layer's causal convolution, including the current token.
        public var rowCount: Int
        /// Whether each of the model's layers is recurrent rather than an attention layer.
        public var layers: [Bool]
        /// What follows the convolution: at most one of these.
        public var deltaNet: DeltaNet?
        public var mamba: Kernels.StateSpace?

        /// The number of decays and update strengths or step sizes that a token has.
        var rateCount: Int { deltaNet?.rateCount ?? 2 * (mamba?.headCount ?? 0) }

        public init(rowCount: Int, layers: [Bool], deltaNet: DeltaNet?) {
            self.rowCount = rowCount
            self.layers = layers
            self.deltaNet = deltaNet
        }
    }

    /// The ways in which an encoder differs from BERT. The defaults describe BERT: learned position
    /// embeddings, norms after the residual additions, and the first token type's embedding added
    /// to every token.
    public struct EncoderParts: Hashable, Sendable {
        /// Whether the encoder uses RoPE instead of learned positions (nomic-embed-text).
        public var isRotated = false
        /// Whether the encoder is pre-norm, with a final norm and no token type embeddings
        /// (ModernBERT).
        public var normsFirst = false
        /// Whether the encoder omits the norm on its input embeddings (EmbeddingGemma).
        public var hasPlainEmbedding = false
        /// Whether the encoder's first layer has no norm before attention (ModernBERT).
        public var skipsFirstNorm = false
        /// Whether the encoder adds a relative position bias to its attention scores (MPNet).
        public var hasPositionBias = false
        /// The intermediate size of the two dense layers after pooling, or 0 if there are none
        /// (EmbeddingGemma).
        public var denseSize = 0

        public init() {}
    }

    /// The method that reduces a sequence's hidden states to one embedding.
    public enum Pooling: Hashable, Sendable {
        /// Mean pooling: the mean of an encoder's hidden states over all positions.
        case mean
        /// An encoder's hidden state at the first position (CLS pooling).
        case firstRow
        /// Last-token pooling: a causal model's hidden state at the last position, after the final
        /// norm.
        case lastRow
    }
}

extension ModelShape.Attention {
    /// The parameters of multi-head latent attention (DeepSeek-AI 2024). For each position, the
    /// cache holds a latent vector of size `rank`, from which every head's keys and values derive,
    /// plus the RoPE dimensions that all heads share.
    public struct Latent: Hashable, Sendable {
        /// The size of latent attention's compressed query, or 0 if queries are projected directly
        /// from the hidden state.
        public var queryRank: Int
        public var rank: Int
        /// The dimension of each value head in latent attention.
        public var valueSize: Int

        public init(queryRank: Int, rank: Int, valueSize: Int) {
            self.queryRank = queryRank
            self.rank = rank
            self.valueSize = valueSize
        }
    }

    /// Position-dependent query scaling: a query at position p is multiplied by 1 + weight * ln(1 +
    /// floor(p / period)).
    public struct Growth: Hashable, Sendable {
        public var weight: Float
        public var period: Int

        public init(weight: Float, period: Int) {
            self.weight = weight
            self.period = period
        }
    }
}

extension ModelShape.Recurrence {
    /// The head configuration of a Gated DeltaNet layer. Each value head keeps a `headSize` x
    /// `headSize` state matrix, which each token updates at its key and reads with its query.
    public struct DeltaNet: Hashable, Sendable {
        public var keyHeadCount: Int
        /// The number of Gated DeltaNet value heads, a multiple of the number of key heads.
        public var valueHeadCount: Int
        /// The dimension of a Gated DeltaNet head, a multiple of 16.
        public var headSize: Int
        /// Whether Gated DeltaNet's value head i uses key head i modulo `keyHeadCount`. Otherwise,
        /// consecutive value heads share a key head.
        public var takesKeysInTurn: Bool
        /// Whether the output gate is a sigmoid rather than SiLU (Qwen4).
        public var gatesWithSigmoid = false
        /// With Kimi Delta Attention, the negative lower bound on the logarithm of a decay.
        public var decayBound: Float?

        public init(
            keyHeadCount: Int, valueHeadCount: Int, headSize: Int, takesKeysInTurn: Bool
        ) {
            self.keyHeadCount = keyHeadCount
            self.valueHeadCount = valueHeadCount
            self.headSize = headSize
            self.takesKeysInTurn = takesKeysInTurn
        }

        /// The total size of one token's key heads, which equals that of its query heads.
        public var keySize: Int { keyHeadCount * headSize }
        public var valueSize: Int { valueHeadCount * headSize }
        /// The number of channels in Gated DeltaNet's convolution: all queries, keys and values.
        public var mixedSize: Int { 2 * keySize + valueSize }

        /// The number of a token's decays, and the number together with its update strengths.
        var decayCount: Int { decayBound == nil ? valueHeadCount : valueSize }
        var rateCount: Int { decayCount + valueHeadCount }

        public func keyHead(ofValueHead head: Int) -> Int {
            takesKeysInTurn ? head % keyHeadCount : head / (valueHeadCount / keyHeadCount)
        }
    }
}
