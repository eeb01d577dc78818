import Checkpoints
import Primitives
import Tensors

extension ModelShape {
    /// The parameters of hyper-connections (Zhu et al. 2024) in the gated form of Qwen4. The
    /// residual stream is several parallel streams. Each block reads a gated mean of them, in place
    /// of its norm, and adds its result to each with a weight of its own.
    public struct HyperConnections: Hashable, Sendable {
        public var streamCount: Int
        /// The inner size of the two matrices that compute the gates.
        public var rank: Int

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
        try require(hyperConnections.rank, in: 1...Limits.hiddenSize, "hyper-connection rank")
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
        shape.hyperConnections = .init(
            streamCount: try metadata.size("hyper_connection.count"),
            rank: try metadata.size("hyper_connection.low_rank"))
    }
}

/// The sections of one hyper-connection, and the prefix of its tensors' names.
struct ConnectionRoles {
    /// The norm, which has a vector for each stream.
    let norm: PieceLayout.Role
    let down: PieceLayout.Role
    let up: PieceLayout.Role
    /// The matrix that weights a block's result for each stream. The output head has none.
    let inject: PieceLayout.Role?
    let stem: String

    static let attention = ConnectionRoles(
        norm: .attentionNorm, down: .attentionStreamDown, up: .attentionStreamUp,
        inject: .attentionInject, stem: "hc_attn")
    static let feedForward = ConnectionRoles(
        norm: .feedForwardNorm, down: .feedForwardStreamDown, up: .feedForwardStreamUp,
        inject: .feedForwardInject, stem: "hc_ffn")
    static let head = ConnectionRoles(
        norm: .finalNorm, down: .headStreamDown, up: .headStreamUp, inject: nil, stem: "output_hc")
}

extension PieceLayout {
    mutating func addConnection(_ roles: ConnectionRoles, _ shape: ModelShape) {
        guard let rank = shape.hyperConnections?.rank else { return }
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
                [$0.norm, $0.down, $0.up, $0.inject].contains(section.role)
            })
        else { return nil }
        let (stem, plain) = (prefix + roles.stem, [section.rowCount, section.columnCount])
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
        let hasRows = checkpoint.tensor(name)?.shape.count == 2
        return TensorSource(
            name: name,
            shape: hasRows ? [shape.streamCount, shape.hiddenSize] : [shape.residualSize],
            start: section.expert * shape.hiddenSize)
    }
}

/// The weights of one hyper-connection.
struct ConnectionWeights: Sendable {
    let norms: [FloatVector]
    /// The down projection of the gates and, except before the output head, the projection to the
    /// weights of the block's result. They may be fused.
    let input: [PanelMatrix]
    let up: PanelMatrix

    init?(_ view: PieceView, _ roles: ConnectionRoles, shape: ModelShape) {
        guard shape.hyperConnections != nil else { return nil }
        norms = view.streamNorm(roles.norm, shape: shape)
        input = view.products([roles.down, roles.inject].compactMap { $0 })
        up = view.matrix(roles.up)
    }
}

extension PieceView {
    func streamNorm(_ role: PieceLayout.Role, shape: ModelShape) -> [FloatVector] {
        (0..<shape.streamCount).compactMap { optionalVector(role, expert: $0) }
    }
}
