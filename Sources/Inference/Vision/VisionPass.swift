import Images
import Primitives
import Tensors

/// A buffer of a vision encoder's activations. It is a class, so that arrays can hold it.
final class Activations {
    var buffer: FloatBuffer

    init(count: Int) { buffer = FloatBuffer(count: count) }
}

/// The consecutive patches of a tile that go through a vision layer together. They make up whole
/// image tokens.
struct PatchBatch {
    let patches: Range<Int>
    let tokenCount: Int
    /// The residual stream of a batch of patches, (patches, hiddenSize).
    let state: Activations
    /// The attention queries of a batch of patches, which wait until all batches have their keys.
    let queries: Activations
    /// The RoPE cosines and sines of a batch of patches, if the vision encoder has RoPE.
    let angles: Activations?

    var count: Int { patches.count }
}

/// One forward pass of a vision encoder over one tile, with its scratch memory.
final class VisionPass {
    /// The number of patches in a batch. It bounds scratch memory, and affects no result.
    private static let batchSize = 1_024
    /// The largest finite Float16. Keys and values saturate there instead of becoming infinite.
    private static let halfMaximum: Float = 65_504

    let weights: VisionWeights
    /// Two scratch buffers, each of which can hold any intermediate result for a batch of patches.
    let first: Activations
    let second: Activations

    private let family: any VisionFamily
    private let shape: VisionShape
    private let traits: LayerTraits
    private let grid: PatchGrid
    private let kernels: Kernels
    private let pool: any ParallelFor
    private let rowCount: Int
    /// The outputs of a gated MLP's two projections, side by side, or a batch's attention values.
    private let wide: Activations
    /// A copy of a linear layer's input, for encoders that clamp it.
    private let clamped: Activations
    private var cache: KeyValueCache
    private var attentionScratch: FloatBuffer
    private var productScratch: ProductScratch

    init(
        _ family: any VisionFamily, _ weights: VisionWeights, grid: PatchGrid, kernels: Kernels,
        pool: any ParallelFor
    ) {
        let shape = family.shape
        let traits = shape.kind.family.traits
        let tokenCount = min(grid.count, Self.batchSize) / shape.patchesPerToken
        let rowCount = tokenCount * shape.patchesPerToken
        let width = max(
            shape.hiddenSize, shape.attentionSize, shape.feedForwardSize, shape.patchValueCount)
        let tokenWidth = max(shape.outputSize, family.gatedProjectorSize)
        let count = max(rowCount * width, tokenCount * tokenWidth)
        var cache = KeyValueCache(
            KeyValueLayout(layerCount: 1, headCount: shape.headCount, headSize: shape.headSize),
            capacity: grid.count)
        while cache.pagedCount < grid.count { cache.addPage() }
        (self.family, self.shape, self.traits, self.weights) = (family, shape, traits, weights)
        (self.grid, self.kernels, self.pool, self.rowCount) = (grid, kernels, pool, rowCount)
        (first, second) = (Activations(count: count), Activations(count: count))
        wide = Activations(
            count: max(rowCount * shape.attentionSize, traits.isGated ? 2 * count : 0))
        clamped = Activations(count: shape.options.contains(.clampedLinears) ? count : 0)
        attentionScratch = FloatBuffer(
            count: Kernels.attentionScratchCount(queryHeadCount: shape.headCount, cache: cache))
        productScratch = ProductScratch(
            rowCount: rowCount, inputCount: max(width, shape.mergedSize, tokenWidth))
        self.cache = cache
    }

    /// Encodes a tile as image tokens. Returns nil if the thread pool's work is abandoned.
    func run(_ tile: Bitmap, progress: (Double) -> Void) -> [Float]? {
        let batches = stride(from: 0, to: grid.count, by: rowCount).map { start in
            embed(start..<min(start + rowCount, grid.count), of: tile)
        }
        var output = [Float](
            repeating: 0, count: grid.count / shape.patchesPerToken * shape.outputWidth)
        for layer in 0..<shape.layerCount {
            let prefix = "v.blk.\(layer)."
            cache.truncate(to: 0)
            for batch in batches { prepareAttention(prefix, batch) }
            for batch in batches {
                attend(prefix, batch)
                feedForward(prefix, batch)
                if let index = shape.deepStackLayers.firstIndex(of: layer),
                    let tokens = family.projectDeepStack(index, of: batch, in: self)
                {
                    store(tokens, of: batch, slot: 1 + index, in: &output)
                }
                if layer == shape.layerCount - 1 {
                    store(family.project(batch, in: self), of: batch, slot: 0, in: &output)
                }
                if pool.isAbandoned { return nil }
                let done = layer * grid.count + batch.patches.upperBound
                progress(Double(done) / Double(shape.layerCount * grid.count))
            }
        }
        return output
    }

    /// Copies a batch's projected image tokens to one slot of each output row. Values that are not
    /// finite become 0, because the bits of a NaN depend on the CPU.
    private func store(
        _ tokens: Activations, of batch: PatchBatch, slot: Int, in output: inout [Float]
    ) {
        let (size, width) = (shape.outputSize, shape.outputWidth)
        let start = batch.patches.lowerBound / shape.patchesPerToken * width + slot * size
        for token in 0..<batch.tokenCount {
            let row = tokens.buffer.array(token * size..<(token + 1) * size)
            for index in 0..<size where row[index].isFinite {
                output[start + token * width + index] = row[index]
            }
        }
    }
}

// MARK: patch embeddings

extension VisionPass {
    /// Computes the input of the first vision layer for a range of a tile's patches.
    private func embed(_ patches: Range<Int>, of tile: Bitmap) -> PatchBatch {
        let (count, width) = (patches.count, shape.hiddenSize)
        let batch = PatchBatch(
            patches: patches, tokenCount: count / shape.patchesPerToken,
            state: Activations(count: count * width),
            queries: Activations(count: count * shape.attentionSize), angles: angles(of: patches))
        first.buffer.write(pixels(of: patches, in: tile))
        let embedded = traits.normsEmbeddings ? second : batch.state
        linear("v.patch_embd", first, into: embedded, rowCount: count)
        for (place, index) in patches.enumerated() {
            for (row, factor) in family.positionTerms(of: grid[index], in: grid) {
                kernels.copyRow(
                    row, of: weights.matrix("v.position_embd.weight"), into: &first.buffer)
                embedded.buffer.add(
                    row: 0, of: first.buffer, times: factor, to: place, width: width)
            }
        }
        if traits.normsEmbeddings { norm("v.pre_ln", embedded, into: batch.state, rowCount: count) }
        return batch
    }

    /// Returns the normalized pixels of a range of patches, as (patch, channel, y, x).
    private func pixels(of patches: Range<Int>, in tile: Bitmap) -> [Float] {
        let levels = zip(shape.means, shape.deviations).map { mean, deviation in
            (0...255).map { (level: Int) in (Float(level) / 255 - mean) / deviation }
        }
        let side = shape.patchSize
        var values: [Float] = []
        values.reserveCapacity(patches.count * shape.patchValueCount)
        for patch in patches.map({ grid[$0] }) {
            for (channel, levels) in levels.enumerated() {
                for y in patch.row * side..<(patch.row + 1) * side {
                    let start = 3 * (y * tile.size.width + patch.column * side) + channel
                    for x in 0..<side { values.append(levels[Int(tile.pixels[start + 3 * x])]) }
                }
            }
        }
        return values
    }

    /// Returns the two-dimensional RoPE angles of a range of patches. The first half of a head's
    /// pairs encodes the patch's row, and the second half its column.
    private func angles(of patches: Range<Int>) -> Activations? {
        guard let (rowFrequencies, columnFrequencies) = family.frequencies else { return nil }
        let rows = RotaryTable(
            frequencies: rowFrequencies, positions: grid.rowCount, style: .halves)
        let columns = RotaryTable(
            frequencies: columnFrequencies, positions: grid.columnCount, style: .halves)
        var entries: [Float] = []
        for patch in patches.map({ grid[$0] }) {
            entries += rows.angles(at: patch.row..<patch.row + 1)
            entries += columns.angles(at: patch.column..<patch.column + 1)
        }
        let angles = Activations(count: entries.count)
        angles.buffer.write(entries)
        return angles
    }
}

// MARK: layers

extension VisionPass {
    /// Computes a batch's queries, and appends its keys and values to those of the earlier batches.
    private func prepareAttention(_ prefix: String, _ batch: PatchBatch) {
        let (count, layout) = (batch.count, RowLayout(stride: shape.attentionSize))
        let (keys, values) = (second, wide)
        norm(prefix + "ln1", batch.state, into: first, rowCount: count)
        for (name, heads) in [("attn_q", batch.queries), ("attn_k", keys), ("attn_v", values)] {
            linear(prefix + name, first, into: heads, rowCount: count)
            if heads === values ? traits.hasExtraNorms : traits.normsHeads {
                let weight = weights.optionalVector(prefix + name + "_norm.weight")
                kernels.norm(
                    heads: &heads.buffer, layout: layout, rowCount: count,
                    headCount: shape.headCount, weight: weight ?? weights.ones(shape.headSize),
                    bias: nil, epsilon: shape.epsilon, pool: pool)
            }
            if let angles = batch.angles, heads !== values {
                kernels.rotate(
                    patches: &heads.buffer, rowCount: count, headCount: shape.headCount,
                    headSize: shape.headSize, angles: angles.buffer, pool: pool)
            }
        }
        for heads in [keys, values] {
            kernels.clamp(
                &heads.buffer, layout: layout, rowCount: count, width: shape.attentionSize,
                low: -Self.halfMaximum, high: Self.halfMaximum, pool: pool)
        }
        cache.write(
            layer: 0, keys: keys.buffer, keyLayout: layout, values: values.buffer,
            valueLayout: layout, rowCount: count, kernels: kernels, pool: pool)
        cache.advance(by: count)
    }

    private func attend(_ prefix: String, _ batch: PatchBatch) {
        let scale = traits.hasExtraNorms ? 1 : 1 / Float(shape.headSize).squareRoot()
        kernels.attend(
            query: batch.queries.buffer, queryLayout: RowLayout(stride: shape.attentionSize),
            rowCount: batch.count, queryHeadCount: shape.headCount, cache: cache, layer: 0,
            positionCount: grid.count, rule: AttentionRule(scale: scale, seesAll: true),
            scratch: &attentionScratch, into: &second.buffer, pool: pool)
        addProjection(prefix + "attn_out", postNorm: prefix + "attn_post_norm", to: batch)
    }

    private func feedForward(_ prefix: String, _ batch: PatchBatch) {
        let (count, width) = (batch.count, shape.feedForwardSize)
        norm(prefix + "ln2", batch.state, into: second, rowCount: count)
        if traits.isGated {
            gate(prefix + "ffn_gate", prefix + "ffn_up", rowCount: count)
        } else {
            linear(prefix + "ffn_up", second, into: first, rowCount: count)
            activate(shape.activation, first, into: second, count: count * width)
        }
        addProjection(prefix + "ffn_down", postNorm: prefix + "ffn_post_norm", to: batch)
    }

    /// Applies a linear layer to the second scratch buffer, and adds the result to a batch's
    /// residual stream.
    private func addProjection(_ name: String, postNorm: String, to batch: PatchBatch) {
        linear(name, second, into: first, rowCount: batch.count)
        if traits.hasExtraNorms { norm(postNorm, first, into: second, rowCount: batch.count) }
        let result = traits.hasExtraNorms ? second : first
        kernels.add(
            result.buffer, count: batch.count * shape.hiddenSize, into: &batch.state.buffer,
            pool: pool)
    }
}

// MARK: operations

extension VisionPass {
    /// Applies a vision encoder's linear layer, with its bias and bounds if it has any.
    func linear(
        _ name: String, _ x: Activations, into y: Activations, layout: RowLayout? = nil,
        rowCount: Int
    ) {
        let matrix = weights.matrix(name + ".weight")
        let layout = layout ?? RowLayout(stride: matrix.outputCount)
        let bounds = VisionSection.bounds.compactMap { weights.optionalVector("\(name).\($0)")?[0] }
        if !bounds.isEmpty {
            clamped.buffer.copy(x.buffer, count: rowCount * matrix.inputCount)
            kernels.clamp(
                &clamped.buffer, layout: RowLayout(stride: matrix.inputCount), rowCount: rowCount,
                width: matrix.inputCount, low: bounds[0], high: bounds[1], pool: pool)
        }
        let input = bounds.isEmpty ? x : clamped
        kernels.multiply(
            matrix, by: input.buffer, rowCount: rowCount, into: &y.buffer, outputLayout: layout,
            scratch: &productScratch, pool: pool)
        if let bias = weights.optionalVector(name + ".bias") {
            kernels.add(bias: bias, to: &y.buffer, layout: layout, rowCount: rowCount, pool: pool)
        }
        if !bounds.isEmpty {
            kernels.clamp(
                &y.buffer, layout: layout, rowCount: rowCount, width: matrix.outputCount,
                low: bounds[2], high: bounds[3], pool: pool)
        }
    }

    /// Applies a vision encoder's norm: LayerNorm if it has a bias, and RMSNorm otherwise. Without
    /// a name, it is an RMSNorm of the hidden size that has no learned weights.
    func norm(
        _ name: String?, _ x: Activations, into y: Activations, rowCount: Int,
        epsilon: Float? = nil
    ) {
        let weight = name.map { weights.vector($0 + ".weight") } ?? weights.ones(shape.hiddenSize)
        let epsilon = epsilon ?? shape.epsilon
        if let name, let bias = weights.optionalVector(name + ".bias") {
            kernels.layerNorm(
                x.buffer, weight: weight, bias: bias, epsilon: epsilon, rowCount: rowCount,
                into: &y.buffer, pool: pool)
        } else {
            kernels.rootMeanSquareNorm(
                x.buffer, weight: weight, epsilon: epsilon, rowCount: rowCount,
                width: weight.count, into: &y.buffer, pool: pool)
        }
    }

    func activate(_ activation: Activation, _ x: Activations, into y: Activations, count: Int) {
        kernels.activate(activation, x.buffer, count: count, into: &y.buffer, pool: pool)
    }

    /// Replaces the rows in the second scratch buffer with activation(gate) * up.
    func gate(_ gate: String, _ up: String, rowCount: Int) {
        let width = weights.matrix(up + ".weight").outputCount
        for (name, offset) in [(gate, 0), (up, width)] {
            let layout = RowLayout(offset: offset, stride: 2 * width)
            linear(name, second, into: wide, layout: layout, rowCount: rowCount)
        }
        kernels.gate(
            shape.activation, gateAndUp: wide.buffer, width: width, rowCount: rowCount,
            into: &second.buffer, pool: pool)
    }

    /// Applies a projector's MLP, two linear layers around an exact GELU, to image tokens in the
    /// first scratch buffer. Returns the buffer with the result.
    func perceptron(_ inner: String, _ outer: String, tokenCount: Int) -> Activations {
        linear(inner, first, into: second, rowCount: tokenCount)
        let width = weights.matrix(inner + ".weight").outputCount
        activate(.geluErf, second, into: first, count: tokenCount * width)
        linear(outer, first, into: second, rowCount: tokenCount)
        return second
    }

    /// Averages the patches of each image token.
    func average(_ x: Activations, into y: Activations, tokenCount: Int) {
        let (width, count) = (shape.hiddenSize, shape.patchesPerToken)
        y.buffer.write(Array(repeating: 0, count: tokenCount * width))
        for row in 0..<tokenCount * count {
            y.buffer.add(
                row: row, of: x.buffer, times: 1 / Float(count), to: row / count, width: width)
        }
    }
}
