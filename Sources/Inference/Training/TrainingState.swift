public import Adapters
public import Primitives
import Tensors
public import Transformers

/// Everything that changes during a run. A checkpoint is its encoding.
public struct TrainingState: Sendable {
    /// What a task returned: a summed loss, and the gradient or change as a `BFloat16Array`.
    public typealias TaskResult = (loss: Double, numbers: ArraySlice<UInt8>)

    /// The number of steps that have been taken.
    public private(set) var step = 0
    public private(set) var adapter: Adapter
    public private(set) var history = LossHistory()
    private var optimizer: AdamW

    /// Starts a run as PEFT does: each A is uniform in ±1 / sqrt(inputs) and each B is zero, so the
    /// adapter has no effect yet.
    ///
    /// - Parameter start: An adapter with the same layout, whose trained matrices are kept.
    public init(_ settings: TrainingSettings, shape: ModelShape, from start: Adapter? = nil) {
        let layout = AdapterLayout(shape: shape, rank: settings.rank, targets: settings.targets)
        var random = TrainingPlan.random(settings.seed, stream: 0)
        var parameters = [Float](repeating: 0, count: layout.parameterCount)
        for pair in layout.pairs {
            let unit = 0x1p-23 / Float(pair.inputCount).squareRoot()
            for index in pair.a {
                parameters[index] = Float(Int64(bitPattern: random.next()) >> 40) * unit
            }
            guard let start, start.parameters[pair.a].contains(where: { $0 != 0 }) else { continue }
            let both = pair.a.lowerBound..<pair.b.upperBound
            parameters.replaceSubrange(both, with: start.parameters[both])
        }
        adapter = Adapter(layout: layout, alpha: settings.alpha, parameters: parameters)
        optimizer = AdamW(parameterCount: layout.parameterCount)
    }

    /// Whether the held-out loss of the current adapter is due and has not been recorded.
    public func needsHeldOutLoss(_ plan: TrainingPlan) -> Bool {
        guard let last = history.heldOut.last else { return !plan.heldOut.isEmpty }
        return step > last.step
            && (step == plan.stepCount || step >= last.step + plan.heldOutInterval)
    }

    public mutating func recordHeldOut(_ results: [TaskResult], _ plan: TrainingPlan) {
        history.heldOut.append(point(results, targetCount: plan.heldOut.targetCount))
    }

    /// Ends a round, given its tasks and their results in the same order.
    public mutating func finishRound(
        _ tasks: [TrainingWork], _ results: [TaskResult], _ plan: TrainingPlan
    ) {
        var sum = [Float](repeating: 0, count: adapter.parameters.count)
        for result in results { BFloat16Array.add(result.numbers, to: &sum) }
        let targetCount = tasks.reduce(0) { $0 + $1.examples.targetCount }
        if plan.settings.localStepCount == 1 {
            optimizer.update(
                &adapter.parameters, gradient: sum, tokenCount: targetCount,
                learningRate: plan.learningRate(at: step))
        } else {
            let count = Float(results.count)
            adapter.parameters = zip(adapter.parameters, sum).map { $0 + $1 / count }
        }
        step = plan.steps(ofRoundAt: step).upperBound
        history.training.append(point(results, targetCount: targetCount))
    }

    private func point(_ results: [TaskResult], targetCount: Int) -> LossHistory.Point {
        .init(step: step, loss: Float(results.reduce(0) { $0 + $1.loss } / Double(targetCount)))
    }
}

// MARK: checkpoints

extension TrainingState {
    public func write(into writer: inout ByteWriter) {
        writer.writeVarint(step)
        for points in [history.training, history.heldOut] {
            writer.writeVarint(points.count)
            for point in points {
                writer.writeVarint(point.step)
                writer.write(point.loss.bitPattern)
            }
        }
        writer.write(optimizer.powers.first.bitPattern)
        writer.write(optimizer.powers.second.bitPattern)
        for numbers in [adapter.parameters, optimizer.firstMoment, optimizer.secondMoment] {
            // The kernels assert that this machine is little-endian.
            unsafe numbers.withUnsafeBytes { unsafe writer.write($0) }
        }
    }

    /// Replaces the state of a new run with one that the same run has written.
    public mutating func restore(from reader: inout ByteReader, _ plan: TrainingPlan)
        throws(WireError)
    {
        func points() throws(WireError) -> [LossHistory.Point] {
            try (0..<reader.readCount(limit: plan.stepCount + 1)).map { _ throws(WireError) in
                LossHistory.Point(
                    step: try reader.readCount(limit: plan.stepCount),
                    loss: Float(bitPattern: try reader.readUInt32()))
            }
        }
        func read(_ numbers: inout [Float]) throws(WireError) {
            let bytes = try reader.readBytes(4 * numbers.count)
            unsafe numbers.withUnsafeMutableBytes { unsafe $0.copyBytes(from: bytes) }
        }
        step = try reader.readCount(limit: plan.stepCount)
        history.training = try points()
        history.heldOut = try points()
        optimizer.powers.first = Double(bitPattern: try reader.readUInt64())
        optimizer.powers.second = Double(bitPattern: try reader.readUInt64())
        try read(&adapter.parameters)
        try read(&optimizer.firstMoment)
        try read(&optimizer.secondMoment)
    }
}
