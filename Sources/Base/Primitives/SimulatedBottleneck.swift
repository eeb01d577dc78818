/// One direction of a simulated access link: a rate, a drop-tail queue, jitter, bursty loss and
/// outages. Packets keep their order.
public struct SimulatedBottleneck: Sendable {
    public var bytesPerSecond: Int
    /// The simulated link's maximum queueing delay. A packet that would wait longer is dropped.
    public var queue: Interval
    /// The maximum extra delay of a packet on the simulated link, modeling a radio's retries and
    /// scheduling.
    public var jitter: Interval
    /// The long-run share of lost packets, and the mean length of a loss burst (Gilbert's model).
    public var lossPerMillion: Int
    public var lossBurstLength: Int
    /// The end of a simulated outage. The link drops every packet until this time.
    public var downUntil = Instant.origin

    private var freeAt = Instant.origin
    private var lastArrival = Instant.origin
    private var isLosing = false

    /// The size of the IPv4 and UDP headers.
    private static let headerByteCount = 28

    public init(
        kilobitsPerSecond: Int, queue: Interval = .milliseconds(250), jitter: Interval = .zero,
        lossPerMillion: Int = 0, lossBurstLength: Int = 1
    ) {
        precondition(kilobitsPerSecond > 0 && lossBurstLength > 0)
        bytesPerSecond = kilobitsPerSecond * 125
        self.queue = queue
        self.jitter = jitter
        self.lossPerMillion = lossPerMillion
        self.lossBurstLength = lossBurstLength
    }

    /// The queueing delay for a packet that arrives at the simulated link now.
    public func queueDelay(at now: Instant) -> Interval { freeAt.since(now) }

    /// Returns the time at which a datagram finishes crossing the link, or nil if it is dropped.
    public mutating func pass(_ byteCount: Int, at now: Instant, random: inout SeededRandom)
        -> Instant?
    {
        guard now >= downUntil, queueDelay(at: now) <= queue else { return nil }
        freeAt = max(freeAt, now) + .sending(byteCount + Self.headerByteCount, at: bytesPerSecond)
        let isRunContinued = isLosing && random.below(lossBurstLength) > 0
        isLosing = isRunContinued || random.chance(perMillion: lossPerMillion / lossBurstLength)
        guard !isLosing else { return nil }
        // A radio delivers in batches, so a packet that is ready before the previous one arrives
        // joins its batch.
        if freeAt > lastArrival { lastArrival = freeAt + random.interval(.zero, jitter) }
        return lastArrival
    }
}
