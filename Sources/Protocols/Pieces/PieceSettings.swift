internal import Primitives

/// The timeouts, backoff intervals and retry limits of piece downloads.
enum PieceSettings {
    /// The limit on outstanding model chunk downloads, and on disk reads of chunks for peers, while
    /// this node runs inference.
    static let yieldingRequestCount = 2
    /// How long a piece download avoids a peer that has reached its daily data limit.
    static let budgetRest = Interval.minutes(1)
    /// The timeout of a request to a peer for a chunk of a model piece, or for the list of its
    /// chunk digests.
    static let chunkTimeout = Interval.seconds(20)
    /// A request for a model chunk outlives its timeout while data from the peer keeps arriving at
    /// least every `trickleTimeout`, up to `slowChunkTimeout` in total. A peer that yields to its
    /// owner's traffic sends only a few kB a second.
    static let trickleTimeout = Interval.seconds(3)
    static let slowChunkTimeout = Interval.minutes(3)
    /// The timeout of a request to a peer for a model's manifest.
    static let manifestTimeout = Interval.seconds(3)
    /// How long a piece download avoids a peer that said it was busy, and one that timed out.
    static let busyRest = Interval.seconds(1)
    static let silenceRest = Interval.seconds(5)
    /// The number of consecutive timeouts, or of busy refusals, after which a piece download stops
    /// using a peer.
    static let silencesPerSource = 3
    static let refusalsPerSource = 60
    /// How long a piece download with no peer left to fetch from waits for new ones before it
    /// fails.
    static let fetchPatience = Interval.seconds(30)
    /// How long a peer that sent invalid model data is banned as a download source.
    static let sourceBan = Interval.minutes(10)
}
