/// What a session has measured about the path to a peer.
public struct PathStatus: Hashable, Sendable {
    /// When the last packet from the peer arrived, including bare acknowledgments.
    public var heardAt: Instant
    /// When the last fragment of a model download arrived from this peer.
    public var bulkReceivedAt = Instant.origin
    /// How long a session waits for an acknowledgment before it sends a probe to detect packet
    /// loss.
    public var probeTimeout: Interval
    public var roundTrip: Interval
    /// The send rate to the peer, or nil until there was enough traffic to measure it.
    public var bytesPerSecond: Int?
    public var lossPerMillion = 0

    public init(heardAt: Instant, probeTimeout: Interval, roundTrip: Interval) {
        self.heardAt = heardAt
        self.probeTimeout = probeTimeout
        self.roundTrip = roundTrip
    }
}

/// A function with which a protocol core looks up the measurements of the network path to a peer,
/// such as its round-trip time. Returns nil if there is no established session.
public typealias PathLookup = (NodeID) -> PathStatus?

/// Saturating conversions between durations, byte counts and rates in bytes per second.
extension Interval {
    /// The round-trip time below which a peer is assumed to be on the local network.
    public static let wideAreaRoundTrip = Interval.milliseconds(4)

    public static func sending(_ byteCount: Int, at bytesPerSecond: Int) -> Interval {
        .nanoseconds(byteCount.scaled(by: 1_000_000_000, over: max(1, bytesPerSecond)))
    }

    public func byteCount(at bytesPerSecond: Int) -> Int {
        Int(clamping: nanoseconds).scaled(by: bytesPerSecond, over: 1_000_000_000)
    }

    public func rate(of byteCount: Int) -> Int {
        byteCount.scaled(by: 1_000_000_000, over: max(1_000, Int(clamping: nanoseconds)))
    }
}
