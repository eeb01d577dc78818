internal import Identity
public import Primitives

/// Finds a fleet's nodes through the BitTorrent mainline DHT (Protocol.md, "Rendezvous").
public struct RendezvousCore: Sendable {
    /// What a node knows of itself and its fleet.
    public struct Situation: Sendable {
        public var secret: Bytes32
        public var unixSeconds: UInt64
        /// The port that a router forwards to the node, if any.
        public var forwardedPort: UInt16?
        /// The addresses of the members that the node is in touch with.
        public var members: [PeerAddress] = []
        /// About how many nodes it can reach, counting itself.
        public var nodeCount = 1
        public var isPublic = false
        public var isMetered = false
        /// Whether it has a session that leaves its local network.
        public var hasDistantPeer = false

        public init(secret: Bytes32, unixSeconds: UInt64) {
            (self.secret, self.unixSeconds) = (secret, unixSeconds)
        }

        /// Each fleet's day begins at another time, so that they don't all move at once.
        package var infoHash: [UInt8] {
            let day = (unixSeconds + secret.first >> 48) / 86_400
            let digest = Digest.of(Digest(secret), Int(day), for: .rendezvous)
            return Array(digest.bytes.prefix(MainlineNode.idByteCount))
        }
    }

    /// Until then, peers may get in through holes that the node punched before a restart.
    public let inheritsHolesUntil: Instant
    private var client: MainlineClient
    private var schedule: DialSchedule
    /// A random number that decides whether this node is among its fleet's announcers.
    private let lot: UInt64
    /// When the latest search on a metered link began, and the pause that follows it.
    private var meteredSearch: (start: Instant, pause: Interval)?
    private var wasReachable: Bool?
    private var lastAddress: PeerAddress?
    /// How often the node has found itself at a new address or back online, as after a restart of
    /// its router.
    public private(set) var arrivalCount = 0

    /// - Parameter entropy: Secret random bytes, which keep outsiders from forging replies.
    public init(entropy: Bytes32, at now: Instant = .origin) {
        inheritsHolesUntil = now + RendezvousSettings.inheritedMappingTime
        var stream = EntropyStream(seed: Digest.of(entropy.bytes, for: .rendezvous).raw)
        client = MainlineClient(entropy: stream.next32())
        (schedule, lot) = (DialSchedule(seed: stream.nextUInt64()), stream.nextUInt64())
    }

    public var counters: RendezvousCounters { client.counters }
    public var nextDeadline: Instant { client.nextDeadline }
    /// Whether the DHT responds. Nil while the node is not searching, or has just begun.
    public var isReachable: Bool? { client.isReachable }
    /// Whether the driver should resolve the routers' names.
    public var needsRouters: Bool { client.needsRouters }

    /// DHT nodes that have replied, for the driver to keep across restarts.
    public var contacts: [PeerAddress] {
        get { client.contacts }
        set { client.contacts = Array(newValue.prefix(Limits.mainlineContactCount)) }
    }

    public func hasFound(_ address: PeerAddress) -> Bool { schedule.contains(address) }

    /// Sets the well-known DHT nodes at which a first lookup starts.
    public mutating func setRouters(_ addresses: [PeerAddress], at now: Instant) {
        client.setRouters(addresses, at: now)
    }

    public mutating func networkChanged(at now: Instant) {
        meteredSearch = nil
        client.startOver(at: now)
        schedule.restart()
    }

    /// Returns the addresses to dial now. Call it every few seconds.
    ///
    /// - Parameter situation: Nil if rendezvous is off.
    public mutating func review(_ situation: Situation?, at now: Instant) -> [PeerAddress] {
        guard let situation, takesPart(in: situation, at: now) else {
            client.announce(nil, at: now)
            wasReachable = nil
            return []
        }
        client.announce(.init(infoHash: situation.infoHash, port: situation.forwardedPort), at: now)
        if (wasReachable, lastAddress) != (isReachable, client.publicAddress) {
            (wasReachable, lastAddress) = (isReachable, client.publicAddress)
            if isReachable == true {
                schedule.restart()
                arrivalCount += 1
            }
        }
        let own = client.publicAddress.map { [$0] } ?? []
        return schedule.takeDue(besides: situation.members + own, at: now)
    }

    private mutating func takesPart(in situation: Situation, at now: Instant) -> Bool {
        let places = RendezvousSettings.announcerCount * (situation.isPublic ? 4 : 1)
        guard lot.multipliedFullWidth(by: UInt64(situation.nodeCount)).high < places else {
            return false
        }
        guard situation.isMetered, !situation.hasDistantPeer else {
            meteredSearch = nil
            return !situation.isMetered
        }
        let pauses = RendezvousSettings.meteredPauses
        var search = meteredSearch ?? (now, pauses.lowerBound)
        if search.start + search.pause <= now {
            search = (now, min(search.pause * 2, pauses.upperBound))
        }
        meteredSearch = search
        return now < search.start + RendezvousSettings.meteredSearchTime
    }

    /// Returns false for a datagram that is not the mainline DHT's. No packet of the mesh starts
    /// like a bencoded dictionary.
    public mutating func receive(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        guard !bytes.isEmpty, bytes[0] == UInt8(ascii: "d"), client.isActive else { return false }
        guard client.awaits(address) else { return true }
        var copy: [UInt8] = []
        for index in bytes.indices { copy.append(bytes[index]) }
        for peer in client.receive(copy, from: address, at: now, into: &outbox) {
            schedule.add(peer, at: now)
        }
        return true
    }

    public mutating func fire(at now: Instant, into outbox: inout Outbox) {
        client.fire(at: now, into: &outbox)
    }
}

/// Counts a node's exchanges with the mainline DHT.
public struct RendezvousCounters: NamedCounters, Hashable {
    public var queries: UInt64 = 0
    public var timeouts: UInt64 = 0
    public var malformed: UInt64 = 0
    public var announcements: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "queries": queries, "timeouts": timeouts, "malformed": malformed,
            "announcements": announcements,
        ]
    }
}
