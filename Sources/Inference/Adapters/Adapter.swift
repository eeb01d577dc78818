public import Transformers

/// A projection of a dense transformer layer that LoRA can adapt. The raw value is its bit in a
/// training task's set of targets.
public enum AdapterTarget: Int, CaseIterable, Sendable {
    case query, key, value, output, gate, up, down

    /// The projection's name in Hugging Face checkpoints and in PEFT's `target_modules`.
    public var moduleName: String {
        ["q_proj", "k_proj", "v_proj", "o_proj", "gate_proj", "up_proj", "down_proj"][rawValue]
    }

    /// The size of the projection's input and output, or nil if the layer has no such projection.
    public func size(in shape: ModelShape, layer: Int) -> (inputCount: Int, outputCount: Int)? {
        let (hidden, inner) = (shape.hiddenSize, shape.feedForward.size(ofLayer: layer))
        let heads = shape.attention.heads(ofLayer: layer)
        let hasKeys = shape.lender(ofLayer: layer) == nil
        let hasValues = hasKeys && !shape.attention.takesValuesFromKeys(layer: layer)
        return switch self {
        case .query: (hidden, heads.querySize)
        case .key: hasKeys ? (hidden, heads.cachedSize) : nil
        case .value: hasValues ? (hidden, heads.cachedSize) : nil
        case .output: (heads.querySize, hidden)
        case .gate, .up: (hidden, inner)
        case .down: (inner, hidden)
        }
    }
}

/// Where each matrix of a LoRA adapter lies in one flat array, which is also the layout of its
/// gradient and of the optimizer's state.
public struct AdapterLayout: Hashable, Sendable {
    /// The two row-major matrices that adapt one projection.
    public struct Pair: Hashable, Sendable {
        public let layer: Int
        public let target: AdapterTarget
        public let inputCount: Int
        public let outputCount: Int
        /// The place of A, (rank, inputCount).
        public let a: Range<Int>
        /// The place of B, (outputCount, rank). Its rows are in the order of the stored model's,
        /// which for queries and keys depends on the model's RoPE style.
        public let b: Range<Int>
    }

    public let rank: Int
    /// The projections that are adapted in every layer that has them, in ascending order.
    public let targets: [AdapterTarget]
    /// The adapted projections by layer and then by target. Each one's A comes before its B.
    public let pairs: [Pair]
    /// The index in `pairs` at which each layer's begin.
    private var layerStarts: [Int] = []

    public init(shape: ModelShape, rank: Int, targets: Set<AdapterTarget>) {
        precondition(rank > 0 && !targets.isEmpty)
        self.rank = rank
        self.targets = AdapterTarget.allCases.filter(targets.contains)
        var pairs: [Pair] = []
        for layer in 0..<shape.layerCount {
            layerStarts.append(pairs.count)
            for target in self.targets {
                guard let (inputCount, outputCount) = target.size(in: shape, layer: layer) else {
                    continue
                }
                let start = pairs.last?.b.upperBound ?? 0
                let middle = start + rank * inputCount
                pairs.append(
                    Pair(
                        layer: layer, target: target, inputCount: inputCount,
                        outputCount: outputCount, a: start..<middle,
                        b: middle..<middle + outputCount * rank))
            }
        }
        self.pairs = pairs
    }

    public var parameterCount: Int { pairs.last?.b.upperBound ?? 0 }

    /// The matrices that adapt a layer's projection, or nil if it is not a target.
    public func pair(layer: Int, target: AdapterTarget) -> Pair? {
        pairs[layerStarts[layer]...].prefix { $0.layer == layer }.first { $0.target == target }
    }
}

/// A LoRA adapter (Hu et al. 2021): each target projection W acts as W + (alpha / rank) B A.
public struct Adapter: Sendable {
    public let layout: AdapterLayout
    public let alpha: Float
    public var parameters: [Float]

    public init(layout: AdapterLayout, alpha: Float, parameters: [Float]) {
        precondition(parameters.count == layout.parameterCount)
        self.layout = layout
        self.alpha = alpha
        self.parameters = parameters
    }

    /// The factor of B A.
    public var scale: Float { alpha / Float(layout.rank) }
}
