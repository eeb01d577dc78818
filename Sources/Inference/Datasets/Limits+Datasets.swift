public import Primitives

/// Limits on a file of training data.
extension Limits {
    /// The maximum size of a file of plain text to train on. A larger one is rejected.
    public static let datasetByteCount = 256 << 20
    /// The maximum number of tokens in all the examples of a file, which take 8 bytes each. A file
    /// with more is rejected.
    public static let datasetTokenCount = 100_000_000
    /// The maximum number of examples from one file. A file with more is rejected.
    public static let datasetExampleCount = 5_000_000
    /// The maximum number of messages in a chat to train on. A chat with more is a bad line.
    public static let datasetMessageCount = 10_000
    /// The maximum number of a chat's responses for which the chat is rendered again, as it is for
    /// each response if the template rewrites earlier turns. A chat that needs more is a bad line.
    public static let datasetRenderingCount = 256
    /// The number of bad lines that are described. Further ones are only counted.
    public static let describedBadLineCount = 40
    /// The number of a record's unused fields whose values are examined.
    static let watchedFieldCount = 256
    /// The number of different prompts whose responses are compared. After that many, the
    /// comparison starts again with the next.
    static let watchedPromptCount = 65_536
}
