import Primitives

/// Constants that control how a stage forms batches.
enum EngineSettings {
    /// The sizes, in tokens, of a stage's batches. Short steps (decoding) go first, up to
    /// `batchRowCount`. Long steps (prefill) are added in chunks of at least `batchChunkRowCount`
    /// until the batch reaches `batchFillRowCount`. The rest waits.
    static let batchRowCount = 96
    static let batchFillRowCount = 72
    static let batchChunkRowCount = 16
    /// How many of a stage's batches may pass over a waiting step before it goes first in the next
    /// one, so that no step starves.
    static let batchPatienceCount = 4
    /// How long pages stay in unneeded memory if the disk cache can't take them.
    static let unsavedKeepTime = Interval.minutes(24 * 60)
    /// How many tokens of a prompt a CPU computes in the time of one generated token, roughly.
    static let promptSpeedup = 4
    /// How long a request reads its disk cache before a batch gets its turn.
    static let restoreSliceTime = Interval.milliseconds(200)
}
