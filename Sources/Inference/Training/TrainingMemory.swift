import Adapters
import Transformers

/// How much of the forward pass is kept for the backward pass, and what that takes.
///
/// Every layer's input is kept. The last `keptLayerCount` layers also keep their other activations,
/// and the earlier ones compute them again (gradient checkpointing). That costs up to half as much
/// time again, and never changes a result.
public struct TrainingMemory: Sendable {
    /// The number of tokens up to which examples share a pass.
    private static let packedRowCount = 256

    let shape: ModelShape
    let layout: AdapterLayout
    /// The most tokens in one forward pass.
    let rowCount: Int
    public private(set) var keptLayerCount: Int
    /// Whether the task also keeps its own copy of the adapter and an optimizer's state.
    var hasOptimizer = false

    /// Plans to keep everything, for batches that are computed one after the other.
    init(shape: ModelShape, layout: AdapterLayout, batches: [[TrainingExample]]) {
        self.shape = shape
        self.layout = layout
        rowCount = batches.flatMap(Self.passes).map { $0.reduce(0) { $0 + $1.rowCount } }.max() ?? 1
        keptLayerCount = shape.layerCount
    }

    /// Packs consecutive short examples into one pass, so that they share each read of the weights.
    static func passes(of examples: [TrainingExample]) -> [[TrainingExample]] {
        var (passes, room) = ([[TrainingExample]](), 0)
        for example in examples {
            if example.rowCount > room {
                passes.append([])
                room = packedRowCount
            }
            passes[passes.count - 1].append(example)
            room -= example.rowCount
        }
        return passes
    }

    /// Keeps as many layers as fit in `byteCount`, but at least one.
    public func limited(to byteCount: Int) -> TrainingMemory {
        var plan = self
        while plan.keptLayerCount > 1, plan.byteCount > byteCount { plan.keptLayerCount -= 1 }
        return plan
    }

    /// The number of tokens whose logits are computed at once.
    var logitRowCount: Int { min(rowCount, 96) }
    var headsWidth: Int { widest { shape.attention.heads(ofLayer: $0).width } }

    var innerWidth: Int {
        let query = widest { shape.attention.heads(ofLayer: $0).querySize }
        return max(widest(shape.feedForward.size(ofLayer:)), query, shape.layerInputSize)
    }

    /// The floats for each token that the layer with the most activations keeps.
    var keptWidth: Int {
        widest { LayerActivations.widths(ofLayer: $0, shape, rank: layout.rank).reduce(0, +) }
    }

    private func widest(_ width: (_ layer: Int) -> Int) -> Int {
        (0..<shape.layerCount).map(width).max() ?? 0
    }

    /// The memory for one gradient, without the model's weights.
    public var byteCount: Int {
        let kept = (shape.layerCount + 1) * shape.hiddenSize + keptLayerCount * keptWidth
        let working =
            3 * shape.hiddenSize + 2 * headsWidth + 2 * innerWidth + layout.rank
            + CausalAttention.floatsPerPosition(shape) + 2 * shape.layerCount * shape.layerInputSize
        // A quantized matmul's input takes less than a float per element, or two in two-term mode.
        let widest = max(innerWidth, shape.hiddenSize)
        let quantized = shape.usesTwoTerms ? 2 * widest + 2 * widestOutput : widest
        let capped = shape.head.softCap == nil ? 0 : shape.vocabularySize
        let head = logitRowCount * (shape.vocabularySize + 3 * shape.hiddenSize) + capped
        // The parameters, two arrangements of them and two of the gradient.
        let adapter = (hasOptimizer ? 8 : 5) * layout.parameterCount
        return 4 * (rowCount * (kept + working + quantized) + head + adapter)
    }

    /// The size per token of the largest result of a frozen matmul, if it had `rowCount` rows.
    var widestOutput: Int {
        let logits = (logitRowCount * shape.vocabularySize + rowCount - 1) / rowCount
        let layerInputs = shape.layerCount * shape.layerInputSize
        return max(2 * innerWidth, headsWidth, shape.hiddenSize, logits, layerInputs)
    }
}
