/// Limits that users and their programs can hit: downloads, schemas, requests and chats. The limits
/// of the mesh and of models are in `Limits.swift`.
extension Limits {
    // MARK: downloads

    /// Parallel connections per file. Fewer are used if the server asks for that.
    public static let downloadConnectionCount = 6
    /// The maximum number of parts per file, and the minimum part size. Larger files get larger
    /// parts.
    public static let downloadPartCount = 64
    public static let downloadPartByteCount = 16 * 1_024 * 1_024
    /// Consecutive requests without progress before a download gives up, which takes about two
    /// minutes.
    public static let downloadFailureCount = 9
    /// The longest retry delay that a server can impose.
    public static let downloadPauseTime = Interval.minutes(5)
    /// The metadata of every known GGUF file ends before this offset, as the largest vocabularies
    /// take 20 MB. A model's compatibility is checked once this much has been downloaded.
    public static let modelHeaderByteCount = 64 * 1_024 * 1_024
    /// The size of a repository's file listing. Larger responses are rejected.
    public static let listingByteCount = 64 * 1_024 * 1_024
    /// The length of an owner, repository name or revision. Longer ones are rejected.
    public static let repositoryNameByteCount = 128
    /// Parts of a split GGUF file. A name that claims more is treated as a single file.
    public static let splitCount = 999
    /// The size of a model file. Anything larger would not fit on any disk.
    public static let modelFileByteCount = 1 << 46
    /// Files per repository. More are rejected. The largest models have a few hundred.
    public static let repositoryFileCount = 50_000
    /// The length of a file's path in a repository. Files with longer paths are skipped.
    public static let repositoryPathByteCount = 1_024
    /// The timeout for metadata requests. It does not apply to file transfers.
    public static let listingTime = Interval.seconds(60)

    // MARK: grammars

    /// The value of `multipleOf`, ignoring its decimal point. Larger ones are rejected.
    public static let numberStepCount = 1_000
    /// The size of a matcher's cache of allowed tokens per state. Beyond it they are recomputed.
    public static let allowedTokensByteCount = 2_000_000
    /// Nodes in a schema's automaton. Larger schemas are rejected.
    public static let grammarNodeCount = 100_000
    /// Transitions and frames that a matcher caches. Beyond these they are rebuilt.
    public static let grammarTransitionCount = 1_000_000
    public static let grammarFrameCount = 100_000
    /// Simultaneous parses of one text. More are dropped.
    public static let grammarPlaceCount = 4_096
    /// Plain tokens of up to this many characters are accepted inside strings without matching.
    /// Longer ones are matched byte by byte.
    public static let plainTokenLength = 32
    /// Spaces of indentation allowed at the start of a line of JSON.
    public static let indentationByteCount = 40
    /// The nesting depth allowed where a schema accepts any JSON value.
    public static let anyValueDepth = 16
    /// Digits allowed before the decimal point, in any number and in one with `multipleOf`.
    public static let wholeDigitCount = 18
    public static let multipleDigitCount = 12
    /// Digits allowed in a number with a fraction. Float64 can distinguish this many.
    public static let exactDigitCount = 15
    /// The length of a schema's `pattern`. Longer ones are rejected.
    public static let patternByteCount = 8_192
    /// Nodes in a pattern's NFA. Larger patterns are rejected.
    public static let patternNodeCount = 10_000
    /// Subschemas visited while compiling a schema. A schema that needs more is rejected.
    public static let schemaWorkCount = 100_000
    /// Possible values in an array with `uniqueItems`. More are rejected.
    public static let uniqueValueCount = 8
    /// Subschemas that apply to one value at once. More are rejected.
    public static let schemaPartCount = 256
    /// Pairs compared when two lists of allowed values are intersected. More are rejected.
    public static let comparedValueCount = 1_000_000
    /// Alternatives in a `oneOf`, which are compared pairwise. More are rejected.
    public static let exclusiveWayCount = 100
    /// The depth and total number of steps, into values and through references, during validation.
    /// A schema that needs more is rejected.
    public static let validationDepth = 200
    public static let validationStepCount = 100_000
    /// States in the DFA for a string's patterns, and steps spent building it. More are rejected.
    public static let patternStateCount = 4_000
    public static let patternWorkCount = 300_000

    // MARK: gateway

    /// Models listed in the error for an unknown model. The error mentions that there are more.
    public static let namedModelCount = 20
    /// Messages or input items in one chat. More are rejected.
    public static let messageCount = 10_000
    /// A chat is not tokenized if it could fit the context only at more than this many bytes per
    /// token. Typical text has four, and runs of spaces somewhat more.
    public static let meanTokenByteCount = 32
    /// Request bodies up to this size are parsed on the receiving thread, which takes under a
    /// millisecond. Larger ones wait for a worker thread that serves clients in turn.
    public static let briefBodyByteCount = 32 * 1_024
    /// Completions per request, across all its prompts. More are rejected.
    public static let answersPerRequest = 1_024
    /// Inputs per embeddings request. More are rejected.
    public static let textsPerEmbeddingRequest = 2_048
    /// Tool calls allowed in a response that consists only of tool calls.
    public static let callsPerAnswer = 32
    /// Compiled grammars in the cache. The least recently used is evicted.
    public static let cachedGrammarCount = 16
    /// Tools per request. More are rejected.
    public static let toolCount = 512
    /// The length of a tool's name. Longer ones are rejected.
    public static let toolNameByteCount = 256

    // MARK: gateway responses

    /// Concurrent requests in a service. Further clients are told to retry.
    public static let openRequestCount = 256
    /// Queued completions across all open requests. A client whose request would exceed this is
    /// told to retry.
    public static let waitingAnswerCount = 4 * answersPerRequest
    /// Messages queued for the generation thread. New requests may use only half, which reserves
    /// the rest for messages that end or pause a request.
    public static let answerMessageCount = 65_536
    /// Response events queued for the thread that delivers them to clients. Each open request has
    /// at most one per token, so the queue cannot overflow.
    public static let answerEventCount = openRequestCount * longCachePositionCount
    /// From this many responses on, they are computed in two halves, so that one half is here while
    /// the other is at the stages.
    public static let halvedAnswerCount = 4
    /// Grammars per model whose matcher states are cached. The least recently used is evicted.
    public static let keptGrammarCount = 16
    /// Requests that are timed at once. Further ones are served but not measured.
    public static let metricsRequestCount = 4_096
    /// Models with their own metrics. The rest are aggregated as `other`.
    public static let metricsModelCount = 64
    /// Connections to the metrics server. Further clients wait.
    public static let metricsConnectionCount = 16
    /// Tokens per batch in the output head. With a vocabulary of 150,000, their logits take 19 MB.
    public static let endsBatchRowCount = 32
    /// Once this many responses are queued or running, new ones draft without the MTP layer.
    public static let mtpAnswerCount = 4

    // MARK: HTTP

    /// Bytes read from a response when only probing whether a server is there.
    public static let httpProbeByteCount = 64 * 1_024
    /// The size of a request line and its headers. Larger ones are rejected.
    public static let httpHeaderByteCount = 64 * 1_024
    /// The size of a request body. Larger ones are rejected, as no model's context is that long.
    public static let httpBodyByteCount = 16 * 1_024 * 1_024
    /// The total size of all incomplete request bodies, and separately of all bodies waiting to be
    /// parsed. Beyond it, the largest body is rejected.
    public static let httpBodiesByteCount = 128 * 1_024 * 1_024
    /// Concurrent client connections. At the limit, the longest-idle one is closed. If none is
    /// idle, new clients wait in the listen backlog.
    public static let httpConnectionCount = 512
    /// The listen backlog. The kernel refuses connections beyond it.
    public static let httpBacklogCount = 1_024
    /// How long a connection may be idle, between requests or within one.
    public static let httpIdleTime = Interval.seconds(75)
    /// The timeout for receiving a request line and its headers.
    public static let httpHeadTime = Interval.seconds(10)
    /// The timeout for receiving a request body. 16 MiB needs half a megabit per second.
    public static let httpRequestTime = Interval.minutes(5)
    /// How long a client may go without reading any of its response.
    public static let httpStallTime = Interval.minutes(5)
    /// Unsent bytes of a streamed response before backpressure applies to its producer.
    public static let httpUnsentByteCount = 256 * 1_024
    /// Bytes of pipelined requests that are read while a response is in progress. The rest stay in
    /// the network.
    public static let httpAheadByteCount = 64 * 1_024
    /// How often the server checks whether a client that has stopped sending has disconnected.
    public static let httpPresenceTime = Interval.milliseconds(50)
    /// How long a closing connection keeps discarding what its client sends (lingering close).
    public static let httpFarewellTime = Interval.seconds(2)

    // MARK: chat and batch

    /// The length of a line in a batch file. Longer ones are rejected.
    public static let batchLineByteCount = 16 * 1_024 * 1_024
    /// Lines in a batch file. A longer file is rejected and can be split.
    public static let batchRequestCount = 1_000_000
    /// Invalid lines of a batch that are reported individually. The rest are only counted.
    public static let shownProblemCount = 10
    /// How long a batch waits for an unresponsive mesh before exiting. It can be resumed later.
    public static let batchPatience = Interval.minutes(24 * 60)
    /// The longest delay between retries.
    public static let batchRestSeconds = 60
    /// How often progress is written to a log.
    public static let batchNoteInterval = Interval.minutes(1)
    /// Concurrent requests in a batch.
    public static let batchAtOnceCount = 64
    /// Bytes read from the end of the chat history. A file twice this size is truncated to it.
    public static let historyByteCount = 1_024 * 1_024
    /// Longer messages are not saved in the history.
    public static let historyLineByteCount = 64 * 1_024
    /// Characters in a typed or pasted message. The rest are dropped.
    public static let typedCharacterCount = 1_000_000
    /// History lines that the arrow keys can recall. The oldest are dropped.
    public static let historyLineCount = 1_000
    /// The length of a line of piped input. Longer ones are rejected.
    public static let pipedLineByteCount = 16 * 1_024 * 1_024
}
