package import Tensors

/// The weights of a model made of dense Llama, Granite or Gemma layers, which is what the backward
/// pass supports.
package struct DenseWeights: Sendable {
    package struct Layer: Sendable {
        package let attentionNorm: FloatVector
        /// The projection to queries, and to keys and values if the layer has weights for them.
        package let attentionInput: FrozenProjection
        package let queryNorm: FloatVector?
        package let keyNorm: FloatVector?
        package let valueNorm: FloatVector?
        package let attentionOutput: FrozenProjection
        package let postAttentionNorm: FloatVector?
        package let feedForwardNorm: FloatVector
        /// The projection to the gate and up values.
        package let feedForwardInput: FrozenProjection
        package let feedForwardOutput: FrozenProjection
        package let postFeedForwardNorm: FloatVector?
        /// The weights that add the layer's per-layer embedding (Gemma 4 E).
        package let input: (gate: FrozenProjection, output: FrozenProjection, norm: FloatVector)?
        /// The factor of the layer's whole output.
        package let scale: Float
    }

    package let shape: ModelShape
    package let embedding: PanelMatrix
    package let layerInputs: LayerInputTable?
    package let layers: [Layer]
    package let finalNorm: FloatVector
    package let head: FrozenProjection

    /// Creates views into a model's first piece and one piece per layer.
    package init(shape: ModelShape, pieces: [WeightBytes]) throws(ModelError) {
        guard shape.hasPlainBlocks, pieces.count > shape.layerCount else {
            throw .unsupported("it is not a complete model with dense layers")
        }
        let first = try PieceView(pieces[0], index: 0, shape: shape)
        self.shape = shape
        embedding = first.matrix(.embedding)
        layerInputs = shape.layerInputSize > 0 ? LayerInputTable(first) : nil
        finalNorm = first.vector(.finalNorm)
        head = FrozenProjection(first, [shape.head.isTied ? .embedding : .head], biases: [])
        layers = try (1...shape.layerCount).map { index throws(ModelError) in
            let view = try PieceView(pieces[index], index: index, shape: shape)
            let headSize = shape.attention.heads(ofLayer: index - 1).size
            return Layer(
                attentionNorm: view.vector(.attentionNorm),
                attentionInput: FrozenProjection(
                    view, [.query, .key, .value], biases: [.queryBias, .keyBias, .valueBias]),
                queryNorm: view.optionalVector(.queryNorm), keyNorm: view.optionalVector(.keyNorm),
                valueNorm: shape.attention.normsValues
                    ? NormConstants.weights(1, count: headSize).weight : nil,
                attentionOutput: FrozenProjection(view, [.output], biases: [.outputBias]),
                postAttentionNorm: view.optionalVector(.postAttentionNorm),
                feedForwardNorm: view.vector(.feedForwardNorm),
                feedForwardInput: FrozenProjection(
                    view, [.gate, .up], biases: [.gateBias, .upBias]),
                feedForwardOutput: FrozenProjection(view, [.down], biases: [.downBias]),
                postFeedForwardNorm: view.optionalVector(.postFeedForwardNorm),
                input: view.optionalVector(.layerInputNorm).map {
                    (
                        FrozenProjection(view, [.layerInputGate], biases: []),
                        FrozenProjection(view, [.layerInputOutput], biases: []), $0
                    )
                }, scale: view.optionalVector(.layerScale)?[0] ?? 1)
        }
    }

    /// Each layer's attention mask, scale and soft cap.
    package var attentionRules: [AttentionRule] {
        layers.indices.map(AttentionRules(shape).rule)
    }

    /// Each layer's RoPE table for `positionCount` positions, if it has one.
    package func rotaryTables(positionCount: Int) -> [RotaryTable?] {
        let rotations = Rotations(shape, positionCount: positionCount)
        return layers.indices.map { rotations.table(layer: $0, isLong: false) }
    }

    /// The factor of the attention queries at a position.
    package func queryFactor(at position: Int) -> Float {
        shape.attention.growth?.factor(at: position) ?? 1
    }
}

extension FrozenProjection {
    fileprivate init(_ view: PieceView, _ roles: [PieceLayout.Role], biases: [PieceLayout.Role]) {
        self.init(
            matrices: view.products(roles.filter { view.layout.section($0) != nil }),
            biases: biases.compactMap { view.optionalVector($0) })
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
        plain.attention.softCap = attention.softCap
        plain.attention.normsValues = attention.normsValues
        plain.attention.takesValuesFromKeys = attention.takesValuesFromKeys
        plain.attention.windowedHeads = attention.windowedHeads
        plain.attention.borrowingLayerCount = attention.borrowingLayerCount
        plain.feedForward.hasBias = feedForward.hasBias
        plain.feedForward.activation = feedForward.activation == .geluTanh ? .geluTanh : .silu
        plain.feedForward.sizes = feedForward.sizes
        plain.norms.hasPostNorms = norms.hasPostNorms
        (plain.embeddingScale, plain.residualScale) = (embeddingScale, residualScale)
        (plain.scalesLayers, plain.layerInputSize) = (parts.scalesLayers, layerInputSize)
        (plain.head.scale, plain.head.softCap) = (head.scale, head.softCap)
        // These concern only image tokens.
        plain.images = images
        plain.pooling = pooling == .lastRow ? .lastRow : nil
        plain.usesTwoTerms = usesTwoTerms
        return plain == parts
    }
}
