/// What people and their programs meet: files that they fetch, schemas, requests, chats. The limits
/// of the mesh and of models stand in `Limits.swift`.
extension Limits {
    // MARK: downloads

    /// Connections over which one file comes; servers that want fewer get fewer.
    public static let downloadConnectionCount = 6
    /// Parts of a file, and the smallest size of one: larger files have larger parts.
    public static let downloadPartCount = 64
    public static let downloadPartByteCount = 16 * 1_024 * 1_024
    /// Requests in a row that bring nothing, after which a download gives up: about two minutes.
    public static let downloadFailureCount = 9
    /// A longer pause that a server asks for is cut to this.
    public static let downloadPauseTime = Interval.minutes(5)
    /// Metadata of a GGUF file end before this byte, in all known ones: the largest vocabularies
    /// take 20 MB. Until so much is there, nobody can tell whether the model can be used.
    public static let modelHeaderByteCount = 64 * 1_024 * 1_024
    /// What a hub says about one repository, in bytes. A longer answer is refused.
    public static let listingByteCount = 64 * 1_024 * 1_024
    /// An owner, a repository's name or a revision, in bytes. Longer ones are refused.
    public static let repositoryNameByteCount = 128
    /// Parts of one GGUF file. A name with more is taken for a file of its own.
    public static let splitCount = 999
    /// A file's size, in bytes. No disk has room for one that claims more.
    public static let modelFileByteCount = 1 << 46
    /// Files of one repository. One with more is refused; the largest models have some hundreds.
    public static let repositoryFileCount = 50_000
    /// The path of a file in a repository, in bytes. Files with longer ones are left out.
    public static let repositoryPathByteCount = 1_024
    /// A request about a model ends after this time; parts of files have no such end.
    public static let listingTime = Interval.seconds(60)

    // MARK: grammars: larger ones are refused

    /// What numbers are multiples of, without its point; a larger one is refused.
    public static let numberStepCount = 1_000
    /// Allowed tokens that an answer remembers by state; beyond, they are found anew.
    public static let allowedTokensByteCount = 2_000_000
    /// Nodes of one schema's automaton; a larger schema is refused.
    public static let grammarNodeCount = 100_000
    /// Transitions and frames that an answer remembers of its grammar; beyond, it learns anew.
    public static let grammarTransitionCount = 1_000_000
    public static let grammarFrameCount = 100_000
    /// Ways in which one text may be read at the same time; more are left out.
    public static let grammarPlaceCount = 4_096
    /// Characters of a token that strings take without a look; longer ones are looked at.
    public static let plainTokenLength = 32
    /// Spaces that a new line of JSON begins with; no more are allowed.
    public static let indentationByteCount = 40
    /// Arrays and objects inside of each other where a schema allows any JSON; no more are allowed.
    public static let anyValueDepth = 16
    /// Digits before a number's point, and before that of a multiple; no more are allowed.
    public static let wholeDigitCount = 18
    public static let multipleDigitCount = 12
    /// Digits of a number with a fraction; no more are allowed. Float64 keeps so many apart.
    public static let exactDigitCount = 15
    /// A pattern of a schema, in bytes; a longer one is refused.
    public static let patternByteCount = 8_192
    /// Nodes of one pattern's network; a larger one is refused.
    public static let patternNodeCount = 10_000
    /// Parts that are looked at while a schema becomes an automaton; one that needs more is
    /// refused.
    public static let schemaWorkCount = 100_000
    /// Values of a list without repetitions; more are refused.
    public static let uniqueValueCount = 8
    /// Parts of a schema that hold for one value at the same time; more are refused.
    public static let schemaPartCount = 256
    /// Pairs of values that are compared where two lists of them hold together; more are refused.
    public static let comparedValueCount = 1_000_000
    /// Schemas of a `oneOf`, which are all compared with each other; more are refused.
    public static let exclusiveWayCount = 100
    /// Steps into a value and through references, inside of each other and in all, while values are
    /// checked; a schema that needs more is refused.
    public static let validationDepth = 200
    public static let validationStepCount = 100_000
    /// States of the automaton of a text's patterns, and steps on the way to it; more are refused.
    public static let patternStateCount = 4_000
    public static let patternWorkCount = 300_000

    // MARK: gateway

    /// Models that the error for an unknown one names. Of more it says that there are more.
    public static let namedModelCount = 20
    /// Messages of one chat, or items. More are refused.
    public static let messageCount = 10_000
    /// A chat whose tokens would need more bytes than this on average is not read. Usual texts have
    /// four, and many blanks in a row some more.
    public static let meanTokenByteCount = 32
    /// Bodies of requests up to this size are read where they come in, which takes less than a
    /// millisecond; longer ones wait for a thread that takes one client after the other.
    public static let briefBodyByteCount = 32 * 1_024
    /// Answers that one request may ask for, over all its prompts. More are refused.
    public static let answersPerRequest = 1_024
    /// Texts of one request for embeddings. More are refused.
    public static let textsPerEmbeddingRequest = 2_048
    /// Calls that one answer may have where it has nothing but calls.
    public static let callsPerAnswer = 32
    /// Grammars that are kept; the one that was used longest ago goes first.
    public static let cachedGrammarCount = 16
    /// Tools of one request. More are refused.
    public static let toolCount = 512
    /// A tool's name. Longer ones are refused.
    public static let toolNameByteCount = 256

    // MARK: answers of the gateway

    /// Requests that a service has at once; more are told to come back.
    public static let openRequestCount = 256
    /// Answers of these requests that wait until fewer are computed. A request that would add more
    /// is told to come back.
    public static let waitingAnswerCount = 4 * answersPerRequest
    /// Messages that wait for the thread of the answers. Requests are refused where they would take
    /// the last half, which is for those that end or hold one.
    public static let answerMessageCount = 65_536
    /// Events of answers that wait for the thread that tells them to a client or a person. Each
    /// open request has one for a token at most, and so there is room for all.
    public static let answerEventCount = openRequestCount * longCachePositionCount
    /// So many answers at least are computed in two halves, one here while the other is at the
    /// stages.
    public static let halvedAnswerCount = 4
    /// Grammars of one model whose states are kept; the one that was used longest ago goes first.
    public static let keptGrammarCount = 16
    /// Requests whose times are measured at once; those beyond are answered and not counted.
    public static let metricsRequestCount = 4_096
    /// Models with metrics of their own; those beyond are counted together, as `other`.
    public static let metricsModelCount = 64
    /// Connections of those who watch a node; others wait.
    public static let metricsConnectionCount = 16
    /// Rows whose logits a service computes together: at a vocabulary of 150,000 their buffer has
    /// 19 MB.
    public static let endsBatchRowCount = 32
    /// While so many answers wait or are under way, a new one is drafted for without an MTP layer.
    public static let mtpAnswerCount = 4

    // MARK: HTTP

    /// What is read of an answer that only tells whether a server is there.
    public static let httpProbeByteCount = 64 * 1_024
    /// The first line and the headers of a request over HTTP; longer ones are refused.
    public static let httpHeaderByteCount = 64 * 1_024
    /// The body of a request over HTTP; longer ones are refused. No model's context is so long.
    public static let httpBodyByteCount = 16 * 1_024 * 1_024
    /// What has come of the bodies of all requests that aren't whole yet, and in the same measure
    /// what waits to be read. Beyond, the longest body is refused.
    public static let httpBodiesByteCount = 128 * 1_024 * 1_024
    /// Connections of clients at once. Beyond, the one that was silent for the longest time is
    /// closed; where none is silent, others wait in the system's queue.
    public static let httpConnectionCount = 512
    /// Connections that the system keeps for us until we take them; it refuses others.
    public static let httpBacklogCount = 1_024
    /// How long a connection may stay silent between requests, and within one.
    public static let httpIdleTime = Interval.seconds(75)
    /// How long a request's first line and its headers may take.
    public static let httpHeadTime = Interval.seconds(10)
    /// How long its body may take. 16 MiB need half a megabit a second.
    public static let httpRequestTime = Interval.minutes(5)
    /// How long a client may take nothing of its answer.
    public static let httpStallTime = Interval.minutes(5)
    /// Bytes of a streamed answer that wait for its client, before its author should wait, too.
    public static let httpUnsentByteCount = 256 * 1_024
    /// Requests that one client may send ahead while it gets an answer, in bytes. The rest stays
    /// in the network.
    public static let httpAheadByteCount = 64 * 1_024
    /// How often a client that sends nothing more is looked after: has it gone?
    public static let httpPresenceTime = Interval.milliseconds(50)
    /// How long a closed connection swallows what its client still sends.
    public static let httpFarewellTime = Interval.seconds(2)

    // MARK: chat and batch

    /// A line of a batch; a longer one is refused.
    public static let batchLineByteCount = 16 * 1_024 * 1_024
    /// Lines of a batch; a longer one is refused, and can be split.
    public static let batchRequestCount = 1_000_000
    /// Lines of a batch that are named when they can't be asked; the others are counted.
    public static let shownProblemCount = 10
    /// How long a batch waits for a mesh that answers nothing; then it ends, and can go on later.
    public static let batchPatience = Interval.minutes(24 * 60)
    /// The longest time between two tries.
    public static let batchRestSeconds = 60
    /// How often a log is told of the progress.
    public static let batchNoteInterval = Interval.minutes(1)
    /// Requests of a batch that are answered at once, at most.
    public static let batchAtOnceCount = 64
    /// What is read of the history, its newest part. A file of twice this size is cut to it.
    public static let historyByteCount = 1_024 * 1_024
    /// Longer messages are not kept in it.
    public static let historyLineByteCount = 64 * 1_024
    /// Characters of one typed or pasted message; the rest of a longer one is left out.
    public static let typedCharacterCount = 1_000_000
    /// Lines that the arrow keys bring back; the oldest are forgotten.
    public static let historyLineCount = 1_000
    /// A line of piped input; a longer one is refused.
    public static let pipedLineByteCount = 16 * 1_024 * 1_024
}
