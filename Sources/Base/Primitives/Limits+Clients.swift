/// Limits that users and their programs can hit: downloads, schemas, requests and chats. The limits
/// of the mesh and of models are in `Limits.swift`.
extension Limits {
    // MARK: downloads

    /// The maximum number of parallel HTTP connections for downloading one model file. Fewer are
    /// used if the server asks for that.
    public static let downloadConnectionCount = 6
    /// The maximum number of byte ranges into which a file's download is split, and the minimum
    /// size of each. Larger files get larger ranges.
    public static let downloadPartCount = 64
    public static let downloadPartByteCount = 16 * 1_024 * 1_024
    /// The number of consecutive HTTP requests without progress before a model download gives up,
    /// which takes about two minutes.
    public static let downloadFailureCount = 9
    /// The longest delay that an HTTP server can impose before a model download is retried.
    public static let downloadPauseTime = Interval.minutes(5)
    /// The metadata of every known GGUF file ends before this offset, as the largest vocabularies
    /// take 20 MB. A model's compatibility is checked once this much has been downloaded.
    public static let modelHeaderByteCount = 64 * 1_024 * 1_024
    /// The maximum size of a Hugging Face repository's file listing. Larger responses are rejected.
    public static let listingByteCount = 64 * 1_024 * 1_024
    /// The maximum length of a Hugging Face owner, repository name or revision. Longer ones are
    /// rejected.
    public static let repositoryNameByteCount = 128
    /// The maximum number of parts of a split GGUF file. A file whose name claims more is treated
    /// as a single file.
    public static let splitCount = 999
    /// The maximum size of a model file to download. Anything larger would not fit on any disk.
    public static let modelFileByteCount = 1 << 46
    /// The maximum number of files in a Hugging Face repository. More are rejected. The largest
    /// models have a few hundred.
    public static let repositoryFileCount = 50_000
    /// The maximum length of a file's path in a Hugging Face repository. Files with longer paths
    /// are skipped.
    public static let repositoryPathByteCount = 1_024
    /// The timeout for metadata requests to Hugging Face, such as file listings. It does not apply
    /// to file transfers.
    public static let listingTime = Interval.seconds(60)

    // MARK: grammars

    /// The maximum value of a JSON Schema's `multipleOf`, ignoring its decimal point. Larger ones
    /// are rejected.
    public static let numberStepCount = 1_000
    /// The maximum size of a grammar matcher's cache of the tokens allowed in each state. Beyond it
    /// they are recomputed.
    public static let allowedTokensByteCount = 2_000_000
    /// The maximum number of nodes in the automaton compiled from a JSON Schema. Larger schemas are
    /// rejected.
    public static let grammarNodeCount = 100_000
    /// The maximum number of state transitions and stack frames that a grammar matcher caches for
    /// constrained decoding. Beyond these they are rebuilt.
    public static let grammarTransitionCount = 1_000_000
    public static let grammarFrameCount = 100_000
    /// The maximum number of alternative parses of one output that a grammar matcher tracks at
    /// once. More are dropped.
    public static let grammarPlaceCount = 4_096
    /// In constrained decoding, tokens of up to this many characters that need no JSON escapes are
    /// accepted inside strings without running the grammar matcher. Longer ones are matched byte by
    /// byte.
    public static let plainTokenLength = 32
    /// The maximum number of spaces that constrained decoding allows as indentation at the start of
    /// a line of JSON.
    public static let indentationByteCount = 40
    /// The nesting depth that constrained decoding allows where a schema accepts any JSON value.
    public static let anyValueDepth = 16
    /// The number of digits that constrained decoding allows before the decimal point, in any JSON
    /// number and in one with `multipleOf`.
    public static let wholeDigitCount = 18
    public static let multipleDigitCount = 12
    /// The number of digits that constrained decoding allows in a JSON number with a fraction.
    /// Float64 can distinguish this many.
    public static let exactDigitCount = 15
    /// The maximum length of the regular expression in a JSON Schema's `pattern`. Longer ones are
    /// rejected.
    public static let patternByteCount = 8_192
    /// The maximum number of nodes in the NFA of a JSON Schema's regular expression. Larger
    /// patterns are rejected.
    public static let patternNodeCount = 10_000
    /// The maximum number of subschemas visited while compiling a JSON Schema to a grammar. A
    /// schema that needs more is rejected.
    public static let schemaWorkCount = 100_000
    /// The maximum number of possible element values in a JSON Schema array with `uniqueItems`.
    /// More are rejected.
    public static let uniqueValueCount = 8
    /// The maximum number of a JSON Schema's subschemas that apply to one value at once. More are
    /// rejected.
    public static let schemaPartCount = 256
    /// The maximum number of pairs compared when two lists of allowed values in a JSON Schema are
    /// intersected. More are rejected.
    public static let comparedValueCount = 1_000_000
    /// The maximum number of alternatives in a JSON Schema's `oneOf`, which are compared pairwise.
    /// More are rejected.
    public static let exclusiveWayCount = 100
    /// The maximum depth and total number of steps, into nested values and through references, in
    /// validating a value against a JSON Schema. A schema that needs more is rejected.
    public static let validationDepth = 200
    public static let validationStepCount = 100_000
    /// The maximum number of states in the DFA for the regular expressions that a JSON Schema puts
    /// on a string, and of steps spent building it. More are rejected.
    public static let patternStateCount = 4_000
    public static let patternWorkCount = 300_000

    // MARK: gateway

    /// The maximum number of available models that the API's error for an unknown model lists. The
    /// error mentions that there are more.
    public static let namedModelCount = 20
    /// The maximum number of messages or input items in one chat request. More are rejected.
    public static let messageCount = 10_000
    /// A chat request that could fit the model's context only at more than this many bytes per
    /// token is too long, and is not tokenized. Typical text has four, and runs of spaces somewhat
    /// more.
    public static let meanTokenByteCount = 32
    /// HTTP request bodies up to this size are parsed on the receiving thread, which takes under a
    /// millisecond. Larger ones wait for a worker thread that serves clients in turn.
    public static let briefBodyByteCount = 32 * 1_024
    /// The maximum number of completions in one API request, across all its prompts. More are
    /// rejected.
    public static let answersPerRequest = 1_024
    /// The maximum number of input texts in one embeddings request. More are rejected.
    public static let textsPerEmbeddingRequest = 2_048
    /// The maximum number of tool calls in a response that consists only of tool calls.
    public static let callsPerAnswer = 32
    /// The maximum number of compiled grammars that the API server caches for structured outputs.
    /// The least recently used is evicted.
    public static let cachedGrammarCount = 16
    /// The maximum number of tool definitions in one API request. More are rejected.
    public static let toolCount = 512
    /// The maximum length of a tool's name in an API request. Longer ones are rejected.
    public static let toolNameByteCount = 256

    // MARK: gateway responses

    /// The maximum number of requests that the API server handles at once. Further clients are told
    /// to retry.
    public static let openRequestCount = 256
    /// The maximum number of queued completions across all open API requests. A client whose
    /// request would exceed this is told to retry.
    public static let waitingAnswerCount = 4 * answersPerRequest
    /// The maximum number of messages queued for the API server's text generation thread. New
    /// requests may use only half, which reserves the rest for messages that end or pause a
    /// request.
    public static let answerMessageCount = 65_536
    /// The capacity of the queue of response events for the thread that delivers them to API
    /// clients. Each open request has at most one per token, so the queue cannot overflow.
    public static let answerEventCount = openRequestCount * longCachePositionCount
    /// The number of concurrent responses at which a batch may be split into two halves, so that
    /// the entry computes the logits of one half while the chain's stages run the other.
    public static let halvedAnswerCount = 4
    /// The maximum number of grammars per model whose matcher states are cached for later
    /// constrained responses. The least recently used is evicted.
    public static let keptGrammarCount = 16
    /// The maximum number of concurrent API requests that are timed for Prometheus metrics. Further
    /// ones are served but not measured.
    public static let metricsRequestCount = 4_096
    /// The maximum number of models with their own Prometheus metrics. The rest are aggregated as
    /// `other`.
    public static let metricsModelCount = 64
    /// The maximum number of connections to the Prometheus metrics server. Further clients wait.
    public static let metricsConnectionCount = 16
    /// The maximum number of tokens per batch in a model's output head. With a vocabulary of
    /// 150,000, their logits take 19 MB.
    public static let endsBatchRowCount = 32
    /// Once this many responses are queued or running, new ones draft speculative tokens without
    /// the model's multi-token prediction (MTP) layer.
    public static let mtpAnswerCount = 4

    // MARK: HTTP

    /// The maximum number of bytes read from an HTTP response when only probing whether a server is
    /// there.
    public static let httpProbeByteCount = 64 * 1_024
    /// The maximum size of an HTTP request line and its headers. Larger ones are rejected.
    public static let httpHeaderByteCount = 64 * 1_024
    /// The maximum size of an HTTP request body. Larger ones are rejected, as no model's context is
    /// that long.
    public static let httpBodyByteCount = 16 * 1_024 * 1_024
    /// The maximum total size of all partly received HTTP request bodies, and separately of all
    /// bodies waiting to be parsed. Beyond it, the largest body is rejected.
    public static let httpBodiesByteCount = 128 * 1_024 * 1_024
    /// The maximum number of concurrent HTTP connections. At the limit, the longest-idle one is
    /// closed. If none is idle, new clients wait in the listen backlog.
    public static let httpConnectionCount = 512
    /// The HTTP server's listen backlog. The kernel refuses connections beyond it.
    public static let httpBacklogCount = 1_024
    /// How long an HTTP connection may be idle, between requests or within one.
    public static let httpIdleTime = Interval.seconds(75)
    /// The timeout for receiving an HTTP request line and its headers.
    public static let httpHeadTime = Interval.seconds(10)
    /// The timeout for receiving an HTTP request body. The largest, 16 MiB, needs half a megabit
    /// per second to arrive in time.
    public static let httpRequestTime = Interval.minutes(5)
    /// How long an HTTP client may go without reading any of its response.
    public static let httpStallTime = Interval.minutes(5)
    /// The maximum number of unsent bytes of a streamed HTTP response before backpressure applies
    /// to its producer.
    public static let httpUnsentByteCount = 256 * 1_024
    /// The maximum number of bytes of pipelined HTTP requests that are read while a response is in
    /// progress. The rest stay in the network.
    public static let httpAheadByteCount = 64 * 1_024
    /// How often the HTTP server checks whether a client that has stopped sending has disconnected.
    public static let httpPresenceTime = Interval.milliseconds(50)
    /// How long a closing connection keeps discarding what its client sends (lingering close).
    public static let httpFarewellTime = Interval.seconds(2)

    // MARK: chat and batch

    /// The maximum length of a line in the request file of `bored batch`. Longer ones are rejected.
    public static let batchLineByteCount = 16 * 1_024 * 1_024
    /// The maximum number of lines in the request file of `bored batch`. A longer file is rejected
    /// and can be split.
    public static let batchRequestCount = 1_000_000
    /// The maximum number of invalid lines in the request file of `bored batch` that are reported
    /// individually. The rest are only counted.
    public static let shownProblemCount = 10
    /// How long `bored batch` waits for an unresponsive mesh before exiting. The job can be resumed
    /// later.
    public static let batchPatience = Interval.minutes(24 * 60)
    /// The longest backoff, in seconds, before `bored batch` retries its requests.
    public static let batchRestSeconds = 60
    /// How often `bored batch` writes its progress to a log.
    public static let batchNoteInterval = Interval.minutes(1)
    /// The maximum number of requests that `bored batch` runs at once.
    public static let batchAtOnceCount = 64
    /// The number of bytes that `bored chat` reads from the end of its input history file. A file
    /// twice this size is truncated to it.
    public static let historyByteCount = 1_024 * 1_024
    /// The maximum length of a message that `bored chat` saves in its input history. Longer ones
    /// are not saved.
    public static let historyLineByteCount = 64 * 1_024
    /// The maximum number of characters in a message typed or pasted into `bored chat`. The rest
    /// are dropped.
    public static let typedCharacterCount = 1_000_000
    /// The maximum number of earlier input lines that the arrow keys can recall in `bored chat`.
    /// The oldest are dropped.
    public static let historyLineCount = 1_000
    /// The maximum length of a line of input piped to `bored chat`. Longer ones are rejected.
    public static let pipedLineByteCount = 16 * 1_024 * 1_024
}
