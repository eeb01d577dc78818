public import Primitives

/// Limits on the contents of one request, whichever frontend it came through.
extension Limits {
    /// The maximum number of available models that the API's error for an unknown model lists. The
    /// error mentions that there are more.
    public static let namedModelCount = 20
    /// The maximum number of images in one prompt. Notes replace the oldest of a longer chat.
    public static let imageCount = 200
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
    /// The maximum size of a reranking request's query and instruction, which are tokenized once
    /// for each document.
    public static let rerankQueryByteCount = 32 * 1_024
    /// The maximum number of tool calls in a response that consists only of tool calls.
    public static let callsPerAnswer = 32
    /// The maximum number of compiled grammars that the API server caches for structured outputs.
    /// The least recently used is evicted.
    public static let cachedGrammarCount = 16
    /// The maximum length of a tool's name in an API request. Longer ones are rejected.
    public static let toolNameByteCount = 256
}
