package import Tensors

/// The weights of a model made of plain Llama blocks, which is what the backward pass supports.
package struct DenseWeights: Sendable {
    package struct Layer: Sendable {
        package let attentionNorm: FloatVector
        /// The projection to queries, keys and values.
        package let attentionInput: FrozenProjection
        package let queryNorm: FloatVector?
        package let keyNorm: FloatVector?
        package let attentionOutput: FrozenProjection
        package let feedForwardNorm: FloatVector
        /// The projection to the gate and up values.
        package let feedForwardInput: FrozenProjection
        package let feedForwardOutput: FrozenProjection
    }

    package let shape: ModelShape
    package let embedding: PanelMatrix
    package let layers: [Layer]
    package let finalNorm: FloatVector
    package let head: FrozenProjection

    /// Creates views into a model's first piece and one piece per layer.
    package init(shape: ModelShape, pieces: [WeightBytes]) throws(ModelError) {
        guard shape.hasPlainBlocks, pieces.count > shape.layerCount else {
            throw .unsupported("it is not a complete model with plain Llama blocks")
        }
        let first = try PieceView(pieces[0], index: 0, shape: shape)
        self.shape = shape
        embedding = first.matrix(.embedding)
        finalNorm = first.vector(.finalNorm)
        head = FrozenProjection(first, [shape.head.isTied ? .embedding : .head], biases: [])
        layers = try (1...shape.layerCount).map { index throws(ModelError) in
            let view = try PieceView(pieces[index], index: index, shape: shape)
            return Layer(
                attentionNorm: view.vector(.attentionNorm),
                attentionInput: FrozenProjection(
                    view, [.query, .key, .value], biases: [.queryBias, .keyBias, .valueBias]),
                queryNorm: view.optionalVector(.queryNorm), keyNorm: view.optionalVector(.keyNorm),
                attentionOutput: FrozenProjection(view, [.output], biases: [.outputBias]),
                feedForwardNorm: view.vector(.feedForwardNorm),
                feedForwardInput: FrozenProjection(
                    view, [.gate, .up], biases: [.gateBias, .upBias]),
                feedForwardOutput: FrozenProjection(view, [.down], biases: [.downBias]))
        }
    }

    /// Each layer's attention mask and its RoPE table for `positionCount` positions, if it has one.
    package func attention(positionCount: Int) -> [(rule: AttentionRule, table: RotaryTable?)] {
        let rules = AttentionRules(shape)
        let rotations = Rotations(shape, positionCount: positionCount)
        return layers.indices.map {
            (rules.rule(layer: $0), rotations.table(layer: $0, isLong: false))
        }
    }

    /// The factor of the attention queries at a position.
    package func queryFactor(at position: Int) -> Float {
        shape.attention.growth?.factor(at: position) ?? 1
    }
}

extension FrozenProjection {
    fileprivate init(_ view: PieceView, _ roles: [PieceLayout.Role], biases: [PieceLayout.Role]) {
        self.init(
            matrices: view.products(roles), biases: biases.compactMap { view.optionalVector($0) })
    }
}

extension ModelShape {
    /// Whether a model differs from Llama only in the ways that `DenseWeights` describes. The test
    /// lists what is allowed, so that it rejects any option that shapes gain later.
    package var hasPlainBlocks: Bool {
        var plain = UncheckedShape(
            architecture: architecture, layerCount: layerCount, hiddenSize: hiddenSize,
            vocabularySize: vocabularySize, contextLength: contextLength,
            norms: Norms(epsilon: norms.epsilon),
            attention: Attention(
                headCount: attention.headCount, keyValueHeadCount: attention.keyValueHeadCount,
                headSize: attention.headSize),
            rotation: rotation, feedForward: FeedForward(size: feedForward.size),
            head: OutputHead(isTied: head.isTied))
        (plain.rotation.longDivisors, plain.rotation.originalContextLength) = ([], 0)
        plain.attention.scale = attention.scale
        plain.attention.window = attention.window
        plain.attention.windowedLayers = attention.windowedLayers
        plain.attention.unrotatedLayers = attention.unrotatedLayers
        plain.attention.hasInputBias = attention.hasInputBias
        plain.attention.hasOutputBias = attention.hasOutputBias
        plain.attention.normsHeads = attention.normsHeads
        plain.attention.growth = attention.growth
        plain.feedForward.hasBias = feedForward.hasBias
        plain.pooling = pooling == .lastRow ? .lastRow : nil
        plain.usesTwoTerms = usesTwoTerms
        return plain == parts
    }
}
