public import Tensors

/// The weights of one layer: views over one piece. Rows of a matrix are outputs.
public struct LayerWeights: Sendable {
    /// hiddenSize; behind the sum in BERT. None where only what is added is normed, and in the
    /// first layer of some encoders.
    let attentionNorm: NormWeights?
    /// hiddenSize; none where attention and feed-forward read the same row, or see above.
    let feedForwardNorm: NormWeights?
    /// hiddenSize, of what is added.
    let postAttentionNorm: NormWeights?
    let postFeedForwardNorm: NormWeights?
    let mixer: MixerWeights
    /// (hiddenSize, numbers that the mixer gives)
    let output: PanelMatrix
    let outputBias: FloatVector?
    /// One for each expert; a single one where there are none.
    let feedForwards: [FeedForwardWeights]
    let experts: ExpertWeights?
    /// What the whole result is multiplied by.
    let scale: Float
    let layerInput: LayerInputWeights?

    /// Views of the piece of layer `layer`. Throws unless it has the size and a header that `shape`
    /// gives.
    public init(_ bytes: WeightBytes, layer: Int, shape: ModelShape) throws(ModelError) {
        guard (0..<shape.layerCount).contains(layer) else {
            throw .invalidShape("\(shape.layerCount) layers, of which \(layer) is none")
        }
        self.init(try PieceView(bytes, index: 1 + layer, shape: shape), layer: layer, shape: shape)
    }

    /// Views of a piece in which these sections are.
    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        attentionNorm = view.norm(.attentionNorm, .attentionNormBias)
        feedForwardNorm = view.norm(.feedForwardNorm, .feedForwardNormBias)
        postAttentionNorm = view.norm(.postAttentionNorm)
        postFeedForwardNorm = view.norm(.postFeedForwardNorm)
        mixer = MixerWeights(view, layer: layer, shape: shape)
        output = view.matrix(.output)
        outputBias = view.optionalVector(.outputBias)
        let expertCount = shape.feedForward.expertCount(ofLayer: layer)
        feedForwards = (0..<max(1, expertCount)).map {
            FeedForwardWeights(view, expert: $0, isGated: shape.feedForward.isGated)
        }
        experts = expertCount > 0 ? ExpertWeights(view, shape: shape) : nil
        scale = view.optionalVector(.layerScale)?[0] ?? 1
        layerInput = shape.layerInputSize > 0 ? LayerInputWeights(view) : nil
    }
}

/// How a layer's own numbers of a token come into the residual stream.
struct LayerInputWeights: Sendable {
    /// (layerInputSize, hiddenSize)
    let gate: PanelMatrix
    /// (hiddenSize, layerInputSize)
    let output: PanelMatrix
    /// hiddenSize
    let norm: NormWeights

    init(_ view: PieceView) {
        gate = view.matrix(.layerInputGate)
        output = view.matrix(.layerInputOutput)
        norm = NormWeights(weight: view.vector(.layerInputNorm), bias: nil)
    }
}

/// A norm of rows: with a bias it is a LayerNorm.
struct NormWeights: Sendable {
    let weight: FloatVector
    let bias: FloatVector?
}

// MARK: how positions see each other

enum MixerWeights: Sendable {
    case attention(AttentionWeights)
    case latentAttention(LatentWeights)
    case deltaNet(DeltaNetWeights)
    case convolution(ConvolutionWeights)

    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        switch shape.mixer(ofLayer: layer) {
        case .attention: self = .attention(AttentionWeights(view, layer: layer, shape: shape))
        case .latentAttention(let latent):
            self = .latentAttention(LatentWeights(view, latent, shape: shape))
        case .deltaNet: self = .deltaNet(DeltaNetWeights(view))
        case .convolution:
            self = .convolution(
                ConvolutionWeights(
                    input: view.matrix(.query), convolution: view.vector(.convolution)))
        }
    }
}

struct AttentionWeights: Sendable {
    /// A head's numbers, or a whole row's.
    let queryNorm: NormWeights?
    let keyNorm: NormWeights?
    /// Query, key, value and gate, as far as they are there, each with hiddenSize inputs: one
    /// product or several; the bits are the same either way.
    let input: [PanelMatrix]
    /// A query's, a key's and a value's numbers, or none.
    let biases: [FloatVector]
    /// One for each query head.
    let sinks: FloatVector?

    init(_ view: PieceView, layer: Int, shape: ModelShape) {
        queryNorm = view.norm(.queryNorm, .queryNormBias)
        keyNorm = view.norm(.keyNorm, .keyNormBias)
        let roles: [PieceLayout.Role] = [.query, .key, .value, .attentionGate]
        input = view.products(roles.filter { view.layout.section($0) != nil })
        biases = [.queryBias, .keyBias, .valueBias].compactMap { view.optionalVector($0) }
        sinks = view.optionalVector(.sinks)
    }
}

struct LatentWeights: Sendable {
    /// Of the narrow row that queries come from; none where that is the row itself.
    let queryNorm: NormWeights?
    /// Of the narrow row that keys and values come from.
    let keyNorm: NormWeights
    /// From the row: the queries' narrow row, if there is one, and the keys' with rotated numbers.
    let input: [PanelMatrix]
    /// (headCount * headSize, narrow row or hiddenSize)
    let query: PanelMatrix
    /// By head: (rank, numbers that are not rotated), and (valueSize, rank).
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

struct DeltaNetWeights: Sendable {
    /// Queries, keys, values and the result's gate.
    let input: [PanelMatrix]
    /// How fast each head's state fades, and how much of a row it takes up.
    let rates: [PanelMatrix]
    /// For each of the rows that it sees, the oldest first, a number for each one that it reads.
    let convolution: FloatVector
    let decay: FloatVector
    let decayBias: FloatVector
    let resultNorm: FloatVector

    init(_ view: PieceView) {
        input = view.products([.query, .key, .value, .attentionGate])
        rates = view.products([.decayInput, .rate])
        convolution = view.vector(.convolution)
        decay = view.vector(.decay)
        decayBias = view.vector(.decayBias)
        resultNorm = view.vector(.resultNorm)
    }
}

struct ConvolutionWeights: Sendable {
    /// (3 hiddenSize, hiddenSize): a gate before, a gate behind, and the row.
    let input: PanelMatrix
    let convolution: FloatVector
}

// MARK: feed-forward

/// One feed-forward network: of a layer, or of one of its experts.
struct FeedForwardWeights: Sendable {
    /// Gate and up, each (width, hiddenSize): one product or two; up alone without gate.
    let input: [PanelMatrix]
    let inputBiases: [FloatVector]
    /// (hiddenSize, width)
    let down: PanelMatrix
    let downBias: FloatVector?

    /// Numbers between its matrices.
    var width: Int { down.inputCount }

    init(_ view: PieceView, expert: Int, isGated: Bool) {
        input = view.products(isGated ? [.gate, .up] : [.up], expert: expert)
        inputBiases = [.gateBias, .upBias].compactMap { view.optionalVector($0, expert: expert) }
        down = view.matrix(.down, expert: expert)
        downBias = view.optionalVector(.downBias, expert: expert)
    }

    /// The network that every row uses beside its experts.
    init(shared view: PieceView) {
        input = view.products([.sharedGate, .sharedUp])
        inputBiases = []
        down = view.matrix(.sharedDown)
        downBias = nil
    }
}

/// What chooses among a layer's experts, and what stands beside them.
struct ExpertWeights: Sendable {
    /// (expertCount, hiddenSize)
    let router: PanelMatrix
    let routerBias: FloatVector?
    let selectionBias: FloatVector?
    let shared: FeedForwardWeights?
    /// (1, hiddenSize): its sigmoid is the share of that network.
    let sharedRouter: PanelMatrix?
    let ownNorms: OwnNorms?

    /// Norms of what the router reads, of what the experts read and give, and of what the network
    /// beside them gives; and a factor for each expert.
    struct OwnNorms: Sendable {
        let router: NormWeights
        let expert: NormWeights
        let expertPost: NormWeights
        let sharedPost: NormWeights
        let scales: FloatVector
    }

    init(_ view: PieceView, shape: ModelShape) {
        router = view.matrix(.router)
        routerBias = view.optionalVector(.routerBias)
        selectionBias = view.optionalVector(.selectionBias)
        let experts = shape.feedForward.experts
        shared = experts.sharedSize > 0 ? FeedForwardWeights(shared: view) : nil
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

/// A piece whose size and header agree with its shape: sections can be read without further checks.
struct PieceView {
    let bytes: WeightBytes
    let layout: PieceLayout

    /// Checks piece `index` of a model.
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

    /// A norm that only some shapes have, with the bias that it may have.
    func norm(_ role: PieceLayout.Role, _ bias: PieceLayout.Role? = nil) -> NormWeights? {
        optionalVector(role).map {
            NormWeights(weight: $0, bias: bias.flatMap { optionalVector($0) })
        }
    }

    /// A vector that only some shapes have.
    func optionalVector(_ role: PieceLayout.Role, expert: Int = 0) -> FloatVector? {
        layout.section(role, expert: expert).map {
            FloatVector(bytes: bytes, byteOffset: $0.offset, count: $0.columnCount)
        }
    }

    func matrix(_ role: PieceLayout.Role, expert: Int = 0) -> PanelMatrix {
        matrix([role], expert: expert)
    }

    /// Matrices that read the same input, merged into one where their memory allows it: all have
    /// the same format, and all but the last end with a whole panel.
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
