import Checkpoints
import Primitives
import Tensors

extension ModelShape {
    /// The parameters of attention over the depth (attention residuals, as in Inkling). Every few
    /// layers, the residual stream is set aside and a new one begins. The input of a block is a
    /// softmax-weighted sum of the current stream and those set aside.
    public struct DepthAttention: Hashable, Sendable {
        /// The number of layers that add to one stream.
        public var span: Int
        public var loop: Loop?

        /// Layers that run several times. Each run counts as a layer of the model and has its own
        /// KV cache. Each pass starts from the same input, and reads the streams of the one before.
        public struct Loop: Hashable, Sendable {
            /// The first layer of the first pass, and the number of layers in a pass.
            public var start: Int
            public var count: Int
            public var passCount: Int
            /// The inner size of the gates that admit what the pass before has computed.
            public var rank: Int

            public init(start: Int, count: Int, passCount: Int, rank: Int) {
                (self.start, self.count, self.passCount, self.rank) = (
                    start, count, passCount, rank
                )
            }
        }

        public init(span: Int, loop: Loop? = nil) { (self.span, self.loop) = (span, loop) }

        /// The number of layers that repeat earlier ones.
        var repeatedCount: Int { loop.map { ($0.passCount &- 1) &* $0.count } ?? 0 }

        /// The streams in which a pass of the loop leaves its results for the next one.
        var earlierPass: Range<Int> {
            guard let loop else { return 0..<0 }
            let first = 1 + (loop.start + loop.count) / span
            return first..<first + loop.count / span
        }

        /// The number of streams: the current one, those set aside, and those of `earlierPass`,
        /// whose places the layers after the loop take over.
        func streamCount(layerCount: Int) -> Int {
            let counts = 1...Limits.layerCount
            // Validation rejects other sizes later.
            guard counts ~= span, counts ~= layerCount, counts ~= loop?.start ?? 1,
                counts ~= loop?.count ?? 1, counts ~= loop?.passCount ?? 1
            else { return 1 }
            return max(
                1, 1 + (layerCount - repeatedCount + span - 1) / span, earlierPass.upperBound)
        }

        /// The pass that a layer belongs to, or nil if it is outside the loop.
        func pass(ofLayer layer: Int) -> Int? {
            guard let loop, (0..<loop.count * loop.passCount).contains(layer - loop.start) else {
                return nil
            }
            return (layer - loop.start) / loop.count
        }

        /// The index that a layer has in the checkpoint, which holds the loop's layers once.
        func depth(ofLayer layer: Int) -> Int {
            guard let loop, layer >= loop.start else { return layer }
            return layer - (pass(ofLayer: layer).map { $0 * loop.count } ?? repeatedCount)
        }
    }

    public var depthAttention: DepthAttention? { parts.depthAttention }

    func validateDepthAttention() throws(ModelError) {
        guard let own = depthAttention else { return }
        try require(own.span, in: 1...Limits.layerCount, "layers per residual stream")
        if let loop = own.loop {
            for count in [loop.start, loop.count, loop.passCount] {
                try require(count, in: 1...layerCount, "size of the loop")
            }
            try require(loop.rank, in: 1...hiddenSize, "rank of the loop's gates")
            try require(
                loop.start % own.span == 0 && loop.count % own.span == 0
                    && loop.start + loop.count * loop.passCount <= layerCount, "loop")
        }
        try require(streamCount, in: 2...Limits.streamCount, "residual stream count")
        try require(
            attention.relative != nil && norms == Norms(epsilon: norms.epsilon) && !isParallel
                && recurrence == nil && hyperConnections == nil && pooling == nil && !scalesLayers
                && residualScale == 1 && rowSize == residualSize && images == ImageParts()
                && !isDraftHead && feedForward.absentLayers.isEmpty
                && !feedForward.experts.haveOwnNorms, "options with attention over the depth")
    }
}

extension ShapeReader {
    /// Reads attention over the depth, and unrolls any loop. Lists by layer must have been read.
    mutating func readDepthAttention() throws(CheckpointError) {
        guard metadata.has("attn_res.block_size") else { return }
        var own = ModelShape.DepthAttention(span: try metadata.size("attn_res.block_size"))
        if metadata.has("loop.count") {
            // Whether training varied the number of passes makes no difference here.
            _ = try metadata.bool("loop.varying")
            let end = try metadata.size("loop.end", most: shape.layerCount)
            let start = try metadata.size("loop.start", most: end - 1)
            own.loop = .init(
                start: start, count: end - start,
                passCount: try metadata.size("loop.count", most: Limits.layerCount),
                rank: try metadata.size("loop.gate_rank"))
        }
        shape.layerCount += own.repeatedCount
        let windowed = shape.attention.windowedLayers
        if !windowed.isEmpty {
            shape.attention.windowedLayers = (0..<shape.layerCount).map {
                windowed[own.depth(ofLayer: $0)]
            }
        }
        shape.depthAttention = own
    }
}

extension PieceLayout {
    /// Adds a layer's norms and its queries over the depth. Every pass of a loop gets the weights
    /// that the later ones need, so that all are the same piece.
    mutating func addDepthAttention(
        _ own: ModelShape.DepthAttention, _ layer: Int, _ shape: ModelShape
    ) {
        let hidden = shape.hiddenSize
        for input in 0..<(shape.attention.hasWindow(layer: layer) ? 1 : 3) {
            addVector(.attentionNorm, hidden, expert: input)
            if layer > 0 { addVector(.depthQuery, hidden, expert: input) }
        }
        addVector(.feedForwardNorm, hidden)
        addVector(.feedForwardQuery, hidden)
        guard let loop = own.loop, own.pass(ofLayer: layer) != nil else { return }
        for input in 0..<DepthWeights.inputCount {
            addVector(.messageQuery, hidden, expert: input)
            addPanels(.messageDown, rows: loop.rank, columns: 2 * hidden, expert: input)
            addPanels(.messageGain, rows: hidden, columns: loop.rank, expert: input)
            addPanels(.messageForget, rows: hidden, columns: loop.rank, expert: input)
        }
    }
}

extension TensorSources {
    /// Locates a section of attention over the depth, or returns nil for any other section.
    func depthSource(of section: PieceLayout.Section, piece: Int, _ prefix: String) -> TensorSource?
    {
        guard shape.depthAttention != nil else { return nil }
        let isSingle = piece == 0 || shape.attention.hasWindow(layer: piece - 1)
        func named(_ name: String) -> TensorSource {
            TensorSource(prefix + name + ".weight", section)
        }
        var input: String { ["q", "k", "v", "ffn"][section.expert] }
        switch section.role {
        case .attentionNorm where !isSingle: return named("attn_\(input)_inp_norm")
        case .depthQuery where piece == 0: return named("output_res_query")
        case .depthQuery:
            return part(section, of: prefix + "attn_res_query.weight", count: isSingle ? 1 : 3)
        case .feedForwardQuery: return named("ffn_res_query")
        case .messageQuery where has(prefix + "loop_msg_query.weight"):
            return part(
                section, of: prefix + "loop_msg_query.weight", count: DepthWeights.inputCount)
        case .messageQuery: return named("loop_\(input)_query")
        case .messageDown: return named("loop_\(input)_ctrl_down")
        case .messageGain: return named("loop_\(input)_ctrl_gain")
        case .messageForget: return named("loop_\(input)_ctrl_forget")
        default: return nil
        }
    }
}

/// The weights that make a layer's inputs from the residual streams.
struct DepthWeights: Sendable {
    /// A layer has an input for its queries, its keys, its values and its feed-forward block.
    static let inputCount = 4

    struct Input: Sendable {
        /// Nil for the attention of the first layer, which has only one stream to read.
        let query: FloatVector?
        let norm: FloatVector
        /// Nil outside a loop and in its first pass.
        let message: Message?
    }

    /// The weights that blend the results of the pass before into an input.
    struct Message: Sendable {
        let query: FloatVector
        let down: PanelMatrix
        /// The projections to the gain of the message, and to how much of the input is forgotten.
        let gates: [PanelMatrix]
    }

    let inputs: [Input]
    /// Whether the queries, keys and values have the same input.
    let hasOneAttentionInput: Bool

    init?(_ view: PieceView, layer: Int, shape: ModelShape) {
        guard let own = shape.depthAttention else { return nil }
        let (norms, queries) = (view.vectors(.attentionNorm), view.vectors(.depthQuery))
        let messages = own.pass(ofLayer: layer) ?? 0 > 0 ? view.vectors(.messageQuery) : []
        inputs = (0..<Self.inputCount).map { index in
            let (isLast, place) = (index == Self.inputCount - 1, index % norms.count)
            return Input(
                query: isLast
                    ? view.vector(.feedForwardQuery) : queries.isEmpty ? nil : queries[place],
                norm: isLast ? view.vector(.feedForwardNorm) : norms[place],
                message: messages.isEmpty
                    ? nil
                    : Message(
                        query: messages[index], down: view.matrix(.messageDown, expert: index),
                        gates: view.products([.messageGain, .messageForget], expert: index)))
        }
        hasOneAttentionInput = norms.count == 1 && messages.isEmpty
    }

    var matrices: [PanelMatrix] { inputs.compactMap(\.message).flatMap { [$0.down] + $0.gates } }
}
