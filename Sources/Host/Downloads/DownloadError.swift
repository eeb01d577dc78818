/// Why a model could not be fetched and what to do, in one sentence.
public struct DownloadError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    /// Whether the hub could not be asked at all, so that a copy on this machine may do.
    public let isOutOfReach: Bool

    init(_ sentence: String, isOutOfReach: Bool = false) {
        description = sentence
        self.isOutOfReach = isOutOfReach
    }
}
