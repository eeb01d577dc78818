public import Primitives
public import Transformers

/// The vision encoder's recent outputs, within a limit in bytes. The least recently used is
/// evicted.
public struct ImageCache<Key: Hashable> {
    private let byteLimit: Int
    private var entries: [Key: (embedding: ImageEmbedding, use: Int)] = [:]
    private var useCount = 0
    public private(set) var byteCount = 0

    public init(byteLimit: Int = Limits.imageCacheByteCount) { self.byteLimit = byteLimit }

    /// Looks up a cached image embedding, and marks it as the most recently used.
    public mutating func embedding(for key: Key) -> ImageEmbedding? {
        useCount += 1
        entries[key]?.use = useCount
        return entries[key]?.embedding
    }

    /// Caches an image's embedding, unless it alone exceeds the cache's limit.
    public mutating func add(_ embedding: ImageEmbedding, for key: Key) {
        let size = 4 * embedding.values.count
        guard size <= byteLimit, entries[key] == nil else { return }
        while byteCount + size > byteLimit || entries.count >= Limits.cachedImageCount,
            let oldest = entries.min(by: { $0.value.use < $1.value.use })
        {
            entries[oldest.key] = nil
            byteCount -= 4 * oldest.value.embedding.values.count
        }
        useCount += 1
        entries[key] = (embedding, useCount)
        byteCount += size
    }
}
