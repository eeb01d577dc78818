/// What the layers of a model weigh. They differ: first layers are often dense and small, while
/// others have hundreds of experts.
public struct ModelSize: Hashable, Sendable {
    public let name: String
    /// Weights of each layer, in bytes.
    public let layerByteCounts: [UInt64]
    /// Embedding, final norm and head, which the node that asks needs.
    public let endsByteCount: UInt64

    /// In megabytes; `layers` are runs of equal ones, in order.
    public init(_ name: String, layers: [(count: Int, megabytes: Int)], endsMegabytes: Int) {
        self.name = name
        layerByteCounts = layers.flatMap { run in
            Array(repeating: UInt64(run.megabytes) * 1_000_000, count: run.count)
        }
        endsByteCount = UInt64(endsMegabytes) * 1_000_000
    }

    /// Of all layers together.
    public var byteCount: UInt64 { layerByteCounts.reduce(0, +) }

    /// Large models of today, in 4 bits: about 4.5 for each weight with the blocks' scales.
    public static let known = [
        ModelSize("glm-4.5-air", layers: [(1, 137), (45, 1_317)], endsMegabytes: 698),
        ModelSize("gpt-oss-120b", layers: [(36, 1_720)], endsMegabytes: 1_230),
        ModelSize("qwen3.5-122b", layers: [(48, 1_410)], endsMegabytes: 860),
        ModelSize("minimax-m2", layers: [(62, 2_063)], endsMegabytes: 691),
        ModelSize("deepseek-v3", layers: [(3, 328), (58, 6_470)], endsMegabytes: 1_042),
    ]
}
