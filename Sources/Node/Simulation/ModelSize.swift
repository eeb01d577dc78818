/// The size in bytes of each layer of a real model, for simulating layer placement and downloads.
/// Sizes vary within a model: the first layers are often small and dense, while later ones have
/// hundreds of experts.
public struct ModelSize: Hashable, Sendable {
    public let name: String
    /// The size of each layer's weights, in bytes.
    public let layerByteCounts: [UInt64]
    /// The size of the embedding, final norm and output head, which the entry needs.
    public let endsByteCount: UInt64

    /// Describes a model's layer sizes in megabytes. `layers` lists runs of equally sized layers,
    /// in order.
    public init(_ name: String, layers: [(count: Int, megabytes: Int)], endsMegabytes: Int) {
        self.name = name
        layerByteCounts = layers.flatMap { run in
            Array(repeating: UInt64(run.megabytes) * 1_000_000, count: run.count)
        }
        endsByteCount = UInt64(endsMegabytes) * 1_000_000
    }

    /// The total size of the weights of a model's layers, in bytes.
    public var byteCount: UInt64 { layerByteCounts.reduce(0, +) }

    static let llama8B = ModelSize("llama-3.1-8b", layers: [(32, 123)], endsMegabytes: 591)
    static let llama70B = ModelSize("llama-3.3-70b", layers: [(80, 481)], endsMegabytes: 1_182)

    /// The layer sizes of the large models that can be simulated, in 4-bit quantization at about
    /// 4.5 bits per weight including block scales.
    public static let known = [
        llama70B,
        ModelSize("glm-4.5-air", layers: [(1, 137), (45, 1_317)], endsMegabytes: 698),
        ModelSize("gpt-oss-120b", layers: [(36, 1_720)], endsMegabytes: 1_230),
        ModelSize("qwen3.5-122b", layers: [(48, 1_410)], endsMegabytes: 860),
        ModelSize("minimax-m2", layers: [(62, 2_063)], endsMegabytes: 691),
        ModelSize("deepseek-v3", layers: [(3, 328), (58, 6_470)], endsMegabytes: 1_042),
    ]
}
