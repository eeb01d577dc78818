internal import Primitives

/// The intervals and counts of rendezvous. They are local: no peer depends on them.
enum RendezvousSettings {
    /// About this many of a fleet's nodes announce themselves, and four times that share of those
    /// that anyone can dial. More would overload the few DHT nodes that store the hash.
    static let announcerCount = 16
    /// A lookup seeks this many closest nodes, as in BEP 5, and this many with secure IDs.
    static let closestCount = 8
    static let secureCount = 4
    /// With fewer storing nodes left, the lookup is repeated.
    static let leastStorerCount = 3
    /// So it is if this many nodes timed out that are closer than any that replied.
    static let shortfallCount = 4
    static let parallelism = 6
    static let queryTimeout = Interval.seconds(2)
    /// The shortest and the longest wait after a lookup that found nobody.
    static let retryWaits = Interval.seconds(5)...Interval.minutes(1)
    /// Half the time for which DHT nodes commonly keep an announcement.
    static let announceInterval = Interval.minutes(15)
    /// These two are below the 30 s after which many NATs drop a mapping.
    static let pollInterval = Interval.seconds(20)
    static let eagerDialInterval = Interval.seconds(20)
    /// How long a NAT may keep the mappings of the node's previous process.
    static let inheritedMappingTime = Interval.minutes(3)
    static let eagerDialCount = 9
    static let lateDialInterval = Interval.minutes(2)
    static let dialBatchCount = 8
    /// How long an address is dialed after the DHT last returned it.
    static let addressLifetime = Interval.minutes(5)
    /// A node on a metered link searches for this long, with pauses that double within this range.
    static let meteredSearchTime = Interval.minutes(3)
    static let meteredPauses = Interval.minutes(15)...Interval.hours(4)
}

extension Limits {
    /// A message that nests deeper is dropped.
    static let bencodeDepth = 8
    /// A DHT node with a longer token gets no announcement.
    static let mainlineTokenByteCount = 64
    /// A lookup then ends with the closest nodes that have replied.
    static let mainlineLookupQueryCount = 160
    /// The DHT nodes that are remembered, and the routers' addresses. The oldest node gives way.
    static let mainlineContactCount = 24
    /// The announced addresses that are remembered. A random one gives way.
    static let rendezvousAddressCount = 256
    /// Beyond these rates, announcements and dials wait.
    static let mainlineAnnouncements = (burst: 8, interval: Interval.minutes(5))
    static let eagerRendezvousDials = (burst: 256, interval: Interval.seconds(30))
    static let lateRendezvousDials = (burst: 4, interval: Interval.minutes(1))
}

extension TokenBucket {
    init(_ rate: (burst: Int, interval: Interval)) {
        self.init(burst: rate.burst, each: rate.interval, at: .origin)
    }
}
