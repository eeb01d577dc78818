public import Identity
public import Primitives
internal import Wire

/// A node's part of the distributed hash table (Maymounkov and Mazieres 2002; see Protocol.md): the
/// routing table, lookups, the provider records that it stores, and the publishing of its own.
///
/// Messages may be addressed to nodes without a session. The driver then connects using
/// `record(of:)`, and calls `peerUnreachable` if that fails.
public struct KademliaCore: ~Copyable, MessageCore {
    private let place = InMemory()
    let suite: CryptoSuite
    let puzzleBitCount: Int
    private let givenSettings: KademliaSettings
    /// The DHT settings in effect. Their maintenance intervals are longer while this node is on a
    /// metered connection.
    private(set) var settings: KademliaSettings
    var own: NodeRecord
    var random: SeededRandom
    public internal(set) var counters = KademliaCounters()
    private var events = Ring<KademliaEvent>(capacity: Limits.kademliaEventCount)
    var peers = OrderedTable<NodeID, KademliaPeer>()

    // Requests and lookups.
    var requests = OrderedTable<UInt32, KademliaRequest>()
    var nextRequest: UInt32
    var lookups = OrderedTable<LookupID, Lookup>()
    var nextLookup: UInt64 = 1
    var cache = RecordCache()
    var sizeEstimator = SizeEstimator()
    /// The topics of which a lookup has just stopped short.
    var sampledTopics = ExpiringSet<NodeID>(limit: Limits.lookupCount)
    var sights: [LookupSample] = []

    // Stored provider records, and this node's pending publications.
    var store = AdStore()
    var waitingAds = OrderedTable<NodeID, (ad: Ad, isOptional: Bool)>()
    var publications = OrderedTable<LookupID, Publication>()
    var replicas = ReplicaCache()

    // The routing table and its maintenance timers.
    var table: RoutingTable
    var nextCheckAt = Instant.never
    var checkGap: Interval
    var nextSelfLookupAt = Instant.never
    var selfLookupGap: Interval
    var isSelfLookupRunning = false
    var nextRefreshAt = Instant.never
    /// The log-distance of the routing table bucket to refresh next. The first round of refreshes
    /// runs without pauses and ends at the nearest bucket.
    var refreshDistance = 256
    var isFirstRefreshRound = true

    public init(
        own: NodeRecord, suite: CryptoSuite, puzzleBitCount: Int, settings: KademliaSettings,
        seed: UInt64
    ) {
        self.own = own
        self.suite = suite
        self.puzzleBitCount = puzzleBitCount
        givenSettings = settings
        self.settings = own.isMetered ? settings.onMeteredLine : settings
        random = SeededRandom(seed: seed)
        table = RoutingTable(own: own.id)
        selfLookupGap = settings.joinLookupInterval
        checkGap = settings.livenessInterval
        nextRequest = UInt32(truncatingIfNeeded: random.next())
    }

    /// Gives the DHT a new version of this node's own signed record. The node ID never changes.
    public mutating func update(record: NodeRecord) {
        precondition(record.id == own.id)
        own = record
        settings = record.isMetered ? givenSettings.onMeteredLine : givenSettings
    }

    /// Starts a DHT lookup of the nodes closest to `target`, which ends with a `foundNodes` event.
    /// An urgent lookup ends once the target or half of the k closest nodes have answered; any
    /// other waits for all of them.
    public mutating func findNodes(
        near target: NodeID, urgent: Bool, at now: Instant, into outgoing: inout MessageQueue
    ) -> LookupID {
        startLookup(target, .nodes, urgent: urgent, at: now, into: &outgoing)
    }

    /// Starts a DHT lookup of a topic's provider records, which ends with a `foundAds` event. It
    /// ends early once it has records from `wanted` nodes. A popular topic may yield fewer, unless
    /// the lookup is repeated.
    public mutating func findAds(
        topic: NodeID, wanted: Int, urgent: Bool, at now: Instant, into outgoing: inout MessageQueue
    ) -> LookupID {
        startLookup(
            topic, .ads(wanted: max(wanted, 1)), urgent: urgent,
            mayStopShort: !sampledTopics.contains(topic, at: now), at: now, into: &outgoing)
    }

    /// The routing table's nodes closest to `target`, closest first.
    public func closest(to target: NodeID, count: Int) -> [NodeRecord] {
        table.closest(to: target, count: count).map(\.record)
    }

    /// The newest known record of a node, for connecting to it.
    public func record(of id: NodeID) -> NodeRecord? {
        let known = [peers[id]?.record, table.entry(of: id)?.freshest, cache.record(of: id)]
        // On a tie, prefer the first: the record that came from the node itself.
        return known.compactMap { $0 }.reduce(nil) { best, record in
            guard let best, best.sequence >= record.sequence else { return record }
            return best
        }
    }

    /// The estimated number of reachable nodes in the swarm, including this one. The standard error
    /// is about 25% after one lookup and 6% after 25.
    public var nodeCountEstimate: Int { max(sizeEstimator.median ?? 0, table.count + 1) }

    public var hasSizeSample: Bool { sizeEstimator.median != nil }

    public var tableCount: Int { table.count }

    /// The number of provider records that this node stores for the DHT, including its own.
    public var adCount: Int { store.count }

    /// The routing table's nodes most worth saving to disk for the next start: the most reliable,
    /// then the most recently heard from.
    public func seeds(count: Int) -> [NodeRecord] {
        table.entries.sorted { left, right in
            if left.score != right.score { return left.score > right.score }
            if left.lastHeard != right.lastHeard { return left.lastHeard > right.lastHeard }
            return left.id < right.id
        }.prefix(count).map(\.freshest)
    }

    /// Removes and returns the oldest pending result of a DHT lookup or publication, or nil.
    public mutating func nextEvent() -> KademliaEvent? { events.popFirst() }

    mutating func emit(_ event: KademliaEvent) {
        let added = events.append(event)
        precondition(added, "events overflow: the driver must drain between inputs")
    }

    // MARK: peers with a session

    /// Tells the DHT about a new session with a peer, or a change of the peer's node record or
    /// address. The caller must have verified the record.
    public mutating func peerEstablished(
        _ record: NodeRecord, address: PeerAddress, roundTrip: Interval?, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        precondition(record.id != own.id)
        guard peers.count < Limits.kademliaPeerCount || peers.contains(record.id) else { return }
        var peer =
            peers[record.id]
            ?? KademliaPeer(
                record: record, address: address,
                requestBucket: TokenBucket(
                    burst: Limits.kademliaRequestBurst,
                    each: .nanoseconds(1_000_000_000 / Limits.kademliaRequestsPerSecond), at: now))
        peer.record = record
        peer.address = address
        if let roundTrip { peer.roundTrip.add(roundTrip) }
        peers[record.id] = peer
        guard !record.isTransient else { return }
        cache.insert(record)
        cache.succeed(record.id)
        admit(peer, at: now)
        if nextCheckAt == .never { nextCheckAt = now + random.jittered(settings.livenessInterval) }
    }

    /// Tells the DHT that the session with a peer has closed. The peer may still be alive, so it
    /// stays in the routing table.
    public mutating func peerClosed(
        _ id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        peers.remove(id)
        askAgain(id, at: now, into: &outgoing)
    }

    /// Tells the DHT that a peer could not be connected to, which fails all pending requests to
    /// that peer.
    public mutating func peerUnreachable(
        _ id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        peers.remove(id)
        let lost = requests.keys.filter { requests[$0]?.peer == id }
        if let record = table.entry(of: id)?.freshest ?? cache.record(of: id) {
            cache.fail(record, at: now)
        }
        // A handshake is tried for longer than a request, so its failure counts as two misses.
        countMiss(id)
        if lost.isEmpty { countMiss(id) }
        for number in lost { failRequest(number, at: now, into: &outgoing) }
    }

    /// Gives the DHT a verified node record from another source, such as gossip or disk. It becomes
    /// a lookup candidate, or updates that node in the routing table.
    public mutating func learn(
        _ record: NodeRecord, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard record.id != own.id, !record.isTransient else { return }
        adopt(record)
        if table.count == 0, nextSelfLookupAt == .never { joinNow(at: now) }
    }

    /// Gives a simulated node the routing table and the timers of one that joined long ago.
    package mutating func assumeJoined(with records: [NodeRecord], at now: Instant) {
        for record in records {
            _ = table.admit(
                TableEntry(record: record, address: record.addresses[0], lastHeard: now))
        }
        (isFirstRefreshRound, selfLookupGap) = (false, settings.selfLookupInterval)
        nextCheckAt = now + random.interval(.zero, settings.quietInterval)
        nextSelfLookupAt = now + random.interval(.zero, settings.selfLookupInterval)
        nextRefreshAt = now + random.interval(.zero, settings.refreshInterval)
    }

    // MARK: time

    public var nextDeadline: Instant {
        var next = min(min(nextCheckAt, nextSelfLookupAt), min(nextRefreshAt, store.nextExpiry))
        for request in requests.values {
            next = min(next, request.isSlow ? request.hardDeadline : request.softDeadline)
        }
        for lookup in lookups.values { next = min(next, lookup.deadline) }
        return next
    }

    /// Runs the DHT's timers, which produce all its unsolicited traffic. On an idle node that means
    /// liveness checks, self-lookups and bucket refreshes. The intervals are in `KademliaSettings`.
    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) {
        expireRequests(at: now, into: &outgoing)
        for id in lookups.keys {
            guard let lookup = lookups[id], lookup.deadline <= now else { continue }
            endEarly(id, lookup, at: now, into: &outgoing)
        }
        publishWaiting(at: now, into: &outgoing)
        if store.nextExpiry <= now { store.removeExpired(at: now) }
        if nextCheckAt <= now { checkOldest(at: now, into: &outgoing) }
        if nextSelfLookupAt <= now {
            nextSelfLookupAt = .never
            isSelfLookupRunning = true
            _ = startLookup(own.id, .ownNeighbours, urgent: false, at: now, into: &outgoing)
        }
        if nextRefreshAt <= now { refresh(at: now, into: &outgoing) }
    }

    // MARK: messages

    public mutating func receive(
        _ bytes: [UInt8], from id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let peer = peers[id] else {
            counters.messagesOfStrangers += 1
            return
        }
        var reader = ByteReader(bytes)
        do throws(WireError) {
            guard let kind = MessageKind(rawValue: try reader.readUInt8()) else { throw .invalid }
            table.update(id) { $0.lastHeard = now }
            // The peer is alive, even if one of its earlier replies was lost.
            cache.succeed(id)
            switch kind {
            case .findNodes:
                let message = try finished(FindNodes(from: &reader), reader)
                serve(message, to: id, at: now, into: &outgoing)
            case .findAds:
                let message = try finished(FindAds(from: &reader), reader)
                serve(message, to: id, at: now, into: &outgoing)
            case .putAd:
                let message = try finished(PutAd(from: &reader), reader)
                serve(message, to: id, at: now, into: &outgoing)
            case .nodes:
                let message = try finished(Nodes(from: &reader), reader)
                handle(message, from: peer, at: now, into: &outgoing)
            case .ads:
                let message = try finished(Ads(from: &reader), reader)
                handle(message, from: peer, at: now, into: &outgoing)
            case .adStored:
                let message = try finished(AdStored(from: &reader), reader)
                handle(message, from: id, at: now, into: &outgoing)
            default: throw .invalid
            }
        } catch {
            counters.messagesMalformed += 1
        }
        publishWaiting(at: now, into: &outgoing)
    }

    private func finished<Message>(
        _ message: Message, _ reader: borrowing ByteReader
    ) throws(WireError) -> Message {
        try reader.finish()
        return message
    }

    /// Charges an incoming DHT request to the peer's rate limit. Returns whether it may be served.
    mutating func isAllowed(_ id: NodeID, at now: Instant) -> Bool {
        var isAllowed = false
        peers.update(id) { isAllowed = $0.requestBucket.take(at: now) }
        if isAllowed { counters.requestsServed += 1 } else { counters.requestsRefused += 1 }
        return isAllowed
    }
}

/// The DHT's state for a peer with which this node currently has a session.
struct KademliaPeer: Sendable {
    var record: NodeRecord
    var address: PeerAddress
    var roundTrip = RoundTripEstimator()
    /// The rate limiter for a peer's incoming DHT requests.
    var requestBucket: TokenBucket

    /// The smoothed round-trip time to a DHT peer, or nil before the first measurement.
    var smoothedRoundTrip: Interval? { roundTrip.isMeasured ? roundTrip.smoothed : nil }
}
