import Adapters
import Tensors
import Transformers

/// A model's frozen projections together with their LoRA matrices, and the gradient of those.
struct AdaptedProjections {
    /// The projections of a layer that share an input.
    enum Group {
        case attentionInput, attentionOutput, feedForwardInput, feedForwardOutput

        var targets: [AdapterTarget] {
            switch self {
            case .attentionInput: [.query, .key, .value]
            case .attentionOutput: [.output]
            case .feedForwardInput: [.gate, .up]
            case .feedForwardOutput: [.down]
            }
        }

        func frozen(in layer: DenseWeights.Layer) -> FrozenProjection {
            switch self {
            case .attentionInput: layer.attentionInput
            case .attentionOutput: layer.attentionOutput
            case .feedForwardInput: layer.feedForwardInput
            case .feedForwardOutput: layer.feedForwardOutput
            }
        }
    }

    private let weights: DenseWeights
    private let operations: MatrixOperations
    private let layout: AdapterLayout
    private let scale: Float
    /// The adapter's parameters in one row, and again with each matrix transposed in its place.
    private let plain: FloatMatrix
    private let transposed: FloatMatrix
    /// The gradient so far. Each B's is transposed, so that the matmul's rows are long.
    private let gradient: FloatMatrix
    private let lowGradient: FloatMatrix

    init(
        _ adapter: Adapter, _ weights: DenseWeights, _ operations: MatrixOperations, rowCount: Int
    ) {
        (self.weights, self.operations) = (weights, operations)
        (layout, scale) = (adapter.layout, adapter.scale)
        let count = layout.parameterCount
        (plain, transposed) = (FloatMatrix(adapter.parameters), FloatMatrix(1, count))
        (gradient, lowGradient) = (FloatMatrix(1, count), FloatMatrix(rowCount, layout.rank))
        for pair in layout.pairs {
            operations.transpose(a(pair), into: transposedA(pair))
            operations.transpose(b(pair), into: transposedB(pair))
        }
    }

    private func a(_ pair: AdapterLayout.Pair) -> FloatMatrix {
        plain.columns(pair.a).folded(rowCount: layout.rank)
    }

    private func b(_ pair: AdapterLayout.Pair) -> FloatMatrix {
        plain.columns(pair.b).folded(rowCount: pair.outputCount)
    }

    private func transposedA(_ pair: AdapterLayout.Pair) -> FloatMatrix {
        transposed.columns(pair.a).folded(rowCount: pair.inputCount)
    }

    private func transposedB(_ pair: AdapterLayout.Pair) -> FloatMatrix {
        transposed.columns(pair.b).folded(rowCount: layout.rank)
    }

    /// Calls `body` for each adapted projection of a group, with its columns of the group's output
    /// and of the layer's low-rank activations.
    private func forEachPair(
        of group: Group, layer: Int, _ output: FloatMatrix, _ lows: FloatMatrix,
        _ body: (AdapterLayout.Pair, _ output: FloatMatrix, _ low: FloatMatrix) -> Void
    ) {
        var first = 0
        for target in group.targets {
            let count = target.size(in: weights.shape, layer: layer)?.outputCount ?? 0
            let columns = first..<first + count
            first = columns.upperBound
            guard let pair = layout.pair(layer: layer, target: target) else { continue }
            body(pair, output.columns(columns), lows.part(target.rawValue, width: layout.rank))
        }
    }

    /// y = W x + B (scale * A x). Leaves the part in parentheses in `lows`.
    func apply(
        _ group: Group, layer: Int, to x: FloatMatrix, lows: FloatMatrix, into y: FloatMatrix
    ) {
        operations.project(x, by: group.frozen(in: weights.layers[layer]), into: y)
        forEachPair(of: group, layer: layer, y, lows) { pair, y, low in
            operations.multiply(x, transposedA(pair), into: low)
            operations.scale(low, by: scale)
            operations.multiply(low, transposedB(pair), into: y, accumulates: true)
        }
    }

    /// Adds to the gradients of a group's A and B, and computes that of its input if it is wanted.
    func applyBack(
        _ group: Group, layer: Int, to x: FloatMatrix, lows: FloatMatrix, _ dy: FloatMatrix,
        into dx: FloatMatrix?
    ) {
        if let dx {
            operations.projectBack(dy, by: group.frozen(in: weights.layers[layer]), into: dx)
        }
        let dLow = lowGradient.rows(0..<x.rowCount)
        forEachPair(of: group, layer: layer, dy, lows) { pair, dy, low in
            let dA = gradient.columns(pair.a).folded(rowCount: layout.rank)
            let dB = gradient.columns(pair.b).folded(rowCount: layout.rank)
            operations.multiply(low, isTransposed: true, dy, into: dB, accumulates: true)
            operations.multiply(dy, b(pair), into: dLow)
            operations.scale(dLow, by: scale)
            operations.multiply(dLow, isTransposed: true, x, into: dA, accumulates: true)
            if let dx { operations.multiply(dLow, a(pair), into: dx, accumulates: true) }
        }
    }

    /// Returns the gradient in the adapter's layout. It is arranged in the memory of the adapter's
    /// matrices, which are lost.
    consuming func finishGradient() -> [Float] {
        plain.copy(gradient)
        for pair in layout.pairs {
            let dB = gradient.columns(pair.b).folded(rowCount: layout.rank)
            operations.transpose(dB, into: b(pair))
        }
        return plain.numbers
    }
}
