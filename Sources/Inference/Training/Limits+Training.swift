public import Primitives

/// Limits on fine-tuning.
extension Limits {
    public static let loraRank = 256
    /// The number of parameters in an adapter. As bfloat16, they fit in a task's input and output.
    public static let adapterParameterCount = 33_000_000
    /// The number of tokens in one training example.
    public static let exampleTokenCount = 16_384
    /// The number of tokens in all examples of one training task.
    public static let trainingTaskTokenCount = 32_768
    /// The number of optimizer steps that one training task takes by itself.
    public static let localStepCount = 1_000
    /// The number of tasks that compute one batch.
    public static let roundTaskCount = 256
    public static let trainingBatchSize = 65_536
    public static let trainingStepCount = 1_000_000
    public static let heldOutExampleCount = 10_000
}
