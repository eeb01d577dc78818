import Checkpoints
package import Primitives
import Tensors

/// Recurrent layers, which keep a fixed-size state instead of a KV cache.
extension Forward {
    /// Runs a layer's Gated DeltaNet on its normalized input. Leaves the normalized and gated
    /// result in `scratch.inner` for the output projection.
    func readStates(
        _ weights: DeltaNetWeights, _ layer: Int, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let net = shape.recurrence?.deltaNet else { return }
        let stride = net.mixedSize + net.valueSize
        if net.decayBound == nil { makeRates(weights, net, batch.rowCount, &scratch, pool) }
        transform(&scratch.normed, width: shape.hiddenSize, batch.rowCount, pool)
        multiply(weights.input, batch.rowCount, stride: stride, &scratch, pool)
        if net.decayBound != nil { makeChannelRates(weights, net, batch.rowCount, &scratch, pool) }
        // heads = the outputs for all tokens.
        for part in batch.parts {
            note(layer, part, RowLayout(stride: stride), scratch)
            let rows = RowLayout(stride: stride).advanced(by: part.firstRow)
            part.cache.withStates { states in
                read(
                    weights, net, layer, rows, part.firstRow, part.rowCount,
                    from: states.current, into: &states.previous, states.layout, &scratch, pool)
            }
        }
        kernels.norm(
            heads: &scratch.heads, layout: RowLayout(stride: net.valueSize),
            rowCount: batch.rowCount, headCount: net.valueHeadCount, weight: weights.resultNorm,
            bias: nil, epsilon: shape.norms.epsilon, pool: pool)
        kernels.gate(
            net.gatesWithSigmoid ? .sigmoid : .silu, rows: scratch.wide,
            layout: RowLayout(offset: net.mixedSize, stride: stride),
            rowCount: batch.rowCount, width: net.valueSize, times: &scratch.heads,
            outputLayout: RowLayout(stride: net.valueSize), pool: pool)
        guard shape.folding?.groupsValueHeads == true else {
            return keepOutputs(batch, width: net.valueSize, &scratch)
        }
        let perKey = net.valueHeadCount / net.keyHeadCount
        for head in 0..<net.valueHeadCount {
            let (turn, key) = head.quotientAndRemainder(dividingBy: net.keyHeadCount)
            keepOutputs(
                batch, width: net.valueSize,
                columns: head * net.headSize..<(head + 1) * net.headSize,
                at: (key * perKey + turn) * net.headSize, &scratch)
        }
    }

    /// Copies a recurrent layer's results to the input of its output projection, skipping tokens
    /// whose outputs are not needed.
    ///
    /// - Parameter columns: The part of each row to copy, to `offset` in its new row. Nil for all.
    func keepOutputs(
        _ batch: Batch, width: Int, columns: Range<Int>? = nil, at offset: Int = 0,
        _ scratch: inout ForwardScratch
    ) {
        let from = RowLayout(offset: columns?.lowerBound ?? 0, stride: width)
        for part in batch.parts {
            scratch.inner.copyRows(
                of: scratch.heads, from.advanced(by: part.firstRow + part.skippedCount),
                to: RowLayout(offset: offset, stride: width).advanced(by: part.firstOutput),
                rowCount: part.outputCount, width: columns?.count ?? width)
        }
    }

    /// Computes each Gated DeltaNet head's state decay (alpha) and update strength (beta), in
    /// `scratch.rates`.
    private func makeRates(
        _ weights: DeltaNetWeights, _ net: ModelShape.Recurrence.DeltaNet, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let count = net.valueHeadCount
        kernels.multiply(
            weights.rates, by: scratch.normed, rowCount: rowCount, into: &scratch.rates,
            at: RowLayout(stride: 2 * count), scratch: &scratch.product, pool: pool)
        let (decay, decayBias) = (weights.decay, weights.decayBias)
        kernels.change(
            rows: &scratch.rates, layout: RowLayout(stride: 2 * count), rowCount: rowCount,
            width: 2 * count, pool: pool
        ) { rates in
            for head in 0..<count {
                // e^(decay * ln(1 + e^x)) in Float64, because the decay compounds over thousands of
                // tokens.
                let growth = ExactMath.softplus(Double(rates[head] + decayBias[head]))
                rates[head] = Float(ExactMath.exponential(min(0, Double(decay[head]) * growth)))
                let y = Double(rates[count + head])
                let smaller = ExactMath.exponential(-abs(y))
                rates[count + head] = Float((y < 0 ? smaller : 1) / (1 + smaller))
            }
        }
    }

    /// Computes Kimi Delta Attention's decays and update strengths in `scratch.rates`, and its
    /// output gate in `scratch.wide`.
    private func makeChannelRates(
        _ weights: DeltaNetWeights, _ net: ModelShape.Recurrence.DeltaNet, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let lowRank = weights.lowRank, let bound = net.decayBound else { return }
        let stride = 2 * net.headSize + net.valueHeadCount
        let decays = RowLayout(stride: net.rateCount)
        let strengths = RowLayout(offset: net.decayCount, stride: net.rateCount)
        kernels.multiply(
            weights.rates, by: scratch.normed, rowCount: rowCount, into: &scratch.inner,
            at: RowLayout(stride: stride), scratch: &scratch.product, pool: pool)
        kernels.multiply(
            lowRank.decay, by: scratch.inner, inputLayout: RowLayout(stride: stride),
            rowCount: rowCount, into: &scratch.rates, outputLayout: decays,
            scratch: &scratch.product, pool: pool)
        kernels.multiply(
            lowRank.gate, by: scratch.inner,
            inputLayout: RowLayout(offset: net.headSize, stride: stride), rowCount: rowCount,
            into: &scratch.wide,
            outputLayout: RowLayout(offset: net.mixedSize, stride: net.mixedSize + net.valueSize),
            scratch: &scratch.product, pool: pool)
        kernels.makeDecays(
            &scratch.rates, layout: decays, rowCount: rowCount, bias: weights.decayBias,
            speeds: weights.decay, bound: bound, pool: pool)
        scratch.rates.copyRows(
            of: scratch.inner, RowLayout(offset: 2 * net.headSize, stride: stride), to: strengths,
            rowCount: rowCount, width: net.valueHeadCount)
        kernels.activate(
            .sigmoid, rows: &scratch.rates, layout: strengths, rowCount: rowCount,
            width: net.valueHeadCount)
    }

    /// Runs one request's tokens through a Gated DeltaNet layer's causal convolution, and then
    /// through every head's recurrence.
    private func read(
        _ weights: DeltaNetWeights, _ net: ModelShape.Recurrence.DeltaNet, _ layer: Int,
        _ rows: RowLayout, _ firstRow: Int, _ rowCount: Int, from before: borrowing FloatBuffer,
        into after: inout FloatBuffer, _ layout: RecurrentState.Layout,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let offset = layout.offsets[layer], rowCount > 0 else { return }
        kernels.convolve(
            &scratch.wide, layout: rows, rowCount: rowCount, width: net.mixedSize,
            weights: weights.convolution, before: before, after: &after, offset: offset,
            pool: pool)
        kernels.activate(
            .silu, rows: &scratch.wide, layout: rows, rowCount: rowCount, width: net.mixedSize,
            pool: pool)
        func norm(_ norm: NormWeights?, at place: Int) {
            guard let norm else { return }
            kernels.norm(
                heads: &scratch.wide,
                layout: RowLayout(offset: rows.offset + place, stride: rows.stride),
                rowCount: rowCount, headCount: net.keyHeadCount, weight: norm.weight, bias: nil,
                epsilon: constants.lengthEpsilon, pool: pool)
        }
        norm(constants.queries, at: 0)
        norm(constants.keys, at: net.keySize)
        let earlierSize = ((shape.recurrence?.rowCount ?? 1) - 1) * net.mixedSize
        kernels.readStates(
            scratch.wide, layout: rows, rates: scratch.rates, firstRow: firstRow,
            rowCount: rowCount, heads: constants.deltaHeads(net), before: before, after: &after,
            offset: offset + earlierSize, into: &scratch.heads,
            outputLayout: RowLayout(stride: net.valueSize).advanced(by: firstRow), pool: pool)
    }

    /// Runs LFM 2's gated short convolution on a layer's normalized input, and writes output gate *
    /// convolution(input gate * x) to `scratch.inner`.
    func convolve(
        _ weights: ConvolutionWeights, _ layer: Int, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let width = shape.hiddenSize
        kernels.multiply(
            weights.input, by: scratch.normed, rowCount: batch.rowCount, into: &scratch.wide,
            scratch: &scratch.product, pool: pool)
        let rows = RowLayout(stride: 3 * width)
        kernels.multiply(
            rows: &scratch.wide, layout: RowLayout(offset: 2 * width, stride: 3 * width),
            by: rows, rowCount: batch.rowCount, width: width)
        let x = RowLayout(offset: 2 * width, stride: 3 * width)
        for part in batch.parts {
            note(layer, part, x, scratch)
            part.cache.withStates { states in
                guard let offset = states.layout.offsets[layer], part.rowCount > 0 else { return }
                kernels.convolve(
                    &scratch.wide, layout: x.advanced(by: part.firstRow),
                    rowCount: part.rowCount, width: width, weights: weights.convolution,
                    before: states.current, after: &states.previous, offset: offset, pool: pool)
            }
        }
        kernels.multiply(
            rows: &scratch.wide, layout: x, by: RowLayout(offset: width, stride: 3 * width),
            rowCount: batch.rowCount, width: width)
        for part in batch.parts {
            scratch.inner.copyRows(
                of: scratch.wide, x.advanced(by: part.firstRow + part.skippedCount),
                to: RowLayout(stride: width).advanced(by: part.firstOutput),
                rowCount: part.outputCount, width: width)
        }
    }

    // MARK: rollback

    /// Logs a recurrent layer's inputs if the step has few tokens, so that the layer's state can be
    /// rebuilt after draft tokens are rejected.
    func note(
        _ layer: Int, _ part: Batch.Part, _ rows: RowLayout, _ scratch: borrowing ForwardScratch
    ) {
        guard part.rowCount <= RecurrentState.noteRowCount else { return }
        let modelLayer = part.cache.layers.lower + layer
        let width = shape.notedSize(ofLayer: modelLayer)
        let rateCount = shape.recurrence?.rateCount ?? 0
        part.cache.withStates { states in
            let notes = RowLayout(offset: states.noteOffset(layer: layer), stride: width)
            states.notes.copyRows(
                of: scratch.wide, rows.advanced(by: part.firstRow), to: notes,
                rowCount: part.rowCount, width: width - rateCount)
            guard rateCount > 0 else { return }
            states.notes.copyRows(
                of: scratch.rates, RowLayout(stride: rateCount).advanced(by: part.firstRow),
                to: RowLayout(offset: notes.offset + width - rateCount, stride: width),
                rowCount: part.rowCount, width: rateCount)
        }
    }

    /// Rebuilds a request's recurrent state after draft tokens were rejected, by replaying the
    /// logged inputs of the accepted ones.
    func restore(
        _ cache: RequestKVCache, _ layers: [LayerWeights], _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        guard let rowCount = cache.states?.pendingRowCount else { return }
        for (layer, weights) in layers.enumerated() {
            let modelLayer = cache.layers.lower + layer
            cache.withStates { states in
                if let own = weights.ngrams { replay(own, states, rowCount, &scratch, pool) }
                switch weights.mixer {
                case .attention, .latentAttention, .compressedAttention, .relativeAttention:
                    states.replay(
                        recents[modelLayer], layer: layer, rowCount: rowCount,
                        using: &scratch.sparse.joined)
                case .deltaNet(let own):
                    guard let net = shape.recurrence?.deltaNet else { return }
                    let rows = recall(states, layer, modelLayer, rowCount, &scratch)
                    read(
                        own, net, layer, rows, 0, rowCount, from: states.previous,
                        into: &states.current, states.layout, &scratch, pool)
                case .mamba(let own):
                    let rows = recall(states, layer, modelLayer, rowCount, &scratch)
                    scan(
                        own, layer, rows, 0, rowCount, from: states.previous, into: &states.current,
                        states.layout, &scratch, pool)
                case .convolution(let own):
                    guard let offset = states.layout.offsets[layer] else { return }
                    let rows = recall(states, layer, modelLayer, rowCount, &scratch)
                    kernels.convolve(
                        &scratch.wide, layout: rows, rowCount: rowCount, width: rows.stride,
                        weights: own.convolution, before: states.previous, after: &states.current,
                        offset: offset, pool: pool)
                }
            }
        }
        cache.states?.settle()
    }

    /// Calls `body` while the recurrent state is the one at a position after the start of the step
    /// that has just run. Does nothing if that state can't be rebuilt from the step's log.
    package func withState(
        of cache: RequestKVCache, at position: Int, _ layers: [LayerWeights],
        scratch: inout ForwardScratch, pool: some ParallelFor, _ body: () -> Void
    ) {
        guard let states = cache.states, states.canTruncate(to: position) else { return }
        let end = states.positionCount
        guard position < end else { return body() }
        states.truncate(to: position)
        restore(cache, layers, &scratch, pool)
        if !pool.isAbandoned { body() }
        states.rollForward(to: end)
    }

    /// Copies what `note` logged back to `scratch.wide` and `scratch.rates`, and returns its layout
    /// in the former.
    private func recall(
        _ states: RecurrentState, _ layer: Int, _ modelLayer: Int, _ rowCount: Int,
        _ scratch: inout ForwardScratch
    ) -> RowLayout {
        let (width, start) = (shape.notedSize(ofLayer: modelLayer), states.noteOffset(layer: layer))
        let rateCount = shape.recurrence?.rateCount ?? 0
        let rows = RowLayout(stride: width - rateCount)
        scratch.wide.copyRows(
            of: states.notes, RowLayout(offset: start, stride: width), to: rows, rowCount: rowCount,
            width: rows.stride)
        scratch.rates.copyRows(
            of: states.notes, RowLayout(offset: start + rows.stride, stride: width),
            to: RowLayout(stride: rateCount), rowCount: rowCount, width: rateCount)
        return rows
    }
}
