public import Primitives
internal import Wire

/// Adds up the work of one stage on one request, from the model's shape alone. A stage and its
/// client each run one, and get the same sum (Protocol.md, "Accounting").
public struct WorkMeter: Sendable {
    /// The way in which a stage processed a range of tokens, which decides what they count.
    public enum Pass: Sendable {
        /// The tokens were computed in one forward pass, which also had to read the weights.
        case step
        /// The tokens were computed to rebuild a KV cache, in forward passes of any size.
        case replay
        /// The tokens' results came from the prefix cache, and count a tenth of a forward pass.
        case cacheHit
    }

    private var weightCount: UInt128 = 0
    /// The multiply-adds per attended position of a stage's layers, by attention window.
    private var attentionCounts = OrderedTable<Int, UInt128>()
    private var multiplyAdds: UInt128 = 0

    /// Reading the weights for a forward pass counts as this many additional tokens.
    private static let tokensPerRead = 4

    public init(_ layers: some Sequence<LayerWork>) {
        for layer in layers {
            let window = layer.window ?? .max
            weightCount += UInt128(layer.weightCount)
            attentionCounts[window] = (attentionCounts[window] ?? 0) + UInt128(layer.attentionCount)
        }
    }

    /// A stage's work on a request so far, in whole thousandths of a unit.
    public var milliunits: UInt64 {
        min(UInt64(clamping: multiplyAdds / 1_000_000), Voucher.milliunitLimit)
    }

    public mutating func add(_ positions: Range<Int>, as pass: Pass) {
        var count =
            weightCount * UInt128(positions.count + (pass == .replay ? 0 : Self.tokensPerRead))
        for (window, each) in zip(attentionCounts.keys, attentionCounts.values) {
            let attended =
                Self.attended(before: positions.upperBound, window)
                - Self.attended(before: positions.lowerBound, window)
            count += each * UInt128(attended)
        }
        multiplyAdds += pass == .cacheHit ? count / 10 : count
    }

    /// The total number of positions that the tokens before `end` attend to, including their own.
    private static func attended(before end: Int, _ window: Int) -> Int {
        let growing = min(end, window)
        return growing * (growing + 1) / 2 + (end - growing) * growing
    }
}
