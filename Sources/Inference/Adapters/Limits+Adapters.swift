public import Primitives

/// Limits on the files of an adapter that is merged into a model.
extension Limits {
    /// The maximum rank of an adapter's update. Higher ranks are rejected.
    public static let mergedAdapterRank = 4_096
    /// The maximum size of `adapter_config.json`. Larger files are rejected.
    public static let adapterConfigurationByteCount = 4 << 20
    /// The maximum number of entries in an adapter's `alpha_pattern`. More are rejected.
    public static let adapterPatternCount = 4_096
    /// The maximum number of steps in which an entry of `alpha_pattern` must match or reject a
    /// module's name. A slower pattern is rejected.
    public static let adapterPatternStepCount: UInt32 = 10_000
    /// The maximum number of tensors in an adapter. More are rejected.
    public static let adapterTensorCount = 16_384
}
