/// A failed download, with a message that says what went wrong and what to do.
public struct DownloadError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    /// Whether a download failed because the server was unreachable, in which case a local copy of
    /// the model may be used instead.
    public let isOutOfReach: Bool

    init(_ sentence: String, isOutOfReach: Bool = false) {
        description = sentence
        self.isOutOfReach = isOutOfReach
    }
}
