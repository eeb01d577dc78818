/// How long a simulated link takes, and how often it fails. Everything is drawn from the seed of
/// the simulation.
public struct SimulatedLink: Hashable, Sendable {
    /// One way.
    public var latency: Interval
    /// The most that chance adds to the latency: datagrams overtake each other.
    public var jitter: Interval
    /// The chance that a datagram is lost, in a million.
    public var lossPerMillion: Int
    /// The chance that it arrives twice.
    public var duplicationPerMillion: Int
    /// The chance that one of its bits is flipped.
    public var corruptionPerMillion: Int

    public init(
        latency: Interval, jitter: Interval = .zero, lossPerMillion: Int = 0,
        duplicationPerMillion: Int = 0, corruptionPerMillion: Int = 0
    ) {
        self.latency = latency
        self.jitter = jitter
        self.lossPerMillion = lossPerMillion
        self.duplicationPerMillion = duplicationPerMillion
        self.corruptionPerMillion = corruptionPerMillion
    }

    /// Draws how many copies of a datagram arrive, and corrupts it where its turn has come.
    public func copyCount(of datagram: inout [UInt8], random: inout SeededRandom) -> Int {
        guard !random.chance(perMillion: lossPerMillion) else { return 0 }
        if random.chance(perMillion: corruptionPerMillion), !datagram.isEmpty {
            datagram[random.below(datagram.count)] ^= UInt8(1 << random.below(8))
        }
        return random.chance(perMillion: duplicationPerMillion) ? 2 : 1
    }

    /// Draws how long one copy is under way.
    public func delay(random: inout SeededRandom) -> Interval {
        latency + random.interval(.zero, jitter)
    }
}
