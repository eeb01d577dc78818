public import Primitives

/// Limits and timeouts for downloading models from Hugging Face.
extension Limits {
    /// The maximum number of parallel HTTP connections for downloading one model file. Fewer are
    /// used if the server asks for that.
    public static let downloadConnectionCount = 6
    /// The queuing delay that a download may cause if someone waits for it, and if not.
    static let downloadDelay = Interval.milliseconds(60)
    static let backgroundDownloadDelay = Interval.milliseconds(20)
    /// The number of repositories that a search of the hub returns.
    static let searchResultCount = 8
    /// The maximum number of byte ranges into which a file's download is split, and the minimum
    /// size of each. Larger files get larger ranges.
    public static let downloadPartCount = 64
    public static let downloadPartByteCount = 16 * 1_024 * 1_024
    /// The size of a streaming download's range requests, within these bounds: a third of the
    /// model's median piece, or a sixteenth of its largest if that is more.
    public static let streamRequestByteCounts = (256 * 1_024)...(64 * 1_024 * 1_024)
    /// The most requests that a streamed model's size is divided into, which limits the length of
    /// its schedule.
    public static let streamRequestCount = 65_536
    /// How many range requests a streaming download may be ahead of its first unfinished one.
    public static let streamWindowCount = 9
    /// How often a streaming download saves its progress while it waits for a piece's tensors.
    public static let streamSaveTime = Interval.seconds(2)
    /// The maximum size of a download's saved progress, and of the small files of other tools that
    /// a download reads. Larger ones are ignored.
    static let downloadStateByteCount = 1 << 20
    /// The number of consecutive HTTP requests without progress before a model download gives up,
    /// which takes about two minutes.
    public static let downloadFailureCount = 9
    /// The number of attempts to fetch a repository's listing or a file's header.
    static let metadataAttemptCount = 3
    /// The longest delay that an HTTP server can impose before a model download is retried.
    public static let downloadPauseTime = Interval.minutes(5)
    /// The metadata of every known GGUF file ends before this offset, as the largest vocabularies
    /// take 20 MB. A model's compatibility is checked once this much has been downloaded.
    public static let modelHeaderByteCount = 64 * 1_024 * 1_024
    /// The size of the first range request for a remote weight file's header, whose length is not
    /// known in advance.
    public static let headerRequestByteCount = 256 * 1_024
    /// The maximum total size of the headers, configuration and tokenizer files that are read to
    /// inspect one remote model.
    public static let remoteHeaderByteCount = 256 * 1_024 * 1_024
    /// The maximum number of a repository's quantizations that are inspected and compared.
    public static let comparedQuantizationCount = 48
    /// How many small GGUF files of a repository may turn out to be no models.
    static let doubtedFileCount = 16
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
}
