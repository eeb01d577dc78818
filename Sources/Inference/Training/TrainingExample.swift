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
}
