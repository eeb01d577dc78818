/// The latency and fault rates of a simulated link. All randomness comes from the simulation's
/// seed.
public struct SimulatedLink: Hashable, Sendable {
    /// The one-way latency of a simulated network link.
    public var latency: Interval
    /// The maximum random extra latency on a simulated link, which can reorder datagrams.
    public var jitter: Interval
    /// The probability that a datagram is lost, in parts per million.
    public var lossPerMillion: Int
    /// The probability that a simulated link delivers a datagram twice, in parts per million.
    public var duplicationPerMillion: Int
    /// The probability that a simulated link flips one bit of a datagram, in parts per million.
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

    /// Applies a simulated link's random faults to a datagram. Returns how many copies arrive (0, 1
    /// or 2), and may flip one of its bits.
    public func copyCount(of datagram: inout [UInt8], random: inout SeededRandom) -> Int {
        guard !random.chance(perMillion: lossPerMillion) else { return 0 }
        if random.chance(perMillion: corruptionPerMillion), !datagram.isEmpty {
            datagram[random.below(datagram.count)] ^= UInt8(1 << random.below(8))
        }
        return random.chance(perMillion: duplicationPerMillion) ? 2 : 1
    }

    /// Draws the delay of one datagram on a simulated link: the latency plus random jitter.
    public func delay(random: inout SeededRandom) -> Interval {
        latency + random.interval(.zero, jitter)
    }
}
