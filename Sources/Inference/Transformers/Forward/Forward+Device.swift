public import Primitives
import Tensors

/// The common attention and feed-forward blocks expressed as GPU operations, so that activations
/// stay on the device between blocks. Other blocks run on the CPU, which offloads their matmuls.
extension Forward {
    private var hiddenRows: DeviceRows { DeviceRows(.hidden, width: shape.hiddenSize) }
    private var normedRows: DeviceRows { DeviceRows(.normed, width: shape.hiddenSize) }

    /// Copies routed experts to the GPU, if there is one, layer by layer.
    public func preloadExperts(of layers: [LayerWeights], pool: some ParallelFor) {
        guard let device = kernels.device else { return }
        for layer in layers where layer.experts != nil && layer.experts?.store == nil {
            device.preload(
                experts: layer.feedForwards.map { $0.input + [$0.down] },
                usedCount: shape.feedForward.experts.usedCount, pool: pool)
        }
    }

    /// Runs as many attention and feed-forward blocks as possible on the GPU, starting at block
    /// `first`. Returns the index of the first block that has not run.
    func runOnDevice(
        _ layers: [LayerWeights], from first: Int, _ hidden: inout FloatBuffer, _ batch: [Segment],
        _ rowCount: Int, _ pool: some ParallelFor
    ) -> Int {
        guard kernels.device != nil, shape.rowSize == shape.hiddenSize, shape.termCount == 1,
            !shape.isEncoder, !shape.isParallel, !shape.isDraftHead, shape.folding == nil
        else { return first }
        var block = first
        // Rounding and DeepStack run on the CPU, so activations have to be read back after a layer.
        let isReadBack =
            batch.contains { $0.cache.precision.activations != .f32 }
            || addsFeatures(first / 2, to: batch)
        let end = isReadBack ? first / 2 * 2 + 2 : 2 * layers.count
        let count = kernels.runOnDevice(
            &hidden, rowCount: rowCount, width: shape.hiddenSize, pool: pool
        ) {
            guard block < end else { return nil }
            defer { block += 1 }
            guard block % 2 == 0 else { return feedForwardBlock(layers[block / 2]) }
            let whole = Batch(segments: batch, rowCount: rowCount, isNarrow: false)
            return attentionBlock(layers[block / 2], block / 2, whole)
        }
        return first + count
    }

    private func attentionBlock(
        _ weights: LayerWeights, _ layer: Int, _ batch: Batch
    ) -> [DeviceOperation]? {
        guard case .attention(let own) = weights.mixer, shape.attention.indexer == nil,
            batch.segments.allSatisfy({ $0.cache.precision.cache == .f16 }),
            let lead = batch.segments.first?.cache
        else { return nil }
        let modelLayer = lead.layers.lower + layer
        let row = WideRow(shape, layer: modelLayer)
        let heads = row.heads
        let hasGrown = batch.segments.contains {
            shape.attention.growth?.factor(at: $0.cache.positionCount + $0.rowCount) ?? 1 != 1
        }
        guard own.input.reduce(0, { $0 + $1.outputCount }) == row.width, !hasGrown,
            !seesAhead(in: batch, modelLayer: modelLayer)
        else { return nil }
        let wide = DeviceRows(.wide, width: row.width)
        let inner = DeviceRows(.inner, width: heads.querySize)
        let queries = wide.part(at: 0, width: heads.querySize)
        var operations = begin(weights.attentionNorm, own.input, own.biases, to: wide)
        let valueNorm = shape.attention.normsValues ? constants.ones(heads.size) : nil
        for (weights, rows) in [
            (own.queryNorm, queries),
            (own.keyNorm, wide.part(at: row.key, width: heads.cachedSize)),
            (valueNorm, wide.part(at: row.value, width: heads.cachedSize)),
        ] {
            if let weights { operations.append(norm(rows, weights, to: rows)) }
        }
        var (angles, parts) = ([Float](), [DeviceAttention.Part]())
        for part in batch.parts where part.rowCount > 0 {
            let cache = part.cache
            if let (table, first) = rotation(of: part, modelLayer: modelLayer) {
                angles += table.angles(at: first..<first + part.rowCount)
            }
            parts.append(
                DeviceAttention.Part(
                    rows: part.firstRow..<part.firstRow + part.rowCount,
                    cache: cache.keyValues.mirroredLayer(layer)))
        }
        if !angles.isEmpty {
            operations.append(
                .rotate(
                    wide.part(at: 0, width: row.value), headSize: heads.size, angles: angles,
                    style: shape.rotation.style))
        }
        let attention = DeviceAttention(
            queries: queries, keysAndValues: wide.part(at: row.key, width: 2 * heads.cachedSize),
            results: inner, rule: rules.rule(layer: modelLayer), sinks: own.sinks, parts: parts)
        operations.append(.attend(attention))
        if row.isGated {
            let gates = wide.part(at: row.gate, width: heads.querySize)
            operations.append(.activate(.sigmoid, gates, times: inner, to: inner))
        }
        return operations
            + end(inner, weights.output, bias: weights.outputBias, weights.postAttentionNorm)
    }

    private func feedForwardBlock(_ weights: LayerWeights) -> [DeviceOperation]? {
        guard weights.experts == nil, shape.feedForward.limit == nil,
            let own = weights.feedForwards.first
        else { return nil }
        let isGated = shape.feedForward.isGated
        let wide = DeviceRows(.wide, width: isGated ? 2 * own.width : own.width)
        let inner = DeviceRows(.inner, width: own.width)
        var operations = begin(weights.feedForwardNorm, own.input, own.inputBiases, to: wide)
        operations.append(
            .activate(
                shape.feedForward.activation, wide.part(at: 0, width: own.width),
                times: isGated ? wide.part(at: own.width, width: own.width) : nil, to: inner))
        operations += end(inner, own.down, bias: own.downBias, weights.postFeedForwardNorm)
        if weights.scale != 1 { operations.append(.scale(hiddenRows, by: weights.scale)) }
        return operations
    }

    /// Returns the GPU operations that begin an attention or feed-forward block: the norm, the
    /// input projections and their biases.
    private func begin(
        _ weights: NormWeights?, _ matrices: [PanelMatrix], _ biases: [FloatVector],
        to wide: DeviceRows
    ) -> [DeviceOperation] {
        var operations = weights.map { [norm(hiddenRows, $0, to: normedRows)] } ?? []
        operations.append(.multiply(matrices, weights == nil ? hiddenRows : normedRows, to: wide))
        var offset = 0
        for bias in biases {
            operations.append(.addBias(bias, to: wide.part(at: offset, width: bias.count)))
            offset += bias.count
        }
        return operations
    }

    /// Returns the GPU operations that end an attention or feed-forward block: the output
    /// projection and its bias, any residual scale and post-norm, and the residual addition.
    private func end(
        _ inner: DeviceRows, _ matrix: PanelMatrix, bias: FloatVector?, _ postNorm: NormWeights?
    ) -> [DeviceOperation] {
        let branch = DeviceRows(.branch, width: shape.hiddenSize)
        var operations = [DeviceOperation.multiply([matrix], inner, to: branch)]
        if let bias { operations.append(.addBias(bias, to: branch)) }
        if shape.residualScale != 1 { operations.append(.scale(branch, by: shape.residualScale)) }
        if let postNorm {
            operations.append(norm(branch, postNorm, to: branch, epsilon: shape.norms.postEpsilon))
        }
        return operations + [.add(branch, to: hiddenRows)]
    }

    private func norm(
        _ rows: DeviceRows, _ weights: NormWeights, to normed: DeviceRows, epsilon: Float? = nil
    ) -> DeviceOperation {
        .norm(
            rows, to: normed, weight: weights.weight, bias: weights.bias,
            epsilon: epsilon ?? shape.norms.epsilon)
    }
}
