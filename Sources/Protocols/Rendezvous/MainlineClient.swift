internal import Identity
internal import Primitives

/// A read-only client of the mainline DHT, which keeps this node announced under one info hash and
/// watches who else is.
///
/// Between lookups it polls the nodes that store the hash, one at a time. That finds newcomers,
/// keeps the announced NAT mapping open, and shows when the public address changes.
struct MainlineClient: Sendable {
    struct Announcement: Hashable, Sendable {
        var infoHash: [UInt8]
        var port: UInt16?
    }

    private struct Query: Sendable {
        var transaction: [UInt8]
        var address: PeerAddress
        var deadline: Instant
    }

    /// Nodes that have replied, the latest first. They can stand in for the routers.
    var contacts: [PeerAddress] = []
    /// Whether the last lookup found a node to announce to, or nil before it has ended.
    private(set) var isReachable: Bool?
    /// Where most of the storing nodes see this node. Behind a symmetric NAT, they disagree.
    private(set) var publicAddress: PeerAddress?
    private(set) var counters = RendezvousCounters()
    private var routers: [PeerAddress] = []
    private var announcement: Announcement?
    private var lookup: MainlineLookup?
    private var storers: [MainlineLookup.Storer] = []
    private var queries: [Query] = []
    private var nextLookup = Instant.never
    private var nextPoll = Instant.never
    private var retry = Backoff(RendezvousSettings.retryWaits)
    private var shortfallWait = RendezvousSettings.pollInterval
    private var allowance = TokenBucket(Limits.mainlineAnnouncements)
    private var entropy: EntropyStream
    private var id: [UInt8] = []

    init(entropy: Bytes32) { self.entropy = EntropyStream(seed: entropy) }

    var isActive: Bool { announcement != nil }
    var needsRouters: Bool { isActive && storers.isEmpty }

    var nextDeadline: Instant { queries.first?.deadline ?? min(nextLookup, nextPoll) }

    func awaits(_ address: PeerAddress) -> Bool { queries.contains { $0.address == address } }

    /// Changes what is announced. With nil, the client falls silent.
    mutating func announce(_ wanted: Announcement?, at now: Instant) {
        guard exchange(&announcement, with: wanted) != wanted else { return }
        // A lasting ID would link one day's info hash to the next.
        id = Array(entropy.next32().bytes.prefix(MainlineNode.idByteCount))
        if wanted == nil { (isReachable, publicAddress) = (nil, nil) }
        startOver(at: now)
    }

    mutating func startOver(at now: Instant) {
        (lookup, queries, nextPoll) = (nil, [], .never)
        nextLookup = announcement == nil ? .never : allowance.nextAt(now)
    }

    mutating func setRouters(_ addresses: [PeerAddress], at now: Instant) {
        let wasEmpty = routers.isEmpty
        routers = Array(addresses.filter(\.isIPv4).prefix(Limits.mainlineContactCount))
        if wasEmpty, !routers.isEmpty, needsRouters { startOver(at: now) }
    }

    mutating func fire(at now: Instant, into outbox: inout Outbox) {
        while let query = queries.first, query.deadline <= now {
            queries.removeFirst()
            counters.timeouts += 1
            take(nil, from: query.address, at: now)
        }
        guard let announcement else { return }
        if lookup == nil, queries.isEmpty, nextLookup <= now {
            // The oldest contacts are far from the hash, and lead out of a clique of impostors.
            let seeds =
                storers.isEmpty ? routers + contacts : storers.map(\.address) + contacts.suffix(2)
            lookup = MainlineLookup(of: announcement.infoHash, from: seeds)
        }
        while queries.count < RendezvousSettings.parallelism, let address = lookup?.next() {
            send(.getPeers, to: address, at: now, into: &outbox)
        }
        guard queries.isEmpty else { return }
        if let found = lookup?.finish() {
            lookupEnded(with: found, at: now, into: &outbox)
        } else if nextPoll <= now {
            nextPoll = storers.isEmpty ? .never : now + RendezvousSettings.pollInterval
            if let next = storers.first {
                send(.getPeers, to: next.address, at: now, into: &outbox)
            }
        }
    }

    /// Returns the announced addresses in a datagram, if it answers an open query.
    mutating func receive(
        _ bytes: [UInt8], from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) -> [PeerAddress] {
        guard let index = queries.firstIndex(where: { $0.address == address }) else { return [] }
        guard let reply = try? MainlineReply(decoding: bytes),
            reply.transaction == queries[index].transaction
        else {
            counters.malformed += 1
            return []
        }
        queries.remove(at: index)
        take(reply, from: address, at: now)
        fire(at: now, into: &outbox)
        return reply.peers
    }

    private mutating func take(_ reply: MainlineReply?, from address: PeerAddress, at now: Instant)
    {
        guard lookup != nil else { return pollEnded(with: reply, at: now) }
        lookup?.take(reply, from: address)
        guard reply != nil, !routers.contains(address), !contacts.contains(address) else { return }
        contacts = [address] + contacts.prefix(Limits.mainlineContactCount - 1)
    }

    private mutating func pollEnded(with reply: MainlineReply?, at now: Instant) {
        let storer = storers.removeFirst()
        // A node that stores the hash returns at least this node's own address.
        guard let reply, !reply.peers.isEmpty else {
            nextPoll = now
            if storers.count < RendezvousSettings.leastStorerCount { lookUpSoon(at: now) }
            return
        }
        storers.append(storer)
        guard let old = storer.seenAddress, let new = reply.seenAddress else { return }
        if old == publicAddress ? new != old : !new.hasSameHost(as: old) { lookUpSoon(at: now) }
    }

    private mutating func lookUpSoon(at now: Instant) {
        nextLookup = min(nextLookup, allowance.nextAt(now))
    }

    private mutating func lookupEnded(
        with found: [MainlineLookup.Storer], at now: Instant, into outbox: inout Outbox
    ) {
        let seen = found.compactMap(\.seenAddress)
        publicAddress = seen.first { one in 2 * seen.count { $0 == one } > seen.count }
        let fellShort = lookup?.fellShort == true
        (lookup, storers) = (nil, found)
        guard !found.isEmpty else {
            // The first attempt may precede the routers' addresses.
            if retry.wait > RendezvousSettings.retryWaits.lowerBound { isReachable = false }
            nextLookup = now + retry.next()
            nextPoll = .never
            return
        }
        _ = allowance.take(at: now)
        counters.announcements += 1
        isReachable = true
        retry.reset()
        nextLookup = now + RendezvousSettings.announceInterval
        if fellShort { nextLookup = min(nextLookup, allowance.nextAt(now) + shortfallWait) }
        // The closest nodes may really be gone.
        shortfallWait =
            fellShort
            ? min(shortfallWait * 4, RendezvousSettings.announceInterval)
            : RendezvousSettings.pollInterval
        nextPoll = now + RendezvousSettings.pollInterval
        for storer in found {
            // Holes are punched at the implied port, which also outlasts a lost port mapping.
            send(
                .announce(token: storer.token, port: nil), to: storer.address, at: now,
                into: &outbox)
            guard let port = announcement?.port, port != storer.seenAddress?.port else { continue }
            send(
                .announce(token: storer.token, port: port), to: storer.address, at: now,
                into: &outbox)
        }
    }

    private mutating func send(
        _ query: MainlineQuery, to address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        let transaction = Array(entropy.next32().bytes.prefix(4))
        // Polls show whether an announcement was stored, so its reply is not awaited.
        if case .getPeers = query {
            let deadline = now + RendezvousSettings.queryTimeout
            queries.append(Query(transaction: transaction, address: address, deadline: deadline))
        }
        guard let infoHash = announcement?.infoHash, !outbox.isFull else { return }
        counters.queries += 1
        outbox.append(
            query.encoded(infoHash: infoHash, from: id, transaction: transaction), to: address)
    }
}
