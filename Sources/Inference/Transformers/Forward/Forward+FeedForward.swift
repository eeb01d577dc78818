import Primitives
import Tensors

/// The feed-forward block of a layer: either a dense network or a mixture of experts.
extension Forward {
    /// Runs a layer's dense or mixture-of-experts feed-forward block on its normalized input.
    /// Leaves the result in `scratch.branch` for the residual addition.
    func feedForward(
        _ weights: LayerWeights, _ hidden: borrowing FloatBuffer, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let experts = weights.experts else {
            return feedForward(weights.feedForwards[0], rowCount, &scratch, pool)
        }
        let count = rowCount * shape.hiddenSize
        route(experts, hidden, rowCount, &scratch, pool)
        experts.store?.expect(scratch.routing.tokenCount)
        if let shared = experts.shared {
            feedForward(shared, rowCount, &scratch, pool)
            weighShared(experts, rowCount, &scratch, pool)
            swap(&scratch.shared, &scratch.branch)
        }
        if let own = experts.ownNorms {
            norm(hidden, own.expert, rowCount, into: &scratch.kept, pool)
        } else if let latent = experts.latent {
            kernels.multiply(
                latent.down, by: scratch.normed, rowCount: rowCount, into: &scratch.kept,
                scratch: &scratch.product, pool: pool)
        } else {
            swap(&scratch.kept, &scratch.normed)
        }
        mix(weights.feedForwards, experts.store, rowCount, &scratch, pool)
        if let latent = experts.latent {
            kernels.multiply(
                latent.up, by: scratch.mixed, rowCount: rowCount, into: &scratch.branch,
                scratch: &scratch.product, pool: pool)
        } else {
            swap(&scratch.branch, &scratch.mixed)
        }
        guard experts.shared != nil else { return }
        guard let own = experts.ownNorms else {
            return kernels.add(scratch.shared, count: count, into: &scratch.branch, pool: pool)
        }
        norm(scratch.branch, own.expertPost, rowCount, into: &scratch.normed, pool)
        norm(scratch.shared, own.sharedPost, rowCount, into: &scratch.branch, pool)
        kernels.add(scratch.normed, count: count, into: &scratch.branch, pool: pool)
    }

    /// Runs the router to select each token's experts and their weights.
    private func route(
        _ experts: ExpertWeights, _ hidden: borrowing FloatBuffer, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        if let own = experts.ownNorms {
            norm(hidden, own.router, rowCount, into: &scratch.branch, pool)
            kernels.multiply(
                experts.router, by: scratch.branch, rowCount: rowCount, into: &scratch.routed,
                scratch: &scratch.product, pool: pool)
        } else {
            kernels.multiply(
                experts.router, by: scratch.normed, rowCount: rowCount, into: &scratch.routed,
                scratch: &scratch.product, pool: pool)
        }
        if let bias = experts.routerBias {
            kernels.add(
                bias: bias, to: &scratch.routed, layout: RowLayout(stride: bias.count),
                rowCount: rowCount, pool: pool)
        }
        scratch.routing.choose(
            from: &scratch.routed, rowCount: rowCount, selectionBias: experts.selectionBias,
            scales: experts.ownNorms?.scales, rows: scratch.rows, hashed: experts.hashedRows,
            kernels: kernels)
        // They would tell later stages the token.
        if let rows = experts.hashedRows {
            scratch.rows.clearRows(
                rows, rowCount: rowCount, width: shape.feedForward.experts.usedCount)
        }
    }

    /// Scales the shared expert's output by its sigmoid gate.
    private func weighShared(
        _ experts: ExpertWeights, _ rowCount: Int, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        guard let router = experts.sharedRouter else { return }
        kernels.multiply(
            router, by: scratch.normed, rowCount: rowCount, into: &scratch.shares,
            scratch: &scratch.product, pool: pool)
        kernels.activate(
            .sigmoid, rows: &scratch.shares, layout: RowLayout(stride: rowCount), rowCount: 1,
            width: rowCount)
        for row in 0..<rowCount {
            kernels.scale(
                row: &scratch.branch, at: row * shape.hiddenSize, width: shape.hiddenSize,
                by: scratch.shares[row])
        }
    }

    /// Runs one feed-forward network on the normalized input, and writes down(activation(gate) *
    /// up) to `scratch.branch`.
    private func feedForward(
        _ weights: FeedForwardWeights, _ rowCount: Int, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        let isGated = shape.feedForward.isGated
        let stride = isGated ? 2 * weights.width : weights.width
        transform(&scratch.normed, width: shape.hiddenSize, rowCount, pool)
        // Helpers that also apply the activation send back a seventh of the bytes.
        let isShared =
            isGated && weights.down.format.isQuantized && weights.inputBiases.isEmpty
            && shape.feedForward.limit == nil && shape.feedForward.softCaps == nil
            && shape.folding == nil
            && kernels.shareGated(
                weights.input, shape.feedForward.activation, by: scratch.normed, rowCount: rowCount,
                into: &scratch.inner, spare: &scratch.wide, scratch: &scratch.product, pool: pool)
        if !isShared {
            multiply(weights.input, rowCount, stride: stride, &scratch, pool)
            addBiases(weights.inputBiases, rowCount, stride: stride, to: &scratch.wide, pool)
            activate(rowCount, width: weights.width, isGated: isGated, &scratch, pool)
        }
        projectOut(weights.down, bias: weights.downBias, rowCount, &scratch, pool)
    }

    /// Applies a feed-forward network's activation function. Writes activation(gate) * up to
    /// `scratch.inner`, or activation(up) if the network has no gate.
    private func activate(
        _ rowCount: Int, width: Int, isGated: Bool, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        guard isGated else {
            return kernels.activate(
                shape.feedForward.activation, scratch.wide, count: rowCount * width,
                into: &scratch.inner,
                pool: pool)
        }
        if let caps = shape.feedForward.softCaps {
            return kernels.gate(
                softCaps: (caps.gate, caps.up), gateAndUp: &scratch.wide, width: width,
                rowCount: rowCount, into: &scratch.inner, pool: pool)
        }
        if let limit = shape.feedForward.limit {
            kernels.limit(
                gateAndUp: &scratch.wide, width: width, rowCount: rowCount, to: limit, pool: pool)
        }
        kernels.gate(
            shape.feedForward.activation, gateAndUp: scratch.wide, width: width, rowCount: rowCount,
            into: &scratch.inner, pool: pool)
    }

    /// Runs each token's routed experts on the input in `scratch.kept`, and writes their weighted
    /// sum, accumulated in expert order, to `scratch.mixed`.
    private func mix(
        _ experts: [FeedForwardWeights], _ store: (any ExpertStore)?, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        scratch.mixed.clear(count: rowCount * experts[0].down.outputCount)
        var first = 0
        while first < experts.count, !pool.isAbandoned {
            let ready = first..<(store?.wait(from: first) ?? experts.count)
            let part = scratch.routing.part(of: ready, rowCount: scratch.expertRowCount)
            if !part.places.isEmpty {
                add(experts, store, part, rowCount, &scratch, pool)
            }
            first = part.experts.upperBound
        }
    }

    /// Runs a range of experts on the tokens routed to them, and adds the weighted outputs to
    /// `scratch.mixed`. The intermediate buffers hold the tokens contiguously, grouped by expert.
    private func add(
        _ experts: [FeedForwardWeights], _ store: (any ExpertStore)?, _ part: ExpertRouting.Part,
        _ rowCount: Int, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (places, hidden) = (part.places, RowLayout(stride: experts[0].down.outputCount))
        let (isGated, width) = (shape.feedForward.isGated, experts[part.experts.lowerBound].width)
        let (stride, isOneRow) = (isGated ? 2 * width : width, rowCount == 1)
        // A single token is the input to all of its experts, so it is quantized only once.
        kernels.gather(
            scratch.kept, rows: scratch.routing.rows, isOneRow ? places.prefix(1) : places,
            width: hidden.stride, into: &scratch.normed, pool: pool)
        scratch.products.removeAll()
        for expert in part.experts where scratch.routing.isUsed(expert) {
            let rows = scratch.routing.rows(of: expert, in: part)
            var offset = rows.lowerBound * stride
            for matrix in experts[expert].input {
                scratch.products.append(
                    store?.locate(matrix, of: expert) ?? matrix,
                    input: isOneRow ? hidden : hidden.advanced(by: rows.lowerBound),
                    rowCount: rows.count, output: RowLayout(offset: offset, stride: stride))
                offset += matrix.outputCount
            }
        }
        kernels.multiply(
            &scratch.products, by: scratch.normed, into: &scratch.wide, scratch: &scratch.product,
            pool: pool)
        for expert in part.experts where !experts[expert].inputBiases.isEmpty {
            let rows = scratch.routing.rows(of: expert, in: part)
            addBiases(
                experts[expert].inputBiases, rows.count, stride: stride, firstRow: rows.lowerBound,
                to: &scratch.wide, pool)
        }
        activate(places.count, width: width, isGated: isGated, &scratch, pool)
        bringDown(experts, store, part, &scratch, pool)
        kernels.add(
            scratch.branch, times: scratch.routing.shares, places, width: hidden.stride,
            to: scratch.routing.rows, of: &scratch.mixed, rowCount: rowCount, pool: pool)
    }

    /// Applies the down projections of a range of experts to their tokens, from `scratch.inner` to
    /// `scratch.branch`.
    private func bringDown(
        _ experts: [FeedForwardWeights], _ store: (any ExpertStore)?, _ part: ExpertRouting.Part,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let hidden = RowLayout(stride: experts[0].down.outputCount)
        scratch.products.removeAll()
        for expert in part.experts where scratch.routing.isUsed(expert) {
            let rows = scratch.routing.rows(of: expert, in: part)
            let down = store?.locate(experts[expert].down, of: expert) ?? experts[expert].down
            scratch.products.append(
                down, input: RowLayout(stride: down.inputCount).advanced(by: rows.lowerBound),
                rowCount: rows.count, output: hidden.advanced(by: rows.lowerBound))
        }
        kernels.multiply(
            &scratch.products, by: scratch.inner, into: &scratch.branch, scratch: &scratch.product,
            pool: pool)
        for expert in part.experts {
            guard let bias = experts[expert].downBias else { continue }
            let rows = scratch.routing.rows(of: expert, in: part)
            kernels.add(
                bias: bias, to: &scratch.branch, layout: hidden.advanced(by: rows.lowerBound),
                rowCount: rows.count, pool: pool)
        }
    }

    // MARK: matmuls

    /// Multiplies a block's normalized input by each projection matrix, and concatenates each
    /// token's results in `scratch.wide`, in rows of `stride` elements.
    func multiply(
        _ matrices: [PanelMatrix], _ rowCount: Int, stride: Int, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        kernels.multiply(
            matrices, by: scratch.normed, rowCount: rowCount, into: &scratch.wide,
            at: RowLayout(stride: stride), scratch: &scratch.product, pool: pool)
    }

    /// Adds each projection's bias to its slice of a buffer of concatenated projection outputs.
    func addBiases(
        _ biases: [FloatVector], _ rowCount: Int, stride: Int, firstRow: Int = 0,
        to wide: inout FloatBuffer, _ pool: some ParallelFor
    ) {
        var offset = firstRow * stride
        for bias in biases {
            kernels.add(
                bias: bias, to: &wide, layout: RowLayout(offset: offset, stride: stride),
                rowCount: rowCount, pool: pool)
            offset += bias.count
        }
    }
}
