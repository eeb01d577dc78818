/// How a stage forms batches.
enum EngineSettings {
    /// Rows of one batch at a stage: those of short steps first; long ones go in chunks that fill
    /// the batch up to the second number, and have at least the third. What is left waits.
    static let batchRowCount = 96
    static let batchFillRowCount = 72
    static let batchChunkRowCount = 16
    /// Batches that may run before a waiting step; then it is the first of the next one.
    static let batchPatienceCount = 4
}
