public import Tensors

/// The weights of one layer, as views into its piece. Matrices have one row per output.
public struct LayerWeights: Sendable {
    /// The norm before attention, with hiddenSize elements. BERT applies it after the residual
    /// addition instead. Nil in models that have only post-norms, and in the first layer of some
    /// encoders.
    let attentionNorm: NormWeights?
    /// The norm before the feed-forward network, with hiddenSize elements. Nil in models that have
    /// only post-norms, or that run attention and feed-forward in parallel.
    let feedForwardNorm: NormWeights?
    /// The norms applied to the attention and feed-forward outputs before the residual addition,
    /// with hiddenSize elements each.
    let postAttentionNorm: NormWeights?
    let postFeedForwardNorm: NormWeights?
    let mixer: MixerWeights
    /// The output projection of attention or its recurrent alternative, with hiddenSize outputs.
    let output: PanelMatrix
    let outputBias: FloatVector?
    /// A layer's feed-forward networks: one per expert, a single one in a dense layer, or none.
    let feedForwards: [FeedForwardWeights]
    var experts: ExpertWeights?
    /// The factor applied to the layer's entire output.
    let scale: Float
    let layerInput: LayerInputWeights?
    /// The hyper-connections that take the place of the two norms, in models that have them.
    let attentionConnection: ConnectionWeights?
    let feedForwardConnection: ConnectionWeights?
    let indexer: IndexerWeights?
    let ngrams: NgramWeights?
    /// What takes the place of the two norms with attention over the depth.
    let depth: DepthWeights?

    /// Loads a layer's weights as views into its piece. Throws unless the piece's size and header
    /// match `shape`.
    public init(_ bytes: WeightBytes, layer: Int, shape: ModelShape) throws(ModelError) {
        guard !shape.isDraftHead else { throw .draftHeadAlone }
        guard (0..<shape.layerCount).contains(layer) else {
            throw .invalidShape("no layer \(layer) in a model of \(shape.layerCount) layers")
        }
        self.init(try PieceView(bytes, index: 1 + layer, shape: shape), layer: layer, shape: shape)
    }

    /// Loads a layer's weights as views into a validated piece, which holds either an ordinary
    /// layer or the multi-token prediction layer.
    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        attentionNorm = view.norm(.attentionNorm, .attentionNormBias)
        feedForwardNorm = view.norm(.feedForwardNorm, .feedForwardNormBias)
        postAttentionNorm = view.norm(.postAttentionNorm)
        postFeedForwardNorm = view.norm(.postFeedForwardNorm)
        mixer = MixerWeights(view, layer: layer, shape: shape)
        output = view.matrix(.output)
        outputBias = view.optionalVector(.outputBias)
        let expertCount = shape.feedForward.expertCount(ofLayer: layer)
        feedForwards = (0..<shape.feedForward.networkCount(ofLayer: layer)).map {
            FeedForwardWeights(
                view, expert: $0, isGated: shape.feedForward.isGated, isRouted: expertCount > 0)
        }
        experts = expertCount > 0 ? ExpertWeights(view, layer: layer, shape: shape) : nil
        scale = view.optionalVector(.layerScale)?[0] ?? 1
        layerInput = shape.layerInputSize > 0 ? LayerInputWeights(view) : nil
        attentionConnection = ConnectionWeights(view, .attention, shape: shape)
        feedForwardConnection = ConnectionWeights(view, .feedForward, shape: shape)
        indexer = IndexerWeights(view, shape: shape)
        ngrams = NgramWeights(view, layer: layer, shape: shape)
        depth = DepthWeights(view, layer: layer, shape: shape)
    }
}

/// The weights that add a token's per-layer embedding to the residual stream.
struct LayerInputWeights: Sendable {
    /// The projection from the residual stream to the gate of a per-layer embedding,
    /// (layerInputSize, hiddenSize).
    let gate: PanelMatrix
    /// The projection from a gated per-layer embedding to the residual stream, (hiddenSize,
    /// layerInputSize).
    let output: PanelMatrix
    /// The norm applied to a projected per-layer embedding before the residual addition, with
    /// hiddenSize elements.
    let norm: NormWeights

    init(_ view: PieceView) {
        gate = view.matrix(.layerInputGate)
        output = view.matrix(.layerInputOutput)
        norm = NormWeights(weight: view.vector(.layerInputNorm), bias: nil)
    }
}

/// The weights of an RMSNorm, or of a LayerNorm if there is a bias.
struct NormWeights: Sendable {
    let weight: FloatVector
    let bias: FloatVector?
}

// MARK: token mixers

/// The weights of a layer's token mixer: attention or a recurrent alternative.
indirect enum MixerWeights: Sendable {
    case attention(AttentionWeights)
    case latentAttention(LatentWeights)
    case deltaNet(DeltaNetWeights)
    case convolution(ConvolutionWeights)
    case mamba(MambaWeights)
    case compressedAttention(CompressedWeights)
    case relativeAttention(RelativeWeights)

    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        switch shape.mixer(ofLayer: layer) {
        case .attention: self = .attention(AttentionWeights(view, layer: layer, shape: shape))
        case .latentAttention(let latent):
            self = .latentAttention(LatentWeights(view, latent, shape: shape))
        case .deltaNet(let net): self = .deltaNet(DeltaNetWeights(view, net))
        case .mamba(let space): self = .mamba(MambaWeights(view, space))
        case .compressedAttention(let own):
            self = .compressedAttention(CompressedWeights(view, own, layer: layer, shape: shape))
        case .relativeAttention: self = .relativeAttention(RelativeWeights(view))
        case .convolution:
            self = .convolution(
                ConvolutionWeights(
                    input: view.matrix(.query), convolution: view.vector(.convolution)))
        }
    }
}

/// The weights of standard attention, except for the output projection.
struct AttentionWeights: Sendable {
    /// The QK norms, which span either one head or all heads.
    let queryNorm: NormWeights?
    let keyNorm: NormWeights?
    /// The query, key, value and gate projections that the layer has, each with hiddenSize inputs.
    /// They may be fused into one matrix, which does not change the bits.
    let input: [PanelMatrix]
    /// The biases of the query, key and value projections, or empty if there are none.
    let biases: [FloatVector]
    /// One attention sink logit per query head.
    let sinks: FloatVector?
    /// The relative position biases of attention scores, (query heads, distances).
    let positionBiases: FloatVector?

    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        queryNorm = view.norm(.queryNorm, .queryNormBias)
        keyNorm = view.norm(.keyNorm, .keyNormBias)
        let roles: [PieceLayout.Role] = [.query, .key, .value, .attentionGate]
        input = view.products(roles.filter { view.layout.section($0) != nil })
        biases = [.queryBias, .keyBias, .valueBias].compactMap { view.optionalVector($0) }
        sinks = view.optionalVector(.sinks)
        positionBiases = view.optionalVector(.positionBias)
    }
}

/// The weights of multi-head latent attention, except for the output projection.
struct LatentWeights: Sendable {
    /// The norm of latent attention's compressed query, or nil if queries are not compressed.
    let queryNorm: NormWeights?
    /// The norm of the compressed KV latent.
    let keyNorm: NormWeights
    /// Latent attention's down-projections: to the compressed query, if any, and to the KV latent
    /// with its RoPE dimensions.
    let input: [PanelMatrix]
    /// Latent attention's query projection, (headCount * headSize, queryRank or hiddenSize).
    let query: PanelMatrix
    /// Latent attention's per-head projections: queries into the latent space, (rank, non-RoPE
    /// dimensions), and results out of it, (valueSize, rank).
    let keyUp: [PanelMatrix]
    let valueUp: [PanelMatrix]

    init(_ view: PieceView, _ latent: ModelShape.Attention.Latent, shape: ModelShape) {
        queryNorm = view.norm(.queryNorm)
        keyNorm = NormWeights(weight: view.vector(.keyNorm), bias: nil)
        input = view.products(latent.queryRank > 0 ? [.queryDown, .key] : [.key])
        query = view.matrix(.query)
        let heads = 0..<shape.attention.headCount
        keyUp = heads.map { view.matrix(.keyUp, expert: $0) }
        valueUp = heads.map { view.matrix(.valueUp, expert: $0) }
    }
}

/// The weights of a Gated DeltaNet mixer, except for the output projection.
struct DeltaNetWeights: Sendable {
    /// Gated DeltaNet's query, key, value and output gate projections.
    let input: [PanelMatrix]
    /// Gated DeltaNet's projections for each head's state decay (alpha) and update strength (beta).
    let rates: [PanelMatrix]
    /// The depthwise convolution kernel, (taps, channels), with the oldest tap first.
    let convolution: FloatVector
    let decay: FloatVector
    let decayBias: FloatVector
    let resultNorm: FloatVector
    /// With Kimi Delta Attention, the second halves of the low-rank projections to the decays and
    /// the output gate. The first halves then lead `rates`, and `input` has no gate.
    let lowRank: (decay: PanelMatrix, gate: PanelMatrix)?

    init(_ view: PieceView, _ net: ModelShape.Recurrence.DeltaNet) {
        let isLowRank = net.decayBound != nil
        input = view.products([.query, .key, .value] + (isLowRank ? [] : [.attentionGate]))
        rates = view.products(isLowRank ? [.decayInput, .gateInput, .rate] : [.decayInput, .rate])
        lowRank = isLowRank ? (view.matrix(.decayUp), view.matrix(.attentionGate)) : nil
        convolution = view.vector(.convolution)
        decay = view.vector(.decay)
        decayBias = view.vector(.decayBias)
        resultNorm = view.vector(.resultNorm)
    }
}

/// The weights of a gated short convolution (LFM 2), except for the output projection.
struct ConvolutionWeights: Sendable {
    /// The input projection of a gated short convolution, (3 * hiddenSize, hiddenSize). It yields
    /// the input gate, the output gate and the values to convolve.
    let input: PanelMatrix
    let convolution: FloatVector
}

// MARK: feed-forward

/// The weights of one feed-forward network: a dense layer's, or a single expert's.
struct FeedForwardWeights: Sendable {
    /// The gate and up projections, each (width, hiddenSize), possibly fused. An ungated network
    /// has only the up projection.
    let input: [PanelMatrix]
    let inputBiases: [FloatVector]
    /// A feed-forward network's down projection, (hiddenSize, intermediate size).
    let down: PanelMatrix
    let downBias: FloatVector?

    /// The feed-forward network's intermediate size.
    var width: Int { down.inputCount }

    init(_ view: PieceView, expert: Int, isGated: Bool, isRouted: Bool) {
        func marked(_ matrix: PanelMatrix) -> PanelMatrix {
            var matrix = matrix
            matrix.isRouted = isRouted
            return matrix
        }
        input = view.products(isGated ? [.gate, .up] : [.up], expert: expert).map(marked)
        inputBiases = [.gateBias, .upBias].compactMap { view.optionalVector($0, expert: expert) }
        down = marked(view.matrix(.down, expert: expert))
        downBias = view.optionalVector(.downBias, expert: expert)
    }

    /// Loads the weights of the shared expert, which every token uses in addition to its routed
    /// experts.
    init(shared view: PieceView, isGated: Bool) {
        input = view.products(isGated ? [.sharedGate, .sharedUp] : [.sharedUp])
        inputBiases = []
        down = view.matrix(.sharedDown)
        downBias = nil
    }
}

/// The router and the shared expert of a mixture-of-experts layer.
struct ExpertWeights: Sendable {
    /// The mixture-of-experts router's matrix, (expertCount, hiddenSize).
    let router: PanelMatrix
    let routerBias: FloatVector?
    let selectionBias: FloatVector?
    let shared: FeedForwardWeights?
    /// The projection whose sigmoid gates the shared expert's output, (1, hiddenSize).
    let sharedRouter: PanelMatrix?
    let ownNorms: OwnNorms?
    /// The projections into and out of the space that the routed experts work in, if they have one.
    let latent: (down: PanelMatrix, up: PanelMatrix)?
    /// In a hash-routed layer, the place of each token's experts in its activations.
    let hashedRows: RowLayout?
    /// Where the routed experts come from, if they are not all in memory.
    var store: (any ExpertStore)?

    /// Gemma 4's extra weights: norms for the router's input, the routed experts' input and output,
    /// and the shared expert's output, plus a scale for each expert.
    struct OwnNorms: Sendable {
        let router: NormWeights
        let expert: NormWeights
        let expertPost: NormWeights
        let sharedPost: NormWeights
        let scales: FloatVector
    }

    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        router = view.matrix(.router)
        routerBias = view.optionalVector(.routerBias)
        selectionBias = view.optionalVector(.selectionBias)
        let experts = shape.feedForward.experts
        shared =
            experts.sharedSize > 0
            ? FeedForwardWeights(shared: view, isGated: shape.feedForward.isGated) : nil
        latent = experts.latentSize > 0 ? (view.matrix(.latentDown), view.matrix(.latentUp)) : nil
        hashedRows = layer < experts.hashedLayerCount ? shape.hashedRows(ofLayer: layer) : nil
        sharedRouter = experts.isSharedGated ? view.matrix(.sharedRouter) : nil
        func norm(_ role: PieceLayout.Role) -> NormWeights {
            NormWeights(weight: view.vector(role), bias: nil)
        }
        ownNorms =
            experts.haveOwnNorms
            ? OwnNorms(
                router: norm(.routerNorm), expert: norm(.expertNorm),
                expertPost: norm(.expertPostNorm), sharedPost: norm(.sharedPostNorm),
                scales: view.vector(.expertScales))
            : nil
    }
}

// MARK: reading a piece

/// A model piece whose size and header have been validated against the model's shape, so that its
/// tensors can be read without further checks.
struct PieceView: Sendable {
    let bytes: WeightBytes
    let layout: PieceLayout

    /// Checks the size and header of a model's piece `index` against the model's shape.
    init(_ bytes: WeightBytes, index: Int, shape: ModelShape) throws(ModelError) {
        guard bytes.byteCount >= PieceLayout.headerByteCount else {
            throw .wrongPieceSize(
                expected: PieceLayout.piece(index, of: shape).byteCount, actual: bytes.byteCount)
        }
        layout = try .piece(
            index, of: shape, header: bytes.bytes(in: 0..<PieceLayout.headerByteCount))
        guard bytes.byteCount == layout.byteCount else {
            throw .wrongPieceSize(expected: layout.byteCount, actual: bytes.byteCount)
        }
        self.bytes = bytes
    }

    func vector(_ role: PieceLayout.Role) -> FloatVector {
        guard let vector = optionalVector(role) else {
            preconditionFailure("this kind of piece has no \(role.rawValue)")
        }
        return vector
    }

    /// Returns a norm's weights and any bias from a model piece, or nil if the piece lacks that
    /// norm.
    func norm(_ role: PieceLayout.Role, _ bias: PieceLayout.Role? = nil) -> NormWeights? {
        optionalVector(role).map {
            NormWeights(weight: $0, bias: bias.flatMap { optionalVector($0) })
        }
    }

    /// Returns a weight vector from a model piece, or nil if the piece lacks it.
    func optionalVector(_ role: PieceLayout.Role, expert: Int = 0) -> FloatVector? {
        layout.section(role, expert: expert).map {
            FloatVector(bytes: bytes, byteOffset: $0.offset, count: $0.columnCount)
        }
    }

    /// Returns all vectors of a role, such as a norm for each residual stream.
    func vectors(_ role: PieceLayout.Role) -> [FloatVector] {
        layout.sections.filter { $0.role == role }.map {
            FloatVector(bytes: bytes, byteOffset: $0.offset, count: $0.columnCount)
        }
    }

    func matrix(_ role: PieceLayout.Role, expert: Int = 0) -> PanelMatrix {
        matrix([role], expert: expert)
    }

    /// Returns a piece's projection matrices that share an input, fused into one if possible.
    /// Fusing requires a common format, and that all but the last matrix fill whole 32-row panels.
    func products(_ roles: [PieceLayout.Role], expert: Int = 0) -> [PanelMatrix] {
        let sections = roles.map { section($0, expert) }
        let isOne = sections.dropLast().allSatisfy {
            $0.rowCount % PieceLayout.panelRowCount == 0 && $0.format == sections.last?.format
        }
        return isOne
            ? [matrix(roles, expert: expert)] : roles.map { matrix($0, expert: expert) }
    }

    private func matrix(_ roles: [PieceLayout.Role], expert: Int) -> PanelMatrix {
        let first = section(roles[0], expert)
        let rowCount = roles.reduce(0) { $0 + section($1, expert).rowCount }
        return PanelMatrix(
            bytes: bytes, byteOffset: first.offset, outputCount: rowCount,
            inputCount: first.columnCount, format: first.format.weightFormat ?? .float16)
    }

    func section(_ role: PieceLayout.Role, _ expert: Int = 0) -> PieceLayout.Section {
        guard let section = layout.section(role, expert: expert) else {
            preconditionFailure("this kind of piece has no \(role.rawValue)")
        }
        return section
    }
}
