import Tensors

/// The losses of a run so far, in nats per target token.
public struct LossHistory: Hashable, Sendable {
    public struct Point: Hashable, Sendable {
        /// The number of steps that had been taken when the loss was recorded.
        public var step: Int
        public var loss: Float

        public init(step: Int, loss: Float) { (self.step, self.loss) = (step, loss) }
    }

    /// The loss of each round's examples, before the adapter learned from them.
    public var training: [Point] = []
    public var heldOut: [Point] = []

    public init() {}

    /// The mean of the last few rounds' losses, which is steadier than the last one.
    public var recentLoss: Float? {
        let recent = training.suffix(10)
        return recent.isEmpty ? nil : recent.reduce(0) { $0 + $1.loss } / Float(recent.count)
    }

    /// The lowest held-out loss, which is that of step 0 if training has not helped.
    public var best: Point? { heldOut.min { $0.loss < $1.loss } }

    /// Whether the last held-out loss is far above the base model's, beyond usual overfitting.
    public var hasEndedFarWorse: Bool {
        guard let first = heldOut.first, let last = heldOut.last else { return false }
        return last.loss > 2 * first.loss + 2
    }

    /// Whether the loss has stayed well above the base model's for several rounds. Without held-out
    /// examples, that is known only from one batch, so the margin is wider.
    public var hasDiverged: Bool {
        guard training.count > 8 else { return false }
        let first = training[0].loss
        let limit = heldOut.first.map { max($0.loss, first) + 1 } ?? first + 2
        return training.suffix(8).allSatisfy { $0.loss > limit }
    }

    /// The training losses, averaged over runs of rounds so that at most `count` points remain.
    public func smoothed(to count: Int) -> [Point] {
        training.indices.parts(of: max(1, (training.count + count - 1) / count)).map { part in
            let sum = training[part].reduce(0) { $0 + $1.loss }
            return Point(step: training[part.upperBound - 1].step, loss: sum / Float(part.count))
        }
    }
}
