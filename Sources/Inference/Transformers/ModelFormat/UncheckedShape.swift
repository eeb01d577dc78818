public import Tensors

/// What a shape is made of, before it is sure that a model may have all of it together.
public struct UncheckedShape: Hashable, Sendable {
    /// For people only.
    public var architecture: Architecture
    public var layerCount: Int
    /// Width of the residual stream.
    public var hiddenSize: Int
    public var vocabularySize: Int
    /// Positions that the model was trained for; a request never goes beyond.
    public var contextLength: Int
    /// What the embedding is multiplied by.
    public var embeddingScale: Float = 1
    public var norms: ModelShape.Norms
    public var attention: ModelShape.Attention
    public var rotation: ModelShape.Rotation
    public var feedForward: ModelShape.FeedForward
    /// Attention and feed-forward read the same normed row, and there is one norm (Phi 2).
    public var isParallel = false
    /// Layers that keep a state of one size in place of keys and values; nil where there are none.
    public var recurrence: ModelShape.Recurrence?
    /// What attention and feed-forward give is multiplied by before it is added.
    public var residualScale: Float = 1
    /// Each layer multiplies its whole result by a number that it learnt (Gemma 4).
    public var scalesLayers = false
    /// Numbers that each layer gets of every token besides, from a table of its own; 0 for none
    /// (Gemma 4 E).
    public var layerInputSize = 0
    public var head: ModelShape.OutputHead
    /// How the rows of a text become one vector; nil for a model that only writes text.
    public var pooling: ModelShape.Pooling?
    /// In what an encoder differs from BERT.
    public var encoder = ModelShape.EncoderParts()
    /// Rows for quantised weights, and cached keys and values, are kept in two terms: one rounded,
    /// and the rest.
    public var usesTwoTerms = false

    /// An encoder writes no text: its positions see later ones, and there is no output head.
    var isEncoder: Bool { pooling == .mean || pooling == .firstRow }

    /// What is left out has to be set, or no model has the shape.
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

/// A family of models. The raw value is its number in an encoded shape.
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

    /// Released versions that know no later one read shapes of the first version up to here.
    static let lastOfFirstVersion = Architecture.lfm2

    /// The name that GGUF files use (`general.architecture`).
    public var name: String {
        switch self {
        case .minimaxM2: "minimax-m2"
        case .museGlimmer: "muse-glimmer"
        case .gptOSS: "gpt-oss"
        case .modernBERT: "modern-bert"
        case .nomicBERT: "nomic-bert"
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
    public struct Norms: Hashable, Sendable {
        public var epsilon: Float
        /// Norms subtract the mean and have a bias (LayerNorm, Ba et al. 2016).
        public var isLayerNorm = false
        /// What attention and feed-forward give is normed before it is added (Gemma).
        public var hasPostNorms = false
        /// Only that is normed, and not what they read (OLMo 2).
        public var hasOnlyPostNorms = false
        /// The epsilon of these norms; nil where it is the same (Muse Glimmer).
        public var postEpsilon: Float?
        /// The embedding is normed, without weights (Muse Glimmer).
        public var normsEmbedding = false

        public init(epsilon: Float) { self.epsilon = epsilon }
    }

    public struct Attention: Hashable, Sendable {
        public var headCount: Int
        /// Key and value heads; divides `headCount`.
        public var keyValueHeadCount: Int
        /// Numbers of one head; even. May differ from `hiddenSize / headCount`.
        public var headSize: Int
        /// What scores are multiplied by; nil for 1 / sqrt(headSize).
        public var scale: Float?
        /// Scores s become c tanh(s / c) (Gemma 2).
        public var softCap: Float?
        /// Positions that a layer with a window sees, its own among them.
        public var window: Int?
        /// Which layers have the window: one value for each layer, or none without a window.
        public var windowedLayers: [Bool] = []
        /// Queries, keys and values have a bias.
        public var hasInputBias = false
        public var hasOutputBias = false
        /// Each head of queries and keys is normed before it is rotated.
        public var normsHeads = false
        /// They are normed as whole rows instead (MiniMax M2).
        public var normsRows = false
        /// Each head of values is normed, without weights (Gemma 4).
        public var normsValues = false
        /// Layers without a window have no values of their own: these are the keys, as they were
        /// before their norm and rotation (Gemma 4).
        public var takesValuesFromKeys = false
        /// Each query head has a score that no position has: it takes part in the softmax, and has
        /// no value (gpt-oss).
        public var hasSinks = false
        /// The result is multiplied by the sigmoid of a product of the same row (Qwen 3.5).
        public var isGated = false
        /// Which layers leave queries and keys unrotated: one value for each layer, or none
        /// (SmolLM 3).
        public var unrotatedLayers: [Bool] = []
        /// Heads in layers with a window; nil where they are the same (Gemma 4).
        public var windowedHeads: KeyValueHeads?
        /// Queries grow with their position (Ministral 3).
        public var growth: Growth?
        /// Keys and values of all heads come from one narrow row (DeepSeek V2); nil elsewhere.
        public var latent: Latent?
        /// So many layers at the end have no keys and values of their own: they see those of the
        /// last layer before them that sees as far (Gemma 4 E).
        public var borrowingLayerCount = 0

        public init(headCount: Int, keyValueHeadCount: Int, headSize: Int) {
            self.headCount = headCount
            self.keyValueHeadCount = keyValueHeadCount
            self.headSize = headSize
        }

        /// Numbers of a query row: all heads side by side.
        public var querySize: Int { headCount * headSize }
        /// Numbers of a key row, and of a value row.
        public var keyValueSize: Int { keyValueHeadCount * headSize }

        /// Whether a layer sees a window of positions only.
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

    /// Key and value heads, and the numbers of each head.
    public struct KeyValueHeads: Hashable, Sendable {
        public var count: Int
        public var size: Int

        public init(count: Int, size: Int) {
            self.count = count
            self.size = size
        }
    }

    /// The heads of one layer.
    public struct Heads: Hashable, Sendable {
        public let queryCount: Int
        /// Of keys, and of values.
        public let cachedCount: Int
        public let size: Int

        /// Numbers of a query row: all heads side by side.
        public var querySize: Int { queryCount * size }
        /// Numbers of a key row, and of a value row.
        public var cachedSize: Int { cachedCount * size }
    }

    /// Rotary embeddings (Su et al. 2021) and what was done to stretch them.
    public struct Rotation: Hashable, Sendable {
        /// Pair i turns by base^(-2i / size) each position.
        public var base: Float
        public var style = RotaryStyle.neighbouringPairs
        /// Leading numbers of each head that are rotated; nil for all.
        public var size: Int?
        /// What the frequency of each pair is divided by; none where all stay.
        public var divisors: [Float] = []
        /// Divisors for requests of more than `originalContextLength` positions, as many as
        /// `divisors`; none where they are the same.
        public var longDivisors: [Float] = []
        /// 0 without long divisors.
        public var originalContextLength = 0
        /// What cosines and sines are multiplied by.
        public var scale: Float = 1
        /// The base in layers with a window, which have no divisors then; nil where it is the same
        /// as elsewhere.
        public var localBase: Float?

        public init(base: Float) { self.base = base }
    }

    public struct FeedForward: Hashable, Sendable {
        /// Inner numbers of a layer's network, or of each of its experts.
        public var size: Int
        public var activation = Activation.silu
        /// down(activation(gate) * up), otherwise down(activation(up)).
        public var isGated = true
        public var hasBias = false
        /// Inner numbers by layer, where they differ; otherwise none.
        public var sizes: [Int] = []
        public var experts = Experts()

        public init(size: Int) { self.size = size }

        /// Inner numbers of a layer's network, or of each of its experts.
        public func size(ofLayer layer: Int) -> Int {
            if !sizes.isEmpty { return sizes[layer] }
            return experts.isDense(layer) ? experts.denseSize : size
        }

        /// Experts of a layer; 0 where it is one network.
        public func expertCount(ofLayer layer: Int) -> Int {
            experts.isDense(layer) ? 0 : experts.count
        }
    }

    /// Networks of which each row uses a few (Shazeer et al. 2017).
    public struct Experts: Hashable, Sendable {
        /// Experts of each layer; 0 where every layer is one network.
        public var count = 0
        /// Experts that a row uses.
        public var usedCount = 0
        /// The shares of the experts that are used add up to 1.
        public var areNormalised = false
        /// Which layers have one network instead of experts: one value for each layer, of which
        /// some are true and some false, or none where there is no such layer.
        public var denseLayers: [Bool] = []
        /// Inner numbers of these layers' networks; 0 where there is no such layer.
        public var denseSize = 0
        /// Shares are sigmoids of the router's numbers, each by itself, not a softmax of all.
        public var areIndependent = false
        /// Experts are chosen by their share and a number that each has learnt (DeepSeek V3).
        public var hasSelectionBias = false
        /// What shares are multiplied by in the end.
        public var scale: Float = 1
        /// Experts lie in so many groups, of which `usedGroupCount` are open to a row.
        public var groupCount = 1
        public var usedGroupCount = 1
        /// Inner numbers of a network that every row uses beside its experts; 0 where there is
        /// none.
        public var sharedSize = 0
        /// That network's result is multiplied by the sigmoid of a product of the same row.
        public var isSharedGated = false
        /// Router, experts and that network have norms of their own, and each expert a factor
        /// (Gemma 4).
        public var haveOwnNorms = false

        public init() {}

        fileprivate func isDense(_ layer: Int) -> Bool {
            !denseLayers.isEmpty && denseLayers[layer]
        }
    }

    /// From the last layer's rows to logits.
    public struct OutputHead: Hashable, Sendable {
        /// The matrix is the embedding's.
        public var isTied = false
        public var hasBias = false
        /// What logits are multiplied by.
        public var scale: Float = 1
        /// Logits l become c tanh(l / c) (Gemma 2).
        public var softCap: Float?

        public init(isTied: Bool = false) { self.isTied = isTied }
    }

    /// Layers that read what came before from a state of one size (Gated DeltaNet, Yang et al.
    /// 2024), or from the last few rows alone (LFM 2).
    public struct Recurrence: Hashable, Sendable {
        /// Rows that the convolution sees, the newest among them.
        public var rowCount: Int
        /// Which layers are of this kind: one value for each layer.
        public var layers: [Bool]
        /// Nil where a layer is a convolution and no more.
        public var deltaNet: DeltaNet?

        public init(rowCount: Int, layers: [Bool], deltaNet: DeltaNet?) {
            self.rowCount = rowCount
            self.layers = layers
            self.deltaNet = deltaNet
        }
    }

    /// Where nothing else is said, an encoder is BERT: positions are learnt, norms stand behind the
    /// sums, and a token's row has that of the first kind of segment added.
    public struct EncoderParts: Hashable, Sendable {
        /// Positions turn queries and keys, as in models that write text (nomic-embed-text).
        public var isRotated = false
        /// Norms stand before attention and feed-forward and behind the last layer, and there are
        /// no segments (ModernBERT).
        public var normsFirst = false
        /// The embedding is not normed (EmbeddingGemma).
        public var hasPlainEmbedding = false
        /// The first layer's attention reads the embedding without another norm (ModernBERT).
        public var skipsFirstNorm = false
        /// Numbers between two matrices behind the pooling; 0 where there are none
        /// (EmbeddingGemma).
        public var denseSize = 0

        public init() {}
    }

    public enum Pooling: Hashable, Sendable {
        /// The mean of all positions' rows, of an encoder.
        case mean
        /// The first position's row, of an encoder.
        case firstRow
        /// The last position's row behind the final norm, of a model that writes text.
        case lastRow
    }
}

extension ModelShape.Attention {
    /// Latent attention (DeepSeek-AI 2024): the cache holds one row of `rank` numbers, from which
    /// each head's keys and values follow, and the rotated numbers that all heads share.
    public struct Latent: Hashable, Sendable {
        /// Numbers that queries are made from; 0 where they come from the row itself.
        public var queryRank: Int
        public var rank: Int
        /// Numbers of each head's result.
        public var valueSize: Int

        public init(queryRank: Int, rank: Int, valueSize: Int) {
            self.queryRank = queryRank
            self.rank = rank
            self.valueSize = valueSize
        }
    }

    /// A query at position p is multiplied by 1 + weight * ln(1 + floor(p / period)).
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
    /// Each value head keeps a matrix of `headSize` x `headSize` numbers, which a row reads with
    /// its query and corrects at its key.
    public struct DeltaNet: Hashable, Sendable {
        public var keyHeadCount: Int
        /// A multiple of `keyHeadCount`.
        public var valueHeadCount: Int
        /// A multiple of 16.
        public var headSize: Int
        /// Value head i reads key head i modulo their number; otherwise neighbours share one.
        public var takesKeysInTurn: Bool

        public init(
            keyHeadCount: Int, valueHeadCount: Int, headSize: Int, takesKeysInTurn: Bool
        ) {
            self.keyHeadCount = keyHeadCount
            self.valueHeadCount = valueHeadCount
            self.headSize = headSize
            self.takesKeysInTurn = takesKeysInTurn
        }

        /// Numbers of a row of keys, and of queries.
        public var keySize: Int { keyHeadCount * headSize }
        public var valueSize: Int { valueHeadCount * headSize }
        /// Numbers that the convolution reads: queries, keys and values.
        public var mixedSize: Int { 2 * keySize + valueSize }

        public func keyHead(ofValueHead head: Int) -> Int {
            takesKeysInTurn ? head % keyHeadCount : head / (valueHeadCount / keyHeadCount)
        }
    }
}
