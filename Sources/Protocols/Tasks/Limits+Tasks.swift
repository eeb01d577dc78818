public import Primitives

/// Limits on tasks, which a client hands to other nodes.
extension Limits {
    /// The size of the parameters in a task's description. Larger inputs travel as blobs.
    public static let taskParameterByteCount = 256 * 1_024
    /// The number of blobs that one task reads.
    public static let taskBlobCount = 4
    /// The size of one blob that a task reads, and of a task's output.
    public static let blobByteCount = 64 * 1_024 * 1_024
    /// The size of the diagnostic text in a task's result.
    public static let taskLogByteCount = 8 * 1_024
    /// The number of tasks that one node runs at once.
    public static let taskSlotCount = 64
}
