import Checkpoints
import Primitives
import Tensors

extension ModelShape.Attention {
    /// The parameters of attention with relative positions (Inkling). In place of RoPE, each query
    /// computes its own sink and a bias for each distance. Keys, values and the results of both of
    /// a layer's blocks pass through short convolutions.
    public struct Relative: Hashable, Sendable {
        /// The number of coefficients with which a query head combines the rows of the bias table.
        public var size: Int
        /// The number of distances with a bias in layers without a sliding window.
        public var reach: Int
        /// The number of tokens that a convolution spans, including the current one.
        public var tapCount: Int
        /// The bounds on the L2 norm of a query or key head, and of a head's coefficients.
        public var headLimit: Float
        public var coefficientLimit: Float
        /// Without a window, the queries and coefficients at position p are multiplied by 1 +
        /// weight * ln(max(1, (p + 1) / period)).
        public var growth: Growth

        public init(
            size: Int, reach: Int, tapCount: Int, headLimit: Float, coefficientLimit: Float,
            growth: Growth
        ) {
            (self.size, self.reach, self.tapCount) = (size, reach, tapCount)
            (self.headLimit, self.coefficientLimit) = (headLimit, coefficientLimit)
            self.growth = growth
        }

        init(from reader: inout ByteReader) throws(WireError) {
            self.init(
                size: try reader.readCount(limit: Limits.headSize),
                reach: try reader.readCount(limit: Limits.contextLength),
                tapCount: try reader.readCount(limit: Limits.convolutionRowCount),
                headLimit: try reader.readFloat(), coefficientLimit: try reader.readFloat(),
                growth: Growth(
                    weight: try reader.readFloat(),
                    period: try reader.readCount(limit: Limits.contextLength)))
        }
    }
}

extension ByteWriter {
    mutating func write(_ own: ModelShape.Attention.Relative) {
        write(varints: [own.size, own.reach, own.tapCount])
        for number in [own.headLimit, own.coefficientLimit, own.growth.weight] {
            write(number.bitPattern)
        }
        writeVarint(own.growth.period)
    }
}

extension ModelShape {
    /// The widths of a layer's convolutions over its keys, its values, the result of its attention
    /// and that of its feed-forward block. Empty without relative positions.
    var convolvedWidths: [Int] {
        guard attention.relative != nil else { return [] }
        return [attention.keyValueSize, attention.keyValueSize, hiddenSize, hiddenSize]
    }

    func validateRelativeAttention() throws(ModelError) {
        guard let own = attention.relative else { return }
        try require(own.size, in: 1...Limits.headSize, "relative position size")
        for reach in [own.reach, attention.window ?? 1] {
            try require(reach, in: 1...Limits.biasedDistanceCount, "reach of position biases")
        }
        try require(own.tapCount, in: 2...Limits.convolutionRowCount, "convolution kernel size")
        try require(own.growth.period, in: 1...Limits.contextLength, "query scaling period")
        try require(
            [own.headLimit, own.coefficientLimit].allSatisfy { $0 > 0 && $0 <= 1e6 }
                && (0...10).contains(own.growth.weight), "limits of relative attention")
        var plain = Attention(
            headCount: attention.headCount, keyValueHeadCount: attention.keyValueHeadCount,
            headSize: attention.headSize)
        (plain.window, plain.windowedLayers) = (attention.window, attention.windowedLayers)
        plain.relative = own
        try require(
            attention == plain && rotation == .absent && depthAttention != nil
                && attention.headCount * (own.size + 1) <= Limits.layerWidth,
            "relative attention options")
    }
}

extension ShapeReader {
    mutating func readRelativeAttention() throws(CheckpointError) {
        func common(_ keys: String...) throws(CheckpointError) -> Int {
            var values: [Int] = []
            for key in keys { values += try metadata.integers("attention." + key) ?? [] }
            guard let value = values.min(), value == values.max(), (1...1 << 20).contains(value)
            else {
                throw metadata.wrong(
                    "attention." + keys[0], "one value for all layers", "\(Set(values).sorted())")
            }
            return value
        }
        func number(_ key: String) throws(CheckpointError) -> Float {
            Float(try metadata.number("attention." + key, in: 0...1e6))
        }
        shape.attention = ModelShape.Attention(
            headCount: try common("head_count"), keyValueHeadCount: try common("head_count_kv"),
            headSize: try common("key_length", "key_length_swa", "value_length", "value_length_swa")
        )
        shape.attention.window = try metadata.size("attention.sliding_window")
        shape.attention.windowedLayers = try readWindowedLayers()
        shape.attention.relative = .init(
            size: try metadata.size("attention.relative_length"),
            reach: try metadata.size("attention.relative_extent"),
            tapCount: try metadata.size("shortconv.l_cache"), headLimit: try number("qk_clip"),
            coefficientLimit: try number("relative_clip"),
            growth: .init(
                weight: try number("log_scale_alpha"),
                period: try metadata.size("attention.log_scale_floor")))
    }
}

extension PieceLayout {
    mutating func addVectors(
        of own: ModelShape.Attention.Relative, _ layer: Int, _ shape: ModelShape
    ) {
        let attention = shape.attention
        let window = attention.hasWindow(layer: layer) ? attention.window : nil
        addVector(.queryNorm, attention.querySize)
        addVector(.coefficientScale, attention.headCount * own.size)
        addVector(.distanceTable, own.size * (window ?? own.reach))
        for (index, width) in shape.convolvedWidths.enumerated() {
            addVector(.convolution, own.tapCount * width, expert: index)
        }
    }

    mutating func addMatrices(
        of own: ModelShape.Attention.Relative, _ layer: Int, _ shape: ModelShape
    ) {
        let (attention, hidden) = (shape.attention, shape.hiddenSize)
        addPanels(.query, rows: attention.querySize, columns: hidden)
        addPanels(.attentionGate, rows: attention.querySize, columns: hidden)
        addPanels(.coefficients, rows: attention.headCount * own.size, columns: hidden)
        addPanels(.sinkInput, rows: attention.headCount, columns: hidden)
        for (role, taps) in [(Role.key, Role.keyTaps), (.value, .valueTaps)] {
            addPanels(role, rows: attention.keyValueSize, columns: hidden)
            guard !attention.hasWindow(layer: layer) else { continue }
            addPanels(taps, rows: attention.keyValueHeadCount * own.tapCount, columns: hidden)
        }
        addPanels(.output, rows: hidden, columns: attention.querySize)
    }
}

extension TensorSources {
    func relativeSource(
        of section: PieceLayout.Section, _ own: ModelShape.Attention.Relative, _ prefix: String
    ) -> TensorSource? {
        func vector(_ name: String, columnCount: Int) -> TensorSource {
            TensorSource(
                name: prefix + name + ".weight",
                shape: [section.columnCount / columnCount, columnCount])
        }
        switch section.role {
        case .queryNorm: return vector("attn_q_clip", columnCount: shape.attention.headSize)
        case .coefficientScale: return vector("attn_rel_clip", columnCount: own.size)
        case .distanceTable: return vector("attn_rel_bias", columnCount: own.size)
        case .convolution:
            let stem = ["attn_k", "attn_v", "attn_post", "ffn_post"][section.expert]
            return vector(stem + "_conv", columnCount: own.tapCount)
        default:
            let names: [PieceLayout.Role: String] = [
                .coefficients: "attn_rel", .sinkInput: "attn_sink_proj",
                .keyTaps: "attn_k_conv_proj", .valueTaps: "attn_v_conv_proj",
            ]
            return names[section.role].map { TensorSource(prefix + $0 + ".weight", section) }
        }
    }
}

/// The weights of attention with relative positions, except for the output projection.
struct RelativeWeights: Sendable {
    /// The projections of each of the three inputs: to the queries, the output gate, the
    /// coefficients and the sinks; to the keys and any taps; and to the values and any taps.
    let inputs: [[PanelMatrix]]
    let queryScales: FloatVector
    let coefficientScales: FloatVector
    /// The position biases, (coefficients, distances).
    let table: FloatVector
    /// The weights of the convolutions in `ModelShape.convolvedWidths`.
    let convolutions: [FloatVector]

    init(_ view: PieceView) {
        let roles: [[PieceLayout.Role]] = [
            [.query, .attentionGate, .coefficients, .sinkInput], [.key, .keyTaps],
            [.value, .valueTaps],
        ]
        inputs = roles.map { view.products($0.filter { view.layout.section($0) != nil }) }
        (queryScales, coefficientScales) = (view.vector(.queryNorm), view.vector(.coefficientScale))
        (table, convolutions) = (view.vector(.distanceTable), view.vectors(.convolution))
    }
}
