/// Constants that control how a stage forms batches.
enum EngineSettings {
    /// Batch sizes in tokens. Short steps go first, up to `batchRowCount`. Long steps are added in
    /// chunks of at least `batchChunkRowCount` until the batch reaches `batchFillRowCount`. The
    /// rest waits.
    static let batchRowCount = 96
    static let batchFillRowCount = 72
    static let batchChunkRowCount = 16
    /// How many batches may skip a waiting step before it leads the next one.
    static let batchPatienceCount = 4
}
