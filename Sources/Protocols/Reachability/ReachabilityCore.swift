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
    /// A candidate relay's publicly reachable address in the other IP version than that of this
    /// node's session with it, or nil if it has none.
    public var otherFamilyAddress: PeerAddress?

    /// Describes a connected peer as a candidate home relay, from its node record.
    ///
    /// - Parameter address: The address of this node's session with the peer.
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
        /// Whether the address that a peer observed for this node is one of the machine's own,
        /// which means that there is no NAT.
        var isOwn: Bool
    }

    private(set) var own: OwnAddresses
    private var votes = AddressVotes()
    private var mappings: [Mapping] = []
    /// When the last unsolicited handshake arrived, over IPv4 and IPv6.
    private var calledAt: (ipv4: Instant?, ipv6: Instant?) = (nil, nil)
    private var strangers = ExpiringSet<NodeID>(limit: Limits.mappingCount)
    /// Since when this node has had peers on the internet, as opposed to on private networks; nil
    /// if it has had none.
    private var outsideSince: Instant?
    /// Whether hole punching has failed with several peers on the current network.
    private var hasPunchingFailed = false
    private var anchors: [RelayCandidate] = []
    /// The latest peers on private networks that see this node through a NAT, such as that of its
    /// virtual machine's host.
    private var peersBeyondNAT: [NodeID] = []
    /// Whether another computer has dialed this node on the current private network.
    public private(set) var wasDialedLocally = false
    /// The NAT type and home relays that this node announces in its signed record.
    public private(set) var reach = Reach()
    private var reachChangedAt = Instant.origin
    /// The peers to which this node is awaiting a relay circuit, and those for which it may not
    /// request one again yet.
    private var wanted = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)
    private var asked = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)
    private var askers = OrderedTable<NodeID, TokenBucket>()
    public var mappingLife = MappingTimeoutProbe()
    public var shortTimeout = ShortTimeoutProbe()
    /// The peers that needed a relay to reach this node since its last unsolicited handshake,
    /// although its port seemed publicly reachable.
    private var failedDiallers: [NodeID] = []
    /// A counter that rises whenever the router seems to have lost or moved this node's port
    /// mapping.
    public private(set) var portMappingDoubtCount = 0
    /// The peers that have asked this node for a delayed probe to measure their NAT timeout, with
    /// the time at which each probe is due.
    private var knocks = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)

    /// Creates a node's NAT traversal state, before any peer has reported its address.
    ///
    /// - Parameters:
    ///   - local: The machine's addresses, the most likely to work first.
    ///   - advertised: Addresses configured by the owner, which override peers' observations.
    public init(local: [PeerAddress], advertised: [PeerAddress]) {
        own = OwnAddresses(local: local, advertised: advertised)
    }

    // MARK: addresses

    /// The network addresses that this node announces to peers in its signed record.
    public var addresses: [PeerAddress] { own.told }
    /// The public IPv4 address that the owner advertises or the router has mapped, if any.
    public var forwardedAddress: PeerAddress? { own.forwarded }
    public func isLocal(_ address: PeerAddress) -> Bool { own.isLocal(address) }

    public func isOnThisHost(_ address: PeerAddress) -> Bool { own.isOnThisHost(address) }

    /// Updates the machine's interface addresses. If it has moved to another network, discards
    /// everything learned about its external address and NAT.
    public mutating func networkChanged(to addresses: [PeerAddress]) {
        guard own.change(to: addresses) else { return }
        (votes, mappingLife, shortTimeout) = (
            AddressVotes(), MappingTimeoutProbe(), ShortTimeoutProbe()
        )
        (mappings, anchors, calledAt, outsideSince) = ([], [], (nil, nil), nil)
        (hasPunchingFailed, wasDialedLocally) = (false, false)
    }

    /// Records the address at which the host of this node's virtual machine forwards its port.
    public mutating func setHostAddress(_ address: PeerAddress?) { own.host = address }

    /// Records the external address of the port mapping that the router granted to this node, or
    /// nil if there is none any more.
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
        peersBeyondNAT.removeAll { $0 == voter }
        if own.isTranslated(to: address, seenFrom: origin) {
            peersBeyondNAT = peersBeyondNAT.suffix(Limits.channelMarkCount - 1) + [voter]
        }
        if own.isLocal(address) { return own.meet(at: address) }
        guard own.listensToPeers, !origin.isLoopback,
            !address.isLoopback
        else { return }
        votes.add(
            address, by: voter, from: origin, isCaller: strangers.contains(voter, at: now), at: now)
    }

    /// Returns a new external address of this node on which enough peers agree, and adds it to the
    /// addresses that the node announces.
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
        if origin.isPrivate, !own.isOnThisHost(origin) { wasDialedLocally = true }
        guard !origin.isPrivate else { return }
        if origin.isIPv4 { calledAt.ipv4 = now } else { calledAt.ipv6 = now }
        failedDiallers = []
    }

    /// Records that a peer reached this node only through a relay, because its direct handshake did
    /// not arrive. If this node's port was publicly reachable, it may have closed: routers reboot,
    /// and owners remove port forwards.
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

    /// Records with how many peers behind cone NATs hole punching has failed.
    public mutating func noteFailedPunches(_ count: Int) {
        if count >= ReachabilitySettings.failedPunchCount { hasPunchingFailed = true }
    }

    private func isBehindSameNAT(_ address: PeerAddress) -> Bool {
        mappings.contains { $0.address.hasSameHost(as: address) }
    }

    /// Records the address and port at which a peer on the internet sees this node, replacing that
    /// peer's previous report.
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
        // Behind a symmetric NAT, the swarm's only public node is the only observer.
        guard seen.count > 1 else { return isIPv4 && hasPunchingFailed ? .hard : .steady }
        let most = seen.map { one in seen.count { $0.address == one.address } }.max() ?? 0
        return 2 * most > seen.count ? .steady : .hard
    }

    /// Recomputes the NAT type and home relays that this node announces. Every change is sent to
    /// peers, so changes that do not affect whether they can connect are rate limited.
    ///
    /// - Parameter isVolunteer: Whether the node is willing to relay for others.
    public mutating func judge(isVolunteer: Bool, at now: Instant) {
        var next = Reach(
            ipv4: access(isIPv4: true, at: now), ipv6: access(isIPv4: false, at: now))
        next.isRelay = isVolunteer && next.isOpen
        // A port behind NAT can close unnoticed, and an open IPv6 port is no use to IPv4 peers.
        let hasPublicIPv4 =
            next.ipv4 == .open && mappings.allSatisfy { $0.isOwn || !$0.address.isIPv4 }
        let hasLocalRelay = anchors.contains(where: \.address.isPrivate)
        if next.isHidden || hasLocalRelay || (next.isOpen && !hasPublicIPv4) {
            next.anchors = announcedAnchors
        }
        let isUrgent =
            next.isHidden != reach.isHidden || next.isOpen != reach.isOpen
            || (mappings.count == 1 && next.ipv4 == .hard && reach.ipv4 != .hard)
            || (next.isHidden && reach.anchors.allSatisfy { !next.anchors.contains($0) })
            || (next.anchors.count > reach.anchors.count && reach.anchors.count < 2)
        guard next != reach, isUrgent || reachChangedAt + ReachabilitySettings.reachRest <= now
        else { return }
        (reach, reachChangedAt) = (next, now)
    }

    // MARK: home relays

    /// Chooses the home relays through which peers can reach this node. Current ones are kept as
    /// long as possible. Publicly reachable candidates are preferred, then those that already have
    /// a gossip link with this node.
    ///
    /// - Parameter neighbors: Candidates on private networks. Those beyond a NAT get the remaining
    ///   places, and at least one, so that traffic between two virtual machines stays in the LAN.
    public mutating func chooseAnchors(
        among candidates: [RelayCandidate], neighbors: [RelayCandidate] = [], count: Int
    ) {
        let (current, count) = (anchorIDs, min(count, Limits.anchorCount))
        let local = neighbors.filter { peersBeyondNAT.contains($0.id) }.sorted {
            (current.contains($0.id) ? 0 : 1, $0.id) < (current.contains($1.id) ? 0 : 1, $1.id)
        }
        choosePublicAnchors(among: candidates, count: local.isEmpty ? count : count - 1)
        anchors += local.prefix(count - anchors.count).sorted { $0.id < $1.id }
    }

    private mutating func choosePublicAnchors(among candidates: [RelayCandidate], count: Int) {
        let kept = anchors.compactMap { old in candidates.first { $0.id == old.id } }
        let others = candidates.filter { one in !kept.contains { $0.id == one.id } }.sorted {
            ($0.isOpen ? 0 : 1, $0.isLink ? 0 : 1, $0.id)
                < ($1.isOpen ? 0 : 1, $1.isLink ? 0 : 1, $1.id)
        }
        // A peer that does not know its own reachability yet is only a fallback.
        let open = (kept + others).filter(\.isOpen)
        anchors = Array((open.isEmpty ? kept + others : open).prefix(count))
        // One dual-stack home relay admits peers of either IP version.
        guard !anchors.isEmpty, !anchors.contains(where: { $0.otherFamilyAddress != nil }),
            let dualStack = open.first(where: { $0.otherFamilyAddress != nil })
        else { return }
        anchors[anchors.count - 1] = dualStack
    }

    /// This node's home relays as its signed record lists them, with an address of each IP version
    /// if possible.
    private var announcedAnchors: [Reach.Anchor] {
        var listed = anchors.map { Reach.Anchor($0.id, at: $0.address) }
        guard let index = anchors.lastIndex(where: { $0.otherFamilyAddress != nil }),
            let address = anchors[index].otherFamilyAddress,
            !anchors.contains(where: {
                $0.address.isIPv4 == address.isIPv4 && !$0.address.isPrivate
            })
        else { return listed }
        if listed.count == Limits.anchorCount { listed.remove(at: index) }
        return listed + [Reach.Anchor(anchors[index].id, at: address)]
    }

    /// The idle time after which a home relay is sent a keepalive, based on the measured NAT
    /// timeout.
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

    /// Whether to request a relay circuit to a peer now, which is false if one was requested too
    /// recently. If true, the request is recorded.
    public mutating func wantsChannel(to peer: NodeID, isUrgent: Bool, at now: Instant) -> Bool {
        guard !asked.contains(peer, at: now) else { return false }
        let rest =
            isUrgent
            ? ReachabilitySettings.channelAskInterval : ReachabilitySettings.calmChannelAskInterval
        asked.insert(peer, until: now + rest)
        wanted.insert(peer, until: now + ReachabilitySettings.channelWait)
        return true
    }

    /// The peers to which this node recently requested a relay circuit.
    public func wantedPeers(at now: Instant) -> [NodeID] { wanted.members(at: now) }

    /// Whether this node recently requested a relay circuit to the peer.
    public func isWanted(_ peer: NodeID, at now: Instant) -> Bool { wanted.contains(peer, at: now) }

    /// Charges a peer's request for a relay circuit to its rate limit. Returns whether the request
    /// may be served.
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
