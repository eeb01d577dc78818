public import Identity
public import Primitives

/// A possible home relay: a peer that this node has dialed, and that relays traffic or at least
/// introduces peers.
public struct RelayCandidate: Sendable {
    public var id: NodeID
    public var address: PeerAddress
    /// Whether the peer claims to be publicly reachable.
    public var isOpen: Bool
    /// Whether this node already has a gossip link with the peer.
    public var isLink: Bool
    /// The peer's publicly reachable address in the IP version that `address` does not use.
    public var otherFamilyAddress: PeerAddress?

    /// - Parameter address: The address of the session with the record's owner.
    public init(_ record: NodeRecord, at address: PeerAddress, isLink: Bool) {
        id = record.id
        self.address = address
        isOpen = record.reach?.isOpen == true
        self.isLink = isLink
        guard (address.isIPv4 ? record.reach?.ipv6 : record.reach?.ipv4) == .open else { return }
        otherFamilyAddress = record.addresses.first {
            $0.isIPv4 != address.isIPv4 && !$0.isPrivate
        }
    }
}

/// The NAT traversal state of a node: its addresses, its NAT type, its home relays and its requests
/// for relay circuits (see Protocol.md).
public struct ReachabilityCore: Sendable {
    /// This node's address as seen by one peer.
    private struct Mapping: Sendable {
        var voter: NodeID
        var address: PeerAddress
        /// Whether the address is local to this machine, which means that there is no NAT.
        var isOwn: Bool
    }

    private(set) var own: OwnAddresses
    private var votes = AddressVotes()
    private var mappings: [Mapping] = []
    /// When the last unsolicited handshake arrived, over IPv4 and IPv6.
    private var calledAt: (ipv4: Instant?, ipv6: Instant?) = (nil, nil)
    private var strangers = ExpiringSet<NodeID>(limit: Limits.mappingCount)
    /// Since when this node has had peers on the internet.
    private var outsideSince: Instant?
    private var anchors: [RelayCandidate] = []
    /// The reachability announced in the record.
    public private(set) var reach = Reach()
    private var reachChangedAt = Instant.origin
    /// Peers to which a circuit is awaited, and peers for which none may be requested again yet.
    private var wanted = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)
    private var asked = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)
    private var askers = OrderedTable<NodeID, TokenBucket>()
    public var mappingLife = MappingTimeoutProbe()
    public var shortTimeout = ShortTimeoutProbe()
    /// Peers that needed a relay since the last unsolicited handshake, although a port seemed open.
    private var failedDiallers: [NodeID] = []
    /// Rises whenever the router seems to have lost or moved the port mapping.
    public private(set) var portMappingDoubtCount = 0
    /// Peers that are measuring their NAT timeout, with the time at which each probe is due.
    private var knocks = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)

    /// - Parameters:
    ///   - local: The machine's addresses, most likely first.
    ///   - advertised: Addresses configured by the owner, which override peers' observations.
    public init(local: [PeerAddress], advertised: [PeerAddress]) {
        own = OwnAddresses(local: local, advertised: advertised)
    }

    // MARK: addresses

    /// The addresses to announce in the record.
    public var addresses: [PeerAddress] { own.told }
    public func isLocal(_ address: PeerAddress) -> Bool { own.isLocal(address) }

    /// Updates the machine's addresses, and discards all observations if the network has changed.
    public mutating func networkChanged(to addresses: [PeerAddress]) {
        guard own.change(to: addresses) else { return }
        (votes, mappingLife, shortTimeout) = (
            AddressVotes(), MappingTimeoutProbe(), ShortTimeoutProbe()
        )
        (mappings, anchors, calledAt, outsideSince) = ([], [], (nil, nil), nil)
    }

    /// Sets or clears the router's port mapping.
    public mutating func map(to address: PeerAddress?) {
        if address == nil, own.mapped != nil { calledAt.ipv4 = nil }
        own.map(to: address)
    }

    /// Records this node's address as seen by a peer. One report suffices for a local address, or
    /// for one at which an unsolicited handshake arrived. Other external addresses need several
    /// peers to agree, and reports over loopback do not count.
    public mutating func observed(
        _ address: PeerAddress, by voter: NodeID, from origin: PeerAddress, at now: Instant
    ) {
        note(address, by: voter, from: origin, at: now)
        if own.isLocal(address) { return own.meet(at: address) }
        guard own.listensToPeers, !origin.isLoopback,
            !address.isLoopback
        else { return }
        votes.add(
            address, by: voter, from: origin, isCaller: strangers.contains(voter, at: now), at: now)
    }

    /// Returns a new external address on which enough peers agree, and adds it to `addresses`.
    public mutating func takeAgreed(peers: [NodeID], at now: Instant) -> PeerAddress? {
        // One report is enough to let other peers try a published or forwarded port.
        let address = votes.takeAgreed(
            beside: own.told, trustsCallers: !own.hasOutside, peers: peers, at: now)
        guard let address else { return nil }
        own.learn(address) { [votes] in votes.count(for: $0) }
        return address
    }

    // MARK: access

    /// Records an unsolicited handshake from a host that this node had not dialed.
    public mutating func called(by peer: NodeID, from origin: PeerAddress, at now: Instant) {
        strangers.insert(peer, until: now + .seconds(10))
        guard !origin.isPrivate else { return }
        if origin.isIPv4 { calledAt.ipv4 = now } else { calledAt.ipv6 = now }
        failedDiallers = []
    }

    /// Records that a relay introduced a peer whose direct handshake did not arrive. If the port
    /// that it dialed was open, it may have closed: routers reboot, and owners remove port
    /// forwards.
    public mutating func missedDial(
        by peer: NodeID, from origin: PeerAddress, through relay: NodeID, at now: Instant
    ) {
        // Behind the same NAT, a dial fails merely for lack of hairpinning.
        guard !origin.isPrivate, !isBehindSameNAT(origin), anchorIDs.contains(relay) else { return }
        if origin.isIPv4, own.mapped != nil, reach.ipv4 == .open { portMappingDoubtCount += 1 }
        guard let called = origin.isIPv4 ? calledAt.ipv4 : calledAt.ipv6,
            now.since(called) >= ReachabilitySettings.failedDialGrace,
            !failedDiallers.contains(peer)
        else { return }
        failedDiallers.append(peer)
        guard failedDiallers.count == ReachabilitySettings.failedDialCount else { return }
        failedDiallers = []
        if origin.isIPv4 { calledAt.ipv4 = nil } else { calledAt.ipv6 = nil }
    }

    private func isBehindSameNAT(_ address: PeerAddress) -> Bool {
        mappings.contains { $0.address.hasSameHost(as: address) }
    }

    /// Records the address and port that a peer on the internet sees, replacing its previous
    /// report.
    private mutating func note(
        _ address: PeerAddress, by voter: NodeID, from origin: PeerAddress, at now: Instant
    ) {
        guard !origin.isPrivate, !address.isUnspecified else { return }
        outsideSince = outsideSince ?? now
        if let mapped = own.mapped, address.isIPv4, !mapped.hasSameHost(as: address) {
            portMappingDoubtCount += 1
        }
        mappings.removeAll { $0.voter == voter && $0.address.isIPv4 == address.isIPv4 }
        if mappings.count >= Limits.mappingCount { mappings.removeFirst() }
        mappings.append(Mapping(voter: voter, address: address, isOwn: own.isLocal(address)))
    }

    private func access(isIPv4: Bool, at now: Instant) -> Reach.Access {
        let called = isIPv4 ? calledAt.ipv4 : calledAt.ipv6
        if let called, now.since(called) < ReachabilitySettings.callLifetime { return .open }
        let seen = mappings.filter { $0.address.isIPv4 == isIPv4 }
        guard let outsideSince, !seen.isEmpty else { return .unknown }
        // Without a NAT, the node may be reachable and simply not have been dialed yet.
        if seen.allSatisfy(\.isOwn) {
            return now.since(outsideSince) < ReachabilitySettings.strangerWait ? .unknown : .steady
        }
        let most = seen.map { one in seen.count { $0.address == one.address } }.max() ?? 0
        return seen.count == 1 || 2 * most > seen.count ? .steady : .hard
    }

    /// Recomputes `reach`. Every change is announced to peers, so changes that do not affect
    /// whether they can connect are rate limited.
    ///
    /// - Parameter isVolunteer: Whether the node is willing to relay for others.
    public mutating func judge(isVolunteer: Bool, at now: Instant) {
        var next = Reach(
            ipv4: access(isIPv4: true, at: now), ipv6: access(isIPv4: false, at: now))
        next.isRelay = isVolunteer && next.isOpen
        // A port behind NAT can close unnoticed, and an open IPv6 port is no use to IPv4 peers.
        let hasPublicIPv4 =
            next.ipv4 == .open && mappings.allSatisfy { $0.isOwn || !$0.address.isIPv4 }
        if next.isHidden || (next.isOpen && !hasPublicIPv4) { next.anchors = announcedAnchors }
        let isUrgent =
            next.isHidden != reach.isHidden || next.isOpen != reach.isOpen
            || (next.isHidden && reach.anchors.allSatisfy { !next.anchors.contains($0) })
            || (next.anchors.count > reach.anchors.count && reach.anchors.count < 2)
        guard next != reach, isUrgent || reachChangedAt + ReachabilitySettings.reachRest <= now
        else { return }
        (reach, reachChangedAt) = (next, now)
    }

    // MARK: home relays

    /// Chooses this node's home relays. Current ones are kept as long as possible. Publicly
    /// reachable candidates are preferred, then those that are already links.
    public mutating func chooseAnchors(among candidates: [RelayCandidate], count: Int) {
        let kept = anchors.compactMap { old in candidates.first { $0.id == old.id } }
        let others = candidates.filter { one in !kept.contains { $0.id == one.id } }.sorted {
            ($0.isOpen ? 0 : 1, $0.isLink ? 0 : 1, $0.id)
                < ($1.isOpen ? 0 : 1, $1.isLink ? 0 : 1, $1.id)
        }
        // A peer that does not know its own reachability yet is only a fallback.
        let open = (kept + others).filter(\.isOpen)
        anchors = Array(
            (open.isEmpty ? kept + others : open).prefix(min(count, Limits.anchorCount)))
        // One dual-stack home relay admits peers of either IP version.
        guard !anchors.isEmpty, !anchors.contains(where: { $0.otherFamilyAddress != nil }),
            let dualStack = open.first(where: { $0.otherFamilyAddress != nil })
        else { return }
        anchors[anchors.count - 1] = dualStack
    }

    /// The home relays as the record lists them, with an address of each IP version if possible.
    private var announcedAnchors: [Reach.Anchor] {
        var listed = anchors.map { Reach.Anchor($0.id, at: $0.address) }
        guard let index = anchors.lastIndex(where: { $0.otherFamilyAddress != nil }),
            let address = anchors[index].otherFamilyAddress,
            !anchors.contains(where: { $0.address.isIPv4 == address.isIPv4 })
        else { return listed }
        if listed.count == Limits.anchorCount { listed.remove(at: index) }
        return listed + [Reach.Anchor(anchors[index].id, at: address)]
    }

    /// The idle time after which a home relay is sent a keepalive.
    public var keepAliveInterval: Interval {
        shortTimeout.isTimeoutShort
            ? ReachabilitySettings.shortKeepAliveInterval : mappingLife.keepAliveInterval
    }

    public var anchorIDs: [NodeID] { anchors.map(\.id) }

    /// Schedules a NAT timeout probe that a peer has requested.
    public mutating func knock(at peer: NodeID, when moment: Instant) {
        knocks.insert(peer, until: moment)
    }

    public mutating func takeDueKnocks(at now: Instant) -> [NodeID] {
        knocks.removeExpired(at: now)
    }

    // MARK: relay circuits

    /// Whether to request a circuit to a peer now. If so, the request is recorded.
    public mutating func wantsChannel(to peer: NodeID, isUrgent: Bool, at now: Instant) -> Bool {
        guard !asked.contains(peer, at: now) else { return false }
        let rest =
            isUrgent
            ? ReachabilitySettings.channelAskInterval : ReachabilitySettings.calmChannelAskInterval
        asked.insert(peer, until: now + rest)
        wanted.insert(peer, until: now + ReachabilitySettings.channelWait)
        return true
    }

    /// The peers to which a circuit was recently requested.
    public func wantedPeers(at now: Instant) -> [NodeID] { wanted.members(at: now) }

    /// Whether this node recently requested a circuit to the peer.
    public func isWanted(_ peer: NodeID, at now: Instant) -> Bool { wanted.contains(peer, at: now) }

    /// Charges a peer's circuit request to its rate limit. Returns whether it may be served.
    public mutating func allows(_ asker: NodeID, at now: Instant) -> Bool {
        if !askers.contains(asker) {
            if askers.count >= Limits.channelMarkCount {
                let first = askers.values.reduce(Instant.never) { min($0, $1.usedAt) }
                askers.removeAll { $1.usedAt == first }
            }
            askers[asker] = TokenBucket(
                burst: Limits.channelBurst, each: .milliseconds(Limits.channelMilliseconds),
                at: now)
        }
        var isAllowed = false
        askers.update(asker) { isAllowed = $0.take(at: now) }
        return isAllowed
    }

    /// The hole punching candidates for a peer: the address that the relay sees, and those in its
    /// record. Private addresses are included only if both nodes appear to be in the same network.
    public func directAddresses(of end: ChannelEnd) -> [PeerAddress] {
        let isNear = end.address.isPrivate || isBehindSameNAT(end.address)
        let told = end.record.addresses.filter { $0.isPrivate ? isNear : true }
        var direct: [PeerAddress] = []
        for address in [end.address] + told
        where !address.isLoopback && !address.isUnspecified && !direct.contains(address) {
            direct.append(address)
        }
        return Array(direct.prefix(Limits.directAddressCount))
    }
}
