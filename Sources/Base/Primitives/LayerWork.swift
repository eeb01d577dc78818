/// The multiply-adds that one layer of a model needs per token. Work is credited by these numbers,
/// which follow from the model's shape alone (Protocol.md, "Accounting").
public struct LayerWork: Hashable, Sendable {
    /// The multiply-adds per token that don't depend on its position: the layer's active weights,
    /// plus its recurrent state if it has one.
    public var weightCount: UInt64
    /// The multiply-adds per token for each position that it attends to.
    public var attentionCount: UInt64
    /// The most positions that a token attends to in a layer, or nil for all earlier ones.
    public var window: Int?

    public init(weightCount: UInt64, attentionCount: UInt64 = 0, window: Int? = nil) {
        self.weightCount = weightCount
        self.attentionCount = attentionCount
        self.window = window
    }
}
