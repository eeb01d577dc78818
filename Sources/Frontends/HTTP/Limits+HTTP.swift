public import Primitives

/// Limits and timeouts of the HTTP server.
extension Limits {
    /// The maximum number of bytes read from an HTTP response when only probing whether a server is
    /// there.
    public static let httpProbeByteCount = 64 * 1_024
    /// The maximum size of an HTTP request line and its headers. Larger ones are rejected.
    public static let httpHeaderByteCount = 64 * 1_024
    /// The maximum size of an HTTP request body. It leaves room for a photo of 48 MiB in base64.
    /// Larger ones are rejected.
    public static let httpBodyByteCount = 64 * 1_024 * 1_024
    /// The maximum total size of all partly received HTTP request bodies, and separately of all
    /// bodies waiting to be parsed. Beyond it, the largest body is rejected.
    public static let httpBodiesByteCount = 128 * 1_024 * 1_024
    /// The same two limits for uploads of files. OpenAI's Batch API takes 200 MB, and the form
    /// needs a little more.
    public static let httpUploadByteCount = 201 * 1_024 * 1_024
    public static let httpUploadsByteCount = 2 * httpUploadByteCount
    /// The maximum number of concurrent HTTP connections. At the limit, the longest-idle one is
    /// closed. If none is idle, new clients wait in the listen backlog.
    public static let httpConnectionCount = 512
    /// The HTTP server's listen backlog. The kernel refuses connections beyond it.
    public static let httpBacklogCount = 1_024
    /// How long an HTTP connection may be idle, between requests or within one.
    public static let httpIdleTime = Interval.seconds(75)
    /// The timeout for receiving an HTTP request line and its headers.
    public static let httpHeadTime = Interval.seconds(10)
    /// The timeout for receiving an HTTP request body. The largest, 64 MiB, needs two megabits
    /// per second to arrive in time.
    public static let httpRequestTime = Interval.minutes(5)
    /// The same for an upload.
    static let httpUploadTime = Interval.minutes(20)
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
}
