public import Identity
public import Primitives

/// A peer that could be an anchor: this node called it, and it relays or at least introduces.
public struct RelayCandidate: Sendable {
    public var id: NodeID
    public var address: PeerAddress
    /// Whether strangers reach it, as it says.
    public var isOpen: Bool
    /// Whether there is a link with it anyway.
    public var isLink: Bool
    /// Where it is publicly reachable in the other IP version than that of `address`.
    public var otherFamilyAddress: PeerAddress?

    /// - Parameter address: of the session with the record's owner.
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

/// How others reach this node: its addresses, what its router does with its packets, and who opens
/// channels to it (Protocol.md, "Reachability").
public struct ReachabilityCore: Sendable {
    /// How a peer sees this node.
    private struct Mapping: Sendable {
        var voter: NodeID
        var address: PeerAddress
        /// Whether it is an address of this machine: no router translates it.
        var isOwn: Bool
    }

    private(set) var own: OwnAddresses
    private var votes = AddressVotes()
    private var mappings: [Mapping] = []
    /// When a stranger last called, over IPv4 and IPv6.
    private var calledAt: (ipv4: Instant?, ipv6: Instant?) = (nil, nil)
    private var strangers = ExpiringSet<NodeID>(limit: Limits.mappingCount)
    /// Since when there are peers on the internet.
    private var outsideSince: Instant?
    private var anchors: [RelayCandidate] = []
    /// What the record says of it.
    public private(set) var reach = Reach()
    private var reachChangedAt = Instant.origin
    /// Peers for whom channels are waited for, and for whom none is asked again so soon.
    private var wanted = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)
    private var asked = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)
    private var askers = OrderedTable<NodeID, TokenBucket>()
    public var mappingLife = MappingTimeoutProbe()
    public var shortTimeout = ShortTimeoutProbe()
    /// Peers that needed a relay since the last unsolicited handshake, although a port seemed open.
    private var failedDiallers: [NodeID] = []
    /// Rises whenever the router seems to have lost or moved the port mapping.
    public private(set) var portMappingDoubtCount = 0
    /// Peers that measure their routers, until they are to be knocked at.
    private var knocks = ExpiringSet<NodeID>(limit: Limits.channelMarkCount)

    /// - Parameters:
    ///   - local: the machine's addresses, the likeliest first.
    ///   - advertised: what the owner says instead of all that peers could find out.
    public init(local: [PeerAddress], advertised: [PeerAddress]) {
        own = OwnAddresses(local: local, advertised: advertised)
    }

    // MARK: addresses

    /// What the record says.
    public var addresses: [PeerAddress] { own.told }
    public func isLocal(_ address: PeerAddress) -> Bool { own.isLocal(address) }

    /// The machine has other addresses: what peers saw before is no longer so.
    public mutating func networkChanged(to addresses: [PeerAddress]) {
        guard own.change(to: addresses) else { return }
        (votes, mappingLife, shortTimeout) = (
            AddressVotes(), MappingTimeoutProbe(), ShortTimeoutProbe()
        )
        (mappings, anchors, calledAt, outsideSince) = ([], [], (nil, nil), nil)
    }

    /// The router forwards an address to this node, or no longer does.
    public mutating func map(to address: PeerAddress?) {
        if address == nil, own.mapped != nil { calledAt.ipv4 = nil }
        own.map(to: address)
    }

    /// A peer says how it sees this node. One word is enough for an address that the machine has,
    /// and for one at which a stranger has reached it; of others outside several must agree, and
    /// who is on this very machine knows nothing of them.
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

    /// An address outside that enough peers agree on by now; it is among the addresses then.
    public mutating func takeAgreed(peers: [NodeID], at now: Instant) -> PeerAddress? {
        // One word is enough for others to try a published or forwarded port.
        let address = votes.takeAgreed(
            beside: own.told, trustsCallers: !own.hasOutside, peers: peers, at: now)
        guard let address else { return nil }
        own.learn(address) { [votes] in votes.count(for: $0) }
        return address
    }

    // MARK: access

    /// A host that this node had not called has called it.
    public mutating func called(by peer: NodeID, from origin: PeerAddress, at now: Instant) {
        strangers.insert(peer, until: now + .seconds(10))
        guard !origin.isPrivate else { return }
        if origin.isIPv4 { calledAt.ipv4 = now } else { calledAt.ipv6 = now }
        failedDiallers = []
    }

    /// A relay introduces a peer whose own handshake has not arrived. If the port that it dialled
    /// was open, it may have closed: routers reboot, and owners remove forwards.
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

    /// Notes the port that a peer on the internet sees; the last word of each counts.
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
        // Without a router between them strangers may only not have come yet.
        if seen.allSatisfy(\.isOwn) {
            return now.since(outsideSince) < ReachabilitySettings.strangerWait ? .unknown : .steady
        }
        let most = seen.map { one in seen.count { $0.address == one.address } }.max() ?? 0
        return seen.count == 1 || 2 * most > seen.count ? .steady : .hard
    }

    /// Judges anew how others reach this node. Peers hear of each change of `reach`: what doesn't
    /// keep them from reaching it waits until the last one is some time ago.
    ///
    /// - Parameter isVolunteer: whether the node would relay for others.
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

    // MARK: anchors

    /// Chooses peers that open channels to this node. Those that it has stay as long as they can;
    /// open ones come first, then those with which there is a link anyway.
    public mutating func chooseAnchors(among candidates: [RelayCandidate], count: Int) {
        let kept = anchors.compactMap { old in candidates.first { $0.id == old.id } }
        let others = candidates.filter { one in !kept.contains { $0.id == one.id } }.sorted {
            ($0.isOpen ? 0 : 1, $0.isLink ? 0 : 1, $0.id)
                < ($1.isOpen ? 0 : 1, $1.isLink ? 0 : 1, $1.id)
        }
        // Of a peer that doesn't know yet whether strangers reach it, nothing is sure.
        let open = (kept + others).filter(\.isOpen)
        anchors = Array(
            (open.isEmpty ? kept + others : open).prefix(min(count, Limits.anchorCount)))
        // One dual-stack anchor lets peers of either IP version in.
        guard !anchors.isEmpty, !anchors.contains(where: { $0.otherFamilyAddress != nil }),
            let dualStack = open.first(where: { $0.otherFamilyAddress != nil })
        else { return }
        anchors[anchors.count - 1] = dualStack
    }

    /// The anchors as the record lists them, with an address of each IP version if possible.
    private var announcedAnchors: [Reach.Anchor] {
        var listed = anchors.map { Reach.Anchor($0.id, at: $0.address) }
        guard let index = anchors.lastIndex(where: { $0.otherFamilyAddress != nil }),
            let address = anchors[index].otherFamilyAddress,
            !anchors.contains(where: { $0.address.isIPv4 == address.isIPv4 })
        else { return listed }
        if listed.count == Limits.anchorCount { listed.remove(at: index) }
        return listed + [Reach.Anchor(anchors[index].id, at: address)]
    }

    /// The idle time after which an anchor gets a keep-alive.
    public var keepAliveInterval: Interval {
        shortTimeout.isTimeoutShort
            ? ReachabilitySettings.shortKeepAliveInterval : mappingLife.keepAliveInterval
    }

    public var anchorIDs: [NodeID] { anchors.map(\.id) }

    /// A peer asks for a packet after some time.
    public mutating func knock(at peer: NodeID, when moment: Instant) {
        knocks.insert(peer, until: moment)
    }

    public mutating func takeDueKnocks(at now: Instant) -> [NodeID] {
        knocks.removeExpired(at: now)
    }

    // MARK: channels

    /// Whether a channel to a peer is to be asked for now.
    public mutating func wantsChannel(to peer: NodeID, isUrgent: Bool, at now: Instant) -> Bool {
        guard !asked.contains(peer, at: now) else { return false }
        let rest =
            isUrgent
            ? ReachabilitySettings.channelAskInterval : ReachabilitySettings.calmChannelAskInterval
        asked.insert(peer, until: now + rest)
        wanted.insert(peer, until: now + ReachabilitySettings.channelWait)
        return true
    }

    /// Peers to whom no channel has been opened yet.
    public func wantedPeers(at now: Instant) -> [NodeID] { wanted.members(at: now) }

    /// Whether a channel that a relay has opened was asked for.
    public func isWanted(_ peer: NodeID, at now: Instant) -> Bool { wanted.contains(peer, at: now) }

    /// Whether this node opens one more channel for a peer.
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

    /// Where a peer may be reached without a relay: where the relay sees it, and what its record
    /// says. Private addresses only where both are seen at one address, and so in one network.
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
