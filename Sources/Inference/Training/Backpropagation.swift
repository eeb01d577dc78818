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
    /// What a layer's backward pass needs from its forward pass, besides the layer's input.
    private struct LayerActivations {
        /// The queries, keys and values before the QK norm and RoPE.
        let projected: FloatMatrix
        let attended: FloatMatrix
        /// The residual stream between attention and the feed-forward network.
        let middle: FloatMatrix
        let gateAndUp: FloatMatrix
        let lows: FloatMatrix
    }

    private let weights: DenseWeights
    private let memory: TrainingMemory
    private let operations: MatrixOperations
    private let attention: CausalAttention
    let projections: AdaptedProjections
    /// The input of each layer and of the head, followed by the kept layers' activations. One
    /// allocation gets huge pages.
    private let kept: FloatMatrix
    private let (normed, branch, residualGradient): (FloatMatrix, FloatMatrix, FloatMatrix)
    private let (heads, headsGradient): (FloatMatrix, FloatMatrix)
    private let (inner, innerGradient): (FloatMatrix, FloatMatrix)
    private let (headInput, logits): (FloatMatrix, FloatMatrix)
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
        attention = CausalAttention(weights, operations, positionCount: count)
        projections = AdaptedProjections(adapter, weights, operations, rowCount: count)
        let keptWidth = memory.keptLayerCount * memory.keptWidths.reduce(0, +)
        kept = FloatMatrix(1, count * ((shape.layerCount + 1) * shape.hiddenSize + keptWidth))
        normed = FloatMatrix(count, shape.hiddenSize)
        branch = FloatMatrix(count, shape.hiddenSize)
        residualGradient = FloatMatrix(count, shape.hiddenSize)
        heads = FloatMatrix(count, memory.headsWidth)
        headsGradient = FloatMatrix(count, memory.headsWidth)
        inner = FloatMatrix(count, shape.feedForward.size)
        innerGradient = FloatMatrix(count, memory.innerWidth)
        headInput = FloatMatrix(memory.logitRowCount, shape.hiddenSize)
        logits = FloatMatrix(memory.logitRowCount, shape.vocabularySize)
    }

    private var epsilon: Float { weights.shape.norms.epsilon }
    /// The rows of the current pass.
    private var all: Range<Int> { 0..<(sequences.last?.upperBound ?? 0) }

    /// Returns the sum of the examples' losses, and optionally adds up its gradient.
    mutating func run(_ examples: [TrainingExample], computesGradient: Bool) -> Double {
        var loss = 0.0
        for pass in TrainingMemory.passes(of: examples) where operations.mayGoOn() {
            sequences = []
            var targets: [(row: Int, id: Int)] = []
            for example in pass {
                let rows = all.count..<all.count + example.rowCount
                sequences.append(rows)
                operations.embed(
                    example.ids.prefix(rows.count), weights.embedding, into: input(of: 0).rows(rows)
                )
                targets += example.targets.joined().map {
                    (rows.lowerBound + $0 - 1, example.ids[$0])
                }
            }
            for layer in weights.layers.indices where operations.mayGoOn() { forward(layer) }
            residualGradient.rows(all).clear()
            for part in targets.indices.parts(of: logits.rowCount) where operations.mayGoOn() {
                predict(Array(targets[part]), loss: &loss, computesGradient: computesGradient)
            }
            guard computesGradient else { continue }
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
        keptMatrix(after: layer * weights.shape.hiddenSize, width: weights.shape.hiddenSize)
    }

    /// Layers that are not kept use the memory of the first that is, which overwrites them.
    private func activations(of layer: Int) -> LayerActivations {
        let (shape, widths) = (weights.shape, memory.keptWidths)
        let slot = max(0, layer - (shape.layerCount - memory.keptLayerCount))
        var before = (shape.layerCount + 1) * shape.hiddenSize + slot * widths.reduce(0, +)
        let parts = widths.map { width in
            defer { before += width }
            return keptMatrix(after: before, width: width)
        }
        return LayerActivations(
            projected: parts[0], attended: parts[1], middle: parts[2], gateAndUp: parts[3],
            lows: parts[4])
    }

    // MARK: the passes

    private func forward(_ layer: Int) {
        let (frozen, x, own) = (weights.layers[layer], input(of: layer), activations(of: layer))
        let (normed, branch, inner) = (normed.rows(all), branch.rows(all), inner.rows(all))
        func project(_ group: AdaptedProjections.Group, _ x: FloatMatrix, into y: FloatMatrix) {
            projections.apply(group, layer: layer, to: x, lows: own.lows, into: y)
        }
        operations.norm(x, frozen.attentionNorm, epsilon: epsilon, into: normed)
        project(.attentionInput, normed, into: own.projected)
        for rows in sequences {
            attention.prepare(own.projected.rows(rows), layer: layer, into: heads.rows(rows))
            attention.attend(heads.rows(rows), layer: layer, into: own.attended.rows(rows))
        }
        project(.attentionOutput, own.attended, into: branch)
        operations.add(x, branch, into: own.middle)

        operations.norm(own.middle, frozen.feedForwardNorm, epsilon: epsilon, into: normed)
        project(.feedForwardInput, normed, into: own.gateAndUp)
        operations.swiGLU(own.gateAndUp, into: inner)
        project(.feedForwardOutput, inner, into: branch)
        operations.add(own.middle, branch, into: input(of: layer + 1))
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
        for (index, (_, id)) in targets.enumerated() {
            let logit = logits[index, id]
            let (highest, sum) = operations.softmax(
                logits, row: index, over: 0..<logits.columnCount, scale: 1)
            loss += sum.isFinite ? ExactMath.logarithm(Double(sum)) + Double(highest - logit) : .nan
            logits[index, id] -= 1
        }
        guard computesGradient else { return }
        operations.projectBack(logits, by: weights.head, into: normed)
        operations.normBack(x, weights.finalNorm, epsilon: epsilon, normed)
        for (index, (row, _)) in targets.enumerated() {
            residualGradient.rows(row..<row + 1).copy(normed.rows(index..<index + 1))
        }
    }

    /// Moves the residual stream's gradient from a layer's output to its input. The norms' outputs,
    /// SwiGLU and RoPE are cheap, so they are computed again instead of being kept.
    private func backward(_ layer: Int) {
        let (frozen, x, own) = (weights.layers[layer], input(of: layer), activations(of: layer))
        let (normed, branch, inner) = (normed.rows(all), branch.rows(all), inner.rows(all))
        let gradient = residualGradient.rows(all)
        func projectBack(
            _ group: AdaptedProjections.Group, _ x: FloatMatrix, _ dy: FloatMatrix,
            into dx: FloatMatrix?
        ) {
            projections.applyBack(group, layer: layer, to: x, lows: own.lows, dy, into: dx)
        }
        let dInner = innerGradient.rows(all).columns(0..<inner.columnCount)
        operations.swiGLU(own.gateAndUp, into: inner)
        projectBack(.feedForwardOutput, inner, gradient, into: dInner)
        operations.swiGLUBack(own.gateAndUp, dInner)
        operations.norm(own.middle, frozen.feedForwardNorm, epsilon: epsilon, into: normed)
        projectBack(.feedForwardInput, normed, own.gateAndUp, into: branch)
        operations.normBack(own.middle, frozen.feedForwardNorm, epsilon: epsilon, branch)
        operations.add(gradient, branch, into: gradient)

        let dAttended = innerGradient.rows(all).columns(0..<own.attended.columnCount)
        projectBack(.attentionOutput, own.attended, gradient, into: dAttended)
        for rows in sequences {
            let (projected, dHeads) = (own.projected.rows(rows), headsGradient.rows(rows))
            attention.prepare(projected, layer: layer, into: heads.rows(rows))
            attention.attendBack(heads.rows(rows), layer: layer, dAttended.rows(rows), into: dHeads)
            attention.prepareBack(projected, layer: layer, dHeads)
        }
        operations.norm(x, frozen.attentionNorm, epsilon: epsilon, into: normed)
        // Nothing before the first layer is trained.
        projectBack(
            .attentionInput, normed, headsGradient.rows(all), into: layer > 0 ? branch : nil)
        guard layer > 0 else { return }
        operations.normBack(x, frozen.attentionNorm, epsilon: epsilon, branch)
        operations.add(gradient, branch, into: gradient)
    }
}
