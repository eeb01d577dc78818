import Chats
public import Primitives

/// Limits on the requests and responses that one client process handles at once.
extension Limits {
    /// The maximum number of requests that a client handles at once, apart from those of batches.
    /// Further clients are told to retry.
    public static let openRequestCount = 256
    /// The requests that a batch runs at once on each chain, by default.
    public static let batchRequestsPerChain = 16
    /// The most requests that a job of generation tasks runs on chains instead.
    static let chainedCount = backgroundRequestCount / 2
    /// The maximum number of queued completions across all open API requests. A client whose
    /// request would exceed this is told to retry.
    public static let waitingAnswerCount = 4 * answersPerRequest
    /// The maximum number of messages queued for the thread that generates responses. New
    /// requests may use only half, which reserves the rest for messages that end or pause a
    /// request.
    public static let answerMessageCount = 65_536
    /// The capacity of the queue of response events for the thread that delivers them to API
    /// clients. Each open request has at most one per token, so the queue cannot overflow.
    public static let answerEventCount = openRequestCount * longCachePositionCount
    /// The maximum number of large or background requests that wait to be tokenized, and their
    /// total size. Further clients are told to retry.
    static let longRequestCount = 3 * backgroundRequestCount
    static let longRequestsByteCount = 128 * 1_024 * 1_024
    /// The memory for the image files and embeddings of a client's open requests. Beyond it, a
    /// request with images is told to retry, unless it is the only one.
    static let openImageByteCount = 1_024 * 1_024 * 1_024
    /// The maximum number of images that wait for the vision encoder. Further clients are told to
    /// retry.
    static let waitingImageCount = 4_096
    /// The memory for decoded images that wait for the vision encoder. Beyond it, decoding pauses.
    static let decodedImageByteCount = 128 * 1_024 * 1_024
    /// The memory in which a client caches the embeddings of recent images.
    public static let imageCacheByteCount = 512 * 1_024 * 1_024
    /// The maximum number of images whose embeddings a client caches.
    static let cachedImageCount = 4_096
    /// The number of concurrent responses at which a batch may be split into two halves, so that
    /// the entry computes the logits of one half while the chain's stages run the other.
    public static let halvedAnswerCount = 4
    /// How long a client waits for the other results of a batch from a stage on its own computer.
    static let batchResultTime = Interval.milliseconds(20)
    /// With more responses queued or running, new ones draft tokens by prompt lookup only.
    public static let draftModelAnswerCount = 4
}
