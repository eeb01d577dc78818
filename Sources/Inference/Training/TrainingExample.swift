/// One tokenized sequence to train on.
public struct TrainingExample: Hashable, Sendable {
    public var ids: [Int]
    /// The positions of the tokens that the model should learn to predict: ascending, disjoint and
    /// not empty. Nothing predicts position 0.
    public var targets: [Range<Int>]

    public init(ids: [Int], targets: [Range<Int>]) {
        self.ids = ids
        self.targets = targets
    }

    /// The number of tokens that count toward the loss.
    public var targetCount: Int { targets.reduce(0) { $0 + $1.count } }

    /// The number of tokens that pass through the model: those before the last target.
    public var rowCount: Int { (targets.last?.upperBound ?? 1) - 1 }
}

extension [TrainingExample] {
    public var targetCount: Int { reduce(0) { $0 + $1.targetCount } }
    public var tokenCount: Int { reduce(0) { $0 + $1.ids.count } }
}
