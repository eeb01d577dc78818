/// A failed download, with a message that says what went wrong and what to do.
public struct DownloadError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What the caller of a failed streaming download should do with its saved progress.
    public enum Recovery: Hashable, Sendable {
        case resume
        /// A download was refused for lack of disk space. Its saved progress is still valid.
        case needsRoom
        /// The downloaded data is corrupt or outdated, and so are the pieces converted from it.
        case discard
        /// A model's headers or tensors can't be fetched alone, so it needs whole files.
        case downloadWholeFiles
    }

    public let description: String
    public private(set) var recovery = Recovery.resume
    /// Whether a download failed because the server was unreachable, in which case a local copy of
    /// the model may be used instead.
    public let isOutOfReach: Bool
    /// Whether the download failed before it had the repository's list of files.
    public internal(set) var isOfListing = false

    init(_ sentence: String, isOutOfReach: Bool = false) {
        description = sentence
        self.isOutOfReach = isOutOfReach
    }

    func with(_ recovery: Recovery) -> DownloadError {
        var error = self
        error.recovery = recovery
        return error
    }
}
