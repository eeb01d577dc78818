import Adapters
import Checkpoints
import Primitives
import Tensors
import Transformers

/// The forward and backward passes of LoRA fine-tuning (docs/specs/training.md).
///
/// Every sum runs over the examples and their tokens in order, so the results do not depend on how
/// examples are packed into passes, or on which activations are kept.
struct Backpropagation {
    private let weights: DenseWeights
    private let memory: TrainingMemory
    private let operations: MatrixOperations
    private let heads: AttentionHeads
    private let attention: CausalAttention
    let projections: AdaptedProjections
    /// The input of each layer and of the head, followed by the kept layers' activations. One
    /// allocation gets huge pages.
    private let kept: FloatMatrix
    private let keptWidth: Int
    private let (normed, branch, residualGradient): (FloatMatrix, FloatMatrix, FloatMatrix)
    private let headsGradient: FloatMatrix
    private let (inner, innerGradient): (FloatMatrix, FloatMatrix)
    private let (headInput, logits, cappedLogits): (FloatMatrix, FloatMatrix, FloatMatrix)
    /// The per-layer embeddings of the current pass, and its rows of their table.
    private let (layerInputs, layerInputRows): (FloatMatrix, FloatMatrix)
    /// The rows of each example in the current pass.
    private var sequences: [Range<Int>] = []

    init(
        _ weights: DenseWeights, _ adapter: Adapter, _ memory: TrainingMemory, kernels: Kernels,
        pool: any ParallelFor
    ) {
        let (shape, count) = (weights.shape, memory.rowCount)
        (self.weights, self.memory) = (weights, memory)
        operations = MatrixOperations(
            kernels: kernels, pool: pool,
            scratch: ProductScratch(
                rowCount: count, inputCount: max(memory.innerWidth, shape.hiddenSize),
                twoTermOutputCount: shape.usesTwoTerms ? memory.widestOutput : nil))
        heads = AttentionHeads(weights, operations, rowCount: count, width: memory.headsWidth)
        attention = CausalAttention(weights, operations, positionCount: count)
        projections = AdaptedProjections(adapter, weights, operations, rowCount: count)
        keptWidth = memory.keptWidth
        let inputsWidth = (shape.layerCount + 1) * shape.hiddenSize
        kept = FloatMatrix(1, count * (inputsWidth + memory.keptLayerCount * keptWidth))
        normed = FloatMatrix(count, shape.hiddenSize)
        branch = FloatMatrix(count, shape.hiddenSize)
        residualGradient = FloatMatrix(count, shape.hiddenSize)
        headsGradient = FloatMatrix(count, memory.headsWidth)
        inner = FloatMatrix(count, memory.innerWidth)
        innerGradient = FloatMatrix(count, memory.innerWidth)
        headInput = FloatMatrix(memory.logitRowCount, shape.hiddenSize)
        logits = FloatMatrix(memory.logitRowCount, shape.vocabularySize)
        cappedLogits = FloatMatrix(shape.head.softCap == nil ? 0 : 1, shape.vocabularySize)
        layerInputs = FloatMatrix(count, shape.layerCount * shape.layerInputSize)
        layerInputRows = FloatMatrix(count, layerInputs.columnCount)
    }

    private var shape: ModelShape { weights.shape }
    private var epsilon: Float { shape.norms.epsilon }
    private var activation: Activation { shape.feedForward.activation }
    /// The rows of the current pass.
    private var all: Range<Int> { 0..<(sequences.last?.upperBound ?? 0) }

    /// Returns the sum of the examples' losses, and optionally adds up its gradient.
    mutating func run(_ examples: [TrainingExample], computesGradient: Bool) -> Double {
        var loss = 0.0
        for pass in TrainingMemory.passes(of: examples) where operations.mayGoOn() {
            sequences = []
            var (ids, targets): ([Int], [(row: Int, id: Int)]) = ([], [])
            for example in pass {
                let rows = all.count..<all.count + example.rowCount
                sequences.append(rows)
                ids += example.ids.prefix(rows.count)
                targets += example.targets.joined().map {
                    (rows.lowerBound + $0 - 1, example.ids[$0])
                }
            }
            operations.embed(ids[...], weights.embedding, into: input(of: 0))
            operations.scale(input(of: 0), by: shape.embeddingScale)
            if let table = weights.layerInputs { embedLayerInputs(ids, table) }
            for layer in weights.layers.indices where operations.mayGoOn() { forward(layer) }
            residualGradient.rows(all).clear()
            for part in targets.indices.parts(of: logits.rowCount) where operations.mayGoOn() {
                predict(Array(targets[part]), loss: &loss, computesGradient: computesGradient)
            }
            guard computesGradient else { continue }
            heads.clearSharedGradients()
            for layer in weights.layers.indices.reversed() where operations.mayGoOn() {
                if layer < weights.layers.count - memory.keptLayerCount { forward(layer) }
                backward(layer)
            }
        }
        return loss
    }

    // MARK: kept activations

    /// The current pass's rows of the kept matrix that follows `before` floats for each token.
    private func keptMatrix(after before: Int, width: Int) -> FloatMatrix {
        let count = memory.rowCount
        return kept.columns(before * count..<(before + width) * count).folded(rowCount: count)
            .rows(all)
    }

    private func input(of layer: Int) -> FloatMatrix {
        keptMatrix(after: layer * shape.hiddenSize, width: shape.hiddenSize)
    }

    /// Layers that are not kept use the memory of the first that is, which overwrites them.
    private func activations(of layer: Int) -> LayerActivations {
        let slot = max(0, layer - (shape.layerCount - memory.keptLayerCount))
        var before = (shape.layerCount + 1) * shape.hiddenSize + slot * keptWidth
        let widths = LayerActivations.widths(ofLayer: layer, shape, rank: memory.layout.rank)
        return LayerActivations(
            widths.map { width in
                defer { before += width }
                return keptMatrix(after: before, width: width)
            })
    }

    // MARK: the forward pass

    private func forward(_ layer: Int) {
        let (frozen, x, own) = (weights.layers[layer], input(of: layer), activations(of: layer))
        let (normed, branch, y) = (normed.rows(all), branch.rows(all), input(of: layer + 1))
        let inner = inner.rows(all).columns(0..<shape.feedForward.size(ofLayer: layer))
        func project(_ group: AdaptedProjections.Group, _ x: FloatMatrix, into y: FloatMatrix) {
            projections.apply(group, layer: layer, to: x, lows: own.lows, into: y)
        }
        operations.norm(x, frozen.attentionNorm, epsilon: epsilon, into: normed)
        project(.attentionInput, normed, into: own.projected)
        for rows in sequences {
            let heads = heads.prepare(own.projected, rows: rows, layer: layer)
            attention.attend(heads, layer: layer, into: own.attended.rows(rows))
        }
        project(.attentionOutput, own.attended, into: branch)
        finishBranch(frozen.postAttentionNorm, keeping: own.attentionBranch)
        operations.add(x, branch, into: own.middle)

        operations.norm(own.middle, frozen.feedForwardNorm, epsilon: epsilon, into: normed)
        project(.feedForwardInput, normed, into: own.gateAndUp)
        operations.gate(activation, own.gateAndUp, into: inner)
        project(.feedForwardOutput, inner, into: branch)
        finishBranch(frozen.postFeedForwardNorm, keeping: own.feedForwardBranch)
        operations.add(own.middle, branch, into: y)

        if let (gate, output, norm) = frozen.input {
            let size = shape.layerInputSize
            let inner = self.inner.rows(all).columns(0..<size)
            operations.project(y, by: gate, into: inner)
            own.gateAndInput.part(0, width: size).copy(inner)
            own.gateAndInput.part(1, width: size).copy(
                layerInputs.rows(all).part(layer, width: size))
            operations.gate(activation, own.gateAndInput, into: inner)
            operations.project(inner, by: output, into: own.inputBranch)
            operations.norm(own.inputBranch, norm, epsilon: epsilon, into: branch)
            operations.add(y, branch, into: y)
        }
        operations.scale(y, by: frozen.scale)
    }

    /// Applies the residual scale and any post-norm to a block's output.
    private func finishBranch(_ postNorm: FloatVector?, keeping kept: FloatMatrix) {
        let branch = branch.rows(all)
        operations.scale(branch, by: shape.residualScale)
        guard let postNorm else { return }
        kept.copy(branch)
        operations.norm(kept, postNorm, epsilon: epsilon, into: branch)
    }

    /// Computes the per-layer embeddings of a pass's tokens from their embeddings (Gemma 4 E).
    private func embedLayerInputs(_ ids: [Int], _ weights: LayerInputTable) {
        let (mixed, own) = (layerInputs.rows(all), layerInputRows.rows(all))
        let projection = FrozenProjection(matrices: [weights.projection], biases: [])
        operations.project(input(of: 0), by: projection, into: mixed)
        operations.scale(mixed, by: 1 / Float(shape.hiddenSize).squareRoot())
        operations.norm(mixed, weights.norm, epsilon: epsilon, into: mixed)
        operations.embed(ids[...], weights.table, into: own)
        operations.scale(own, by: Float(shape.layerInputSize).squareRoot())
        operations.add(mixed, own, into: mixed)
        operations.scale(mixed, by: 1 / Float(2).squareRoot())
    }

    /// Adds the cross-entropy of some tokens to `loss`, and writes its gradient to their rows of
    /// the residual stream's gradient.
    private func predict(
        _ targets: [(row: Int, id: Int)], loss: inout Double, computesGradient: Bool
    ) {
        let (x, logits) = (headInput.rows(targets.indices), logits.rows(targets.indices))
        let (normed, last) = (normed.rows(targets.indices), input(of: weights.layers.count))
        for (index, (row, _)) in targets.enumerated() {
            x.rows(index..<index + 1).copy(last.rows(row..<row + 1))
        }
        operations.norm(x, weights.finalNorm, epsilon: epsilon, into: normed)
        operations.project(normed, by: weights.head, into: logits)
        operations.scale(logits, by: shape.head.scale)
        for (index, (_, id)) in targets.enumerated() {
            let own = logits.rows(index..<index + 1)
            if let cap = shape.head.softCap {
                operations.softCap(own, at: cap)
                cappedLogits.copy(own)
            }
            let logit = own[0, id]
            let (highest, sum) = operations.softmax(
                own, row: 0, over: 0..<own.columnCount, scale: 1)
            loss += sum.isFinite ? ExactMath.logarithm(Double(sum)) + Double(highest - logit) : .nan
            own[0, id] -= 1
            if let cap = shape.head.softCap { operations.softCapBack(cappedLogits, at: cap, own) }
        }
        guard computesGradient else { return }
        operations.scale(logits, by: shape.head.scale)
        operations.projectBack(logits, by: weights.head, into: normed)
        operations.normBack(x, weights.finalNorm, epsilon: epsilon, normed)
        for (index, (row, _)) in targets.enumerated() {
            residualGradient.rows(row..<row + 1).copy(normed.rows(index..<index + 1))
        }
    }

    // MARK: the backward pass

    /// Moves the residual stream's gradient from a layer's output to its input. The norms' outputs,
    /// the gates and RoPE are cheap, so they are computed again instead of being kept.
    private func backward(_ layer: Int) {
        let (frozen, x, own) = (weights.layers[layer], input(of: layer), activations(of: layer))
        let (normed, branch, gradient) = (
            normed.rows(all), branch.rows(all), residualGradient.rows(all)
        )
        func projectBack(
            _ group: AdaptedProjections.Group, _ x: FloatMatrix, _ dy: FloatMatrix,
            into dx: FloatMatrix?
        ) {
            projections.applyBack(group, layer: layer, to: x, lows: own.lows, dy, into: dx)
        }
        operations.scale(gradient, by: frozen.scale)
        if let (gate, output, norm) = frozen.input {
            let size = shape.layerInputSize
            let dInner = innerGradient.rows(all).columns(0..<size)
            branch.copy(gradient)
            operations.normBack(own.inputBranch, norm, epsilon: epsilon, branch)
            operations.projectBack(branch, by: output, into: dInner)
            operations.gateBack(activation, own.gateAndInput, dInner)
            operations.projectBack(own.gateAndInput.part(0, width: size), by: gate, into: branch)
            operations.add(gradient, branch, into: gradient)
        }

        let inner = inner.rows(all).columns(0..<shape.feedForward.size(ofLayer: layer))
        let dInner = innerGradient.rows(all).columns(0..<inner.columnCount)
        finishBranchBack(frozen.postFeedForwardNorm, kept: own.feedForwardBranch)
        operations.gate(activation, own.gateAndUp, into: inner)
        projectBack(.feedForwardOutput, inner, branch, into: dInner)
        operations.gateBack(activation, own.gateAndUp, dInner)
        operations.norm(own.middle, frozen.feedForwardNorm, epsilon: epsilon, into: normed)
        projectBack(.feedForwardInput, normed, own.gateAndUp, into: branch)
        operations.normBack(own.middle, frozen.feedForwardNorm, epsilon: epsilon, branch)
        operations.add(gradient, branch, into: gradient)

        let dAttended = innerGradient.rows(all).columns(0..<own.attended.columnCount)
        let dHeads = headsGradient.rows(all).columns(
            0..<shape.attention.heads(ofLayer: layer).width)
        finishBranchBack(frozen.postAttentionNorm, kept: own.attentionBranch)
        projectBack(.attentionOutput, own.attended, branch, into: dAttended)
        for rows in sequences {
            let prepared = heads.prepare(own.projected, rows: rows, layer: layer)
            attention.attendBack(
                prepared, layer: layer, dAttended.rows(rows), into: dHeads.rows(rows))
            heads.prepareBack(own.projected, rows: rows, layer: layer, dHeads.rows(rows))
        }
        operations.norm(x, frozen.attentionNorm, epsilon: epsilon, into: normed)
        // Nothing before the first layer is trained.
        projectBack(.attentionInput, normed, dHeads, into: layer > 0 ? branch : nil)
        guard layer > 0 else { return }
        operations.normBack(x, frozen.attentionNorm, epsilon: epsilon, branch)
        operations.add(gradient, branch, into: gradient)
    }

    /// Computes the gradient of `finishBranch`'s input from that of the residual stream.
    private func finishBranchBack(_ postNorm: FloatVector?, kept: FloatMatrix) {
        let branch = branch.rows(all)
        branch.copy(residualGradient.rows(all))
        if let postNorm { operations.normBack(kept, postNorm, epsilon: epsilon, branch) }
        operations.scale(branch, by: shape.residualScale)
    }
}
