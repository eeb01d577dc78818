public import Adapters
public import Primitives
public import Tensors
public import Transformers

/// What one training task computes for an adapter.
public enum TrainingWork: Hashable, Sendable {
    /// The examples and the learning rate of one optimizer step.
    public struct Step: Hashable, Sendable {
        public var examples: [TrainingExample]
        public var learningRate: Float

        public init(examples: [TrainingExample], learningRate: Float) {
            self.examples = examples
            self.learningRate = learningRate
        }
    }

    /// The summed loss of some examples.
    case loss([TrainingExample])
    /// The summed loss and its gradient.
    case gradient([TrainingExample])
    /// The summed loss and the adapter's change over some steps of a new optimizer.
    case localSteps([Step])

    var batches: [[TrainingExample]] {
        switch self {
        case .loss(let examples), .gradient(let examples): [examples]
        case .localSteps(let steps): steps.map(\.examples)
        }
    }

    public var examples: [TrainingExample] { batches.flatMap { $0 } }

    /// Whether a task's result has a number for each of the adapter's parameters.
    public var isTraining: Bool { if case .loss = self { false } else { true } }

    /// A task's cost: the frozen matmuls of the layers and the head, twice if it has a gradient.
    public func multiplyAdds(in shape: ModelShape) -> UInt64 {
        let perRow = (0..<shape.layerCount).flatMap { layer in
            AdapterTarget.allCases.compactMap { $0.size(in: shape, layer: layer) }
        }.reduce(0) { $0 + $1.inputCount * $1.outputCount }
        let layers = examples.reduce(0) { $0 + $1.rowCount } * perRow
        let head = examples.targetCount * shape.vocabularySize * shape.hiddenSize
        return UInt64(layers + head) * (isTraining ? 2 : 1)
    }
}

extension TrainableModel {
    /// The memory that a task needs to run at full speed.
    public func memory(for work: TrainingWork, layout: AdapterLayout) -> TrainingMemory {
        var memory = TrainingMemory(shape: shape, layout: layout, batches: work.batches)
        if case .localSteps = work { memory.hasOptimizer = true }
        return work.isTraining ? memory : memory.limited(to: 0)
    }

    /// Does a task's work. Returns the summed loss and the gradient or change, if there is one. Nil
    /// if the pool is abandoned.
    public func run(
        _ work: TrainingWork, _ adapter: Adapter, memory: TrainingMemory, kernels: Kernels,
        pool: any ParallelFor = SerialFor()
    ) -> (loss: Double, numbers: [Float])? {
        guard case .localSteps(let steps) = work else {
            var passes = Backpropagation(weights, adapter, memory, kernels: kernels, pool: pool)
            let loss = passes.run(work.examples, computesGradient: work.isTraining)
            guard !pool.isAbandoned else { return nil }
            return (loss, work.isTraining ? passes.projections.finishGradient() : [])
        }
        var (local, sum) = (adapter, 0.0)
        var optimizer = AdamW(parameterCount: adapter.parameters.count)
        for step in steps {
            guard
                let (loss, gradient) = run(
                    .gradient(step.examples), local, memory: memory, kernels: kernels, pool: pool)
            else { return nil }
            sum += loss
            optimizer.update(
                &local.parameters, gradient: gradient, tokenCount: step.examples.targetCount,
                learningRate: step.learningRate)
        }
        return (sum, zip(local.parameters, adapter.parameters).map { $0 - $1 })
    }
}
