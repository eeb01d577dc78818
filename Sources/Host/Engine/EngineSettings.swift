import Primitives

/// Constants that control how a stage runs orders, and saves and restores KV caches.
enum EngineSettings {
    /// How long pages stay in unneeded memory if the disk cache can't take them.
    static let unsavedKeepTime = Interval.minutes(24 * 60)
    /// The tokens in a step of a dense model's prompt, while no other request waits for it.
    static let lonePromptRowCount = 64
    /// The most memory that a sampler takes for each token of the vocabulary.
    static let samplerByteCount = 24
    /// About the most memory that a grammar matcher's states and token masks take.
    static let matcherByteCount = 10_000_000
    /// How long a request reads its disk cache before a batch gets its turn.
    static let restoreSliceTime = Interval.milliseconds(200)
}
