import Checkpoints
import Primitives
import Tensors

extension ModelShape {
    /// The parameters of hyper-connections (Zhu et al. 2024). The residual stream is several
    /// parallel streams. Each block reads a combination of them, and adds its result to each with a
    /// weight of its own. In Qwen4's gated form, a gated mean takes the place of the block's norm.
    public struct HyperConnections: Hashable, Sendable {
        public var streamCount: Int
        /// The inner size of the two matrices that compute the gates, or 0 in the balanced form.
        public var rank: Int
        public var balancing: Balancing?

        /// The balanced form (mHC, Xie et al. 2025), in which a block reads a weighted sum and the
        /// streams are also mixed by a doubly stochastic matrix.
        public struct Balancing: Hashable, Sendable {
            /// The number of Sinkhorn iterations.
            public var roundCount: Int
            public var epsilon: Float
            /// Whether the output head reads a weighted sum too (DeepSeek V4), or else the mean.
            public var weighsHead: Bool
            /// Whether a block reads the streams with the weights that the block before computed,
            /// as does the output head (DeepSeek V4.1).
            public var isDelayed = false

            public init(roundCount: Int, epsilon: Float, weighsHead: Bool) {
                (self.roundCount, self.epsilon, self.weighsHead) = (roundCount, epsilon, weighsHead)
            }
        }

        /// The number of a block's weights in the balanced form.
        var balancedCount: Int { (2 + streamCount) * streamCount }

        /// The number of weights that travel from layer to layer with a token's activations.
        var carriedSize: Int { balancing?.isDelayed == true ? streamCount : 0 }

        public init(streamCount: Int, rank: Int) {
            self.streamCount = streamCount
            self.rank = rank
        }
    }

    public var hyperConnections: HyperConnections? { parts.hyperConnections }
    var streamCount: Int { parts.streamCount }
    /// The size of all of a token's residual streams.
    public var residualSize: Int { parts.residualSize }

    func validateHyperConnections() throws(ModelError) {
        guard let hyperConnections else { return }
        try require(streamCount, in: 2...Limits.streamCount, "residual stream count")
        if let own = hyperConnections.balancing {
            try require(own.roundCount, in: 1...Limits.balancingRoundCount, "Sinkhorn iterations")
            try require(
                own.epsilon > 0 && own.epsilon < 1 && hyperConnections.rank == 0
                    && ngrams?.isEngram != false && !(own.isDelayed && own.weighsHead),
                "balanced hyper-connections")
        } else {
            try require(hyperConnections.rank, in: 1...Limits.hiddenSize, "hyper-connection rank")
        }
        try require(
            norms == Norms(epsilon: norms.epsilon) && !isParallel && !scalesLayers && pooling == nil
                && layerInputSize == 0 && attention.borrowingLayerCount == 0
                && !feedForward.experts.haveOwnNorms && images.featureLayerCount == 0,
            "options with hyper-connections")
    }
}

extension ShapeReader {
    mutating func readHyperConnections() throws(CheckpointError) {
        guard metadata.has("hyper_connection.count") else { return }
        let rounds = "hyper_connection.sinkhorn_iterations"
        var own = ModelShape.HyperConnections(
            streamCount: try metadata.size("hyper_connection.count"), rank: 0)
        if metadata.has(rounds) {
            own.balancing = .init(
                roundCount: try metadata.size(rounds),
                epsilon: Float(try metadata.number("hyper_connection.epsilon", in: 0...1)),
                weighsHead: has("output_hc_fn.weight"))
            own.balancing?.isDelayed = traits.delaysStreamWeights
        } else {
            own.rank = try metadata.size("hyper_connection.low_rank")
        }
        shape.hyperConnections = own
    }
}

/// The sections of one hyper-connection, and the prefix of its tensors' names.
struct ConnectionRoles {
    /// The norm, which in the gated form has a vector for each stream.
    let norm: PieceLayout.Role
    /// The matrix that reads all streams.
    let down: PieceLayout.Role
    let up: PieceLayout.Role
    /// The matrix that weights a block's result for each stream. The output head has none.
    let inject: PieceLayout.Role?
    /// The balanced form's biases and scales.
    let biases: PieceLayout.Role
    let scales: PieceLayout.Role
    let stem: String

    static let attention = ConnectionRoles(
        norm: .attentionNorm, down: .attentionStreamDown, up: .attentionStreamUp,
        inject: .attentionInject, biases: .attentionStreamBias, scales: .attentionStreamScale,
        stem: "hc_attn")
    static let feedForward = ConnectionRoles(
        norm: .feedForwardNorm, down: .feedForwardStreamDown, up: .feedForwardStreamUp,
        inject: .feedForwardInject, biases: .feedForwardStreamBias, scales: .feedForwardStreamScale,
        stem: "hc_ffn")
    static let head = ConnectionRoles(
        norm: .finalNorm, down: .headStreamDown, up: .headStreamUp, inject: nil,
        biases: .headStreamBias, scales: .headStreamScale, stem: "output_hc")
}

extension PieceLayout {
    mutating func addConnection(_ roles: ConnectionRoles, _ shape: ModelShape) {
        guard let own = shape.hyperConnections else { return }
        if let balancing = own.balancing {
            let isHead = roles.inject == nil
            addVector(roles.norm, shape.hiddenSize)
            guard !isHead || balancing.weighsHead else { return }
            let count = isHead ? own.streamCount : own.balancedCount
            addVector(roles.biases, count)
            addVector(roles.scales, isHead ? 1 : 3)
            return addPanels(roles.down, rows: count, columns: shape.residualSize)
        }
        let rank = own.rank
        addStreamNorm(roles.norm, shape)
        addPanels(roles.down, rows: rank, columns: shape.residualSize)
        if let inject = roles.inject {
            addPanels(inject, rows: shape.streamCount, columns: shape.residualSize)
        }
        addPanels(roles.up, rows: shape.residualSize, columns: rank)
    }

    mutating func addStreamNorm(_ role: Role, _ shape: ModelShape) {
        for stream in 0..<shape.streamCount { addVector(role, shape.hiddenSize, expert: stream) }
    }
}

extension TensorSources {
    /// Locates a section of a hyper-connection, or returns nil for any other section.
    func connectionSource(of section: PieceLayout.Section, _ prefix: String) -> TensorSource? {
        guard let rank = shape.hyperConnections?.rank,
            let roles = [ConnectionRoles.attention, .feedForward, .head].first(where: {
                [$0.norm, $0.down, $0.up, $0.inject, $0.biases, $0.scales].contains(section.role)
            })
        else { return nil }
        var (stem, plain) = (prefix + roles.stem, [section.rowCount, section.columnCount])
        // GGUF files have another name for the one before an MTP layer's output head.
        if roles.inject == nil, has(prefix + "nextn.hc_head_norm.weight") {
            stem = prefix + "nextn.hc_head"
        }
        if shape.hyperConnections?.balancing != nil {
            let names = [roles.down: "_fn", roles.biases: "_base", roles.scales: "_scale"]
            return names[section.role].map { TensorSource(stem + $0 + ".weight", section) }
        }
        switch section.role {
        case roles.norm: return streamNormSource(of: section, name: stem + "_norm.weight")
        case roles.up: return TensorSource(name: stem + "_up.weight", shape: plain)
        default:
            let (isDown, both) = (section.role == roles.down, stem + "_down_inject.weight")
            guard has(both) else {
                return TensorSource(
                    name: stem + (isDown ? "_down.weight" : "_inject.weight"), shape: plain)
            }
            return TensorSource(
                name: both, shape: [rank + shape.streamCount, section.columnCount],
                start: isDown ? 0 : rank)
        }
    }

    /// Locates one stream's weights in a norm for all streams, which is a vector or has a row for
    /// each stream.
    func streamNormSource(of section: PieceLayout.Section, name: String) -> TensorSource {
        part(section, of: name, count: shape.streamCount)
    }
}

/// The weights of one hyper-connection.
indirect enum ConnectionWeights: Sendable {
    /// `input` is the down projection of the gates and, except before the output head, the
    /// projection to the weights of the block's result. They may be fused.
    case gated(norms: [FloatVector], input: [PanelMatrix], up: PanelMatrix)
    case balanced(input: PanelMatrix, biases: FloatVector, scales: FloatVector, norm: FloatVector)
    case mean(norm: FloatVector)

    init?(_ view: PieceView, _ roles: ConnectionRoles, shape: ModelShape) {
        guard let own = shape.hyperConnections else { return nil }
        if own.balancing == nil {
            self = .gated(
                norms: view.vectors(roles.norm),
                input: view.products([roles.down, roles.inject].compactMap { $0 }),
                up: view.matrix(roles.up))
        } else if let biases = view.optionalVector(roles.biases) {
            self = .balanced(
                input: view.matrix(roles.down), biases: biases, scales: view.vector(roles.scales),
                norm: view.vector(roles.norm))
        } else {
            self = .mean(norm: view.vector(roles.norm))
        }
    }

    var matrices: [PanelMatrix] {
        switch self {
        case .gated(_, let input, let up): input + [up]
        case .balanced(let input, _, _, _): [input]
        case .mean: []
        }
    }
}
