internal import Gossip
internal import Identity
internal import Kademlia
public import Primitives
internal import Reachability
internal import Sessions

/// NAT traversal: reaches peers behind NAT through relay circuits at common peers, and opens such
/// circuits for others (see reachability in Protocol.md).
extension Node {
    // MARK: requesting circuits

    /// Asks peers that may know the target to open a relay circuit to it. If none of them is one of
    /// the target's home relays, those are contacted too.
    ///
    /// Each circuit costs all three nodes some packets, so several peers are asked at once only if
    /// the connection is urgent or an earlier attempt failed.
    mutating func askForChannel(to record: NodeRecord, at now: Instant, into outbox: inout Outbox) {
        guard let reach = record.reach, record.id != id, !isLeaving, needsChannel(to: record) else {
            return
        }
        let isRepeated = reachability.isWanted(record.id, at: now)
        let isUrgent =
            isTransient || stageCount > 0 || !router.isEmpty || kademlia.hasUrgentLookup
            || gossip.activePeers.contains(record.id)
        let askedCount = isUrgent || isRepeated ? Int.max : 1
        let helpers = helpers(to: record).prefix(askedCount)
        let isAnchorHere = helpers.contains { helper in reach.anchors.contains { $0.isOf(helper) } }
        guard !helpers.isEmpty || !reach.anchors.isEmpty,
            reachability.wantsChannel(to: record.id, isUrgent: isUrgent, at: now)
        else { return }
        directory.learn(record)
        for helper in helpers { outgoing.send(.openChannel(target: record.id), to: helper) }
        guard !isAnchorHere || isRepeated else { return }
        let others = reach.anchors.filter { anchor in
            !anchor.isOf(id) && !helpers.contains(where: anchor.isOf)
        }
        for anchor in others.prefix(askedCount) {
            sessions.inquire(anchor.address, isHearsay: true, at: now, into: &outbox)
        }
    }

    /// Whether a relay may help with a peer that is being dialed or has gone silent.
    ///
    /// A public node or one on the LAN is usually just far away or busy, so it gets two direct
    /// tries first. After those it may have lost its port mapping, have no IP version in common
    /// with this node, or be behind a host firewall or a container's NAT.
    private func needsChannel(to record: NodeRecord) -> Bool {
        if record.isHidden { return true }
        let hasPublicAddress = record.addresses.contains { !$0.isPrivate }
        if hasPublicAddress, record.reach?.isOpen != true { return true }
        guard record.addresses.contains(where: { !$0.isLoopback }) else { return false }
        return sessions.dialTryCount(to: record.id) > NodeSettings.directTryCount
            || sessions.hasRelayedPath(to: record.id)
    }

    /// Starts a handshake unless there is a session, through a relay at once if one is needed.
    mutating func dial(_ record: NodeRecord, at now: Instant, into outbox: inout Outbox) {
        sessions.connect(to: record, address: nil, at: now, into: &outbox)
        if record.isHidden, !sessions.isEstablished(record.id) {
            askForChannel(to: record, at: now, into: &outbox)
        }
    }

    /// The peers that may have a session with a record's owner: its home relays, then gossip
    /// neighbors, then peers that relay without a tight limit. While the target may still answer
    /// directly, only peers on the internet can know more than this node.
    private func helpers(to record: NodeRecord) -> [NodeID] {
        let anchors = record.reach?.anchors ?? []
        let asksLAN =
            record.isHidden || sessions.dialTryCount(to: record.id) > NodeSettings.directTryCount
            || sessions.hasRelayedPath(to: record.id)
        let known = sessions.establishedPeers.filter { peer in
            guard peer != record.id, let address = sessions.directAddress(of: peer),
                let other = sessions.record(of: peer), other.reach != nil, !other.isTransient
            else { return false }
            return asksLAN || !address.isPrivate || address.isLoopback
        }
        let links = gossip.activePeers
        func rank(_ peer: NodeID) -> Int {
            if anchors.contains(where: { $0.isOf(peer) }) { return 0 }
            if links.contains(peer) { return 1 }
            let isOnLAN = sessions.directAddress(of: peer)?.isPrivate == true
            return isOnLAN || sessions.record(of: peer)?.reach?.isRelay == true ? 2 : 3
        }
        let ranked = known.map { (rank($0), $0) }.sorted { $0 < $1 }
        return ranked.prefix(Limits.channelHelperCount).map(\.1)
    }

    /// Requests circuits from a new peer if it is the home relay of a peer that is still being
    /// dialed.
    mutating func askForWantedChannels(of record: NodeRecord, at now: Instant) {
        for peer in reachability.wantedPeers(at: now) where !sessions.hasGoodPath(to: peer) {
            guard let anchors = knownRecord(of: peer)?.reach?.anchors,
                anchors.contains(where: { $0.isOf(record.id) })
            else { continue }
            outgoing.send(.openChannel(target: peer), to: record.id)
        }
    }

    // MARK: messages

    mutating func receiveChannelMessage(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard let message = try? ChannelMessage(decoding: bytes) else {
            counters.malformedChannelMessages += 1
            return
        }
        switch message {
        case .openChannel(let target): openChannel(from: peer, to: target, at: now)
        case .channelOpened(let end): use(end, of: peer, at: now, into: &outbox)
        case .keepAlive: break
        case .askKnock(let seconds):
            reachability.knock(at: peer, when: now + .seconds(Int(seconds)))
        }
    }

    /// Opens a circuit between two peers. The circuit is brief unless this node volunteers as a
    /// relay or the requester is on this computer or the local network.
    private mutating func openChannel(from asker: NodeID, to target: NodeID, at now: Instant) {
        guard !isTransient, reachability.allows(asker, at: now),
            let asking = sessions.record(of: asker), let asked = sessions.record(of: target),
            asked.reach != nil, let askerAddress = sessions.directAddress(of: asker),
            let targetAddress = sessions.directAddress(of: target)
        else { return }
        let isBrief = record.reach?.isRelay != true && !askerAddress.isPrivate
        guard
            let numbers = sessions.openChannel(from: asker, to: target, isBrief: isBrief, at: now)
        else { return }
        outgoing.send(
            .channelOpened(
                ChannelEnd(
                    wasAsked: false, number: numbers.peer, address: askerAddress, record: asking)),
            to: target)
        outgoing.send(
            .channelOpened(
                ChannelEnd(
                    wasAsked: true, number: numbers.asker, address: targetAddress, record: asked)),
            to: asker)
    }

    private mutating func use(
        _ end: ChannelEnd, of relay: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard end.record.id != id,
            end.wasAsked
                ? reachability.isWanted(end.record.id, at: now)
                : reachability.allows(relay, at: now),
            knownRecord(of: end.record.id)?.encoded == end.record.encoded
                || end.record.isAuthentic(
                    suite: settings.suite, puzzleBitCount: settings.puzzleBitCount)
        else { return }
        if !end.wasAsked, !sessions.isKnown(end.record.id) {
            reachability.missedDial(by: end.record.id, from: end.address, through: relay, at: now)
        }
        let isNear = end.address.isPrivate || sessions.address(of: relay)?.isPrivate == true
        sessions.use(
            RelayedPath(
                relay: relay, channel: end.number, record: end.record, outerAddress: end.address,
                directAddresses: reachability.directAddresses(of: end),
                isBrief: !isNear && sessions.record(of: relay)?.reach?.isRelay != true),
            at: now, into: &outbox)
    }

    // MARK: home relays

    /// Maintains sessions with a few publicly reachable peers, the home relays, and lists them in
    /// the node's record so that they can open circuits to this node.
    mutating func tendAnchors(at now: Instant, into outbox: inout Outbox) {
        guard !isTransient, !isLeaving else { return }
        for peer in reachability.takeDueKnocks(at: now) {
            sessions.knock(at: peer, now: now, into: &outbox)
        }
        let links = gossip.activePeers
        let candidates = sessions.establishedPeers.compactMap { peer -> RelayCandidate? in
            guard let address = sessions.directAddress(of: peer), !address.isPrivate,
                let record = sessions.record(of: peer), !record.isTransient, !record.isMetered,
                let reach = record.reach, !reach.isHidden
            else { return nil }
            return RelayCandidate(record, at: address, isLink: links.contains(peer))
        }
        let count = isLineSpared ? NodeSettings.meteredAnchorCount : Limits.anchorCount
        reachability.chooseAnchors(among: candidates, count: count)
        tellAddresses(at: now)
        guard record.isHidden || record.reach?.anchors.isEmpty == false else { return }
        for anchor in reachability.anchorIDs {
            let heardAt = sessions.heardAt(from: anchor) ?? now
            guard now.since(heardAt) >= reachability.keepAliveInterval else { continue }
            outgoing.send(.keepAlive, to: anchor)
        }
        // Probes pass an open port whatever the NAT's timeout is.
        guard record.isHidden else { return }
        // A metered node serves nobody, so frequent keep-alives would only cost its owner.
        if !isLineSpared { probeShortTimeout(at: now) }
        measureMappingLife(with: candidates, at: now)
    }

    private mutating func probeShortTimeout(at now: Instant) {
        guard let anchor = reachability.shortTimeout.anchor ?? reachability.anchorIDs.first,
            let wait = reachability.shortTimeout.advance(
                anchor: anchor, heardAt: sessions.heardAt(from: anchor),
                longestSilence: sessions.longestSilence(before: anchor), at: now)
        else { return }
        outgoing.send(.askKnock(seconds: UInt8(wait.seconds)), to: anchor)
    }

    /// Measures the NAT mapping timeout. Home relays and gossip neighbors can't assist, because
    /// their mappings must stay open.
    private mutating func measureMappingLife(with candidates: [RelayCandidate], at now: Instant) {
        if let helper = reachability.mappingLife.helper {
            reachability.mappingLife.look(
                heardAt: sessions.heardAt(from: helper),
                silence: sessions.longestSilence(before: helper), at: now)
        }
        guard reachability.mappingLife.wantsTrial(at: now) else { return }
        let anchors = reachability.anchorIDs
        let spare = candidates.filter { one in
            one.isOpen && !one.isLink && !anchors.contains(one.id)
                && sessions.heardAt(from: one.id).map { now.since($0) } ?? .zero
                    >= NodeSettings.helperSilence
        }
        guard !spare.isEmpty else { return }
        let helper = spare[random.below(spare.count)].id
        let wait = reachability.mappingLife.begin(with: helper, at: now)
        outgoing.send(.askKnock(seconds: UInt8(wait.seconds)), to: helper)
    }
}

extension MessageQueue {
    fileprivate mutating func send(_ message: ChannelMessage, to peer: NodeID) {
        send(message.encoded, to: peer, priority: .control)
    }
}

extension Node {
    /// Whether traffic to a peer goes through a relay.
    public func isRelayed(_ peer: NodeID) -> Bool { sessions.isRelayed(peer) }
    /// The keep-alive interval for home relays, derived from the measured NAT mapping timeout.
    public var keepAliveInterval: Interval { reachability.keepAliveInterval }
    /// A peer's address, if there is a session with it.
    public func address(of peer: NodeID) -> PeerAddress? { sessions.address(of: peer) }
}
