internal import Gossip
internal import Identity
internal import Kademlia
import Pipelines
public import Primitives
internal import Reachability
internal import Sessions

/// NAT traversal: reaches peers behind NAT through relay circuits at common peers, and opens such
/// circuits for others (see reachability in Protocol.md).
extension Node {
    /// Whether traffic to a peer goes through a relay.
    public func isRelayed(_ peer: NodeID) -> Bool { sessions.isRelayed(peer) }
    /// The keep-alive interval for home relays, derived from the measured NAT mapping timeout.
    public var keepAliveInterval: Interval { reachability.keepAliveInterval }
    /// A peer's address, if there is a session with it.
    public func address(of peer: NodeID) -> PeerAddress? { sessions.address(of: peer) }

    // MARK: requesting circuits

    /// Asks other nodes to open a relay circuit to a peer, if it can't be reached directly.
    mutating func askForChannel(to record: NodeRecord, at now: Instant, into outbox: inout Outbox) {
        let planner = CircuitPlanner(
            to: record, dialTryCount: sessions.dialTryCount(to: record.id),
            hasRelayedPath: sessions.hasRelayedPath(to: record.id))
        guard record.id != id, !isLeaving, planner.needsCircuit else { return }
        let isRepeated = reachability.isWanted(record.id, at: now)
        let isUrgent =
            isTransient || stageCount > 0 || !router.isEmpty || kademlia.hasUrgentLookup
            || gossip.activePeers.contains(record.id)
        let plan = planner.plan(
            own: id, peers: directPeers, isUrgent: isUrgent, isRepeated: isRepeated)
        guard let plan, reachability.wantsChannel(to: record.id, isUrgent: isUrgent, at: now) else {
            return
        }
        directory.learn(record)
        for helper in plan.helpers { outgoing.send(.openChannel(target: record.id), to: helper) }
        for address in plan.homeRelays {
            sessions.inquire(address, isHearsay: true, at: now, into: &outbox)
        }
    }

    /// Keeps looking for a path to the silent stages of this node's requests. The first circuit is
    /// useless if the stage's router gets its new address only later.
    mutating func seekSilentStages(at now: Instant, into outbox: inout Outbox) {
        for stage in router.ids.flatMap({ pipelines.client.silentStages(of: $0) }) {
            guard let record = knownRecord(of: stage.node) else { continue }
            askForChannel(to: record, at: now, into: &outbox)
        }
    }

    /// Starts a handshake with a peer unless there is a session. If the peer is behind NAT, a relay
    /// circuit is requested at once.
    mutating func dial(_ record: NodeRecord, at now: Instant, into outbox: inout Outbox) {
        sessions.connect(to: record, address: nil, at: now, into: &outbox)
        if record.isHidden, !sessions.isEstablished(record.id) {
            askForChannel(to: record, at: now, into: &outbox)
        }
    }

    /// Asks a newly connected peer for relay circuits to any nodes that are still being dialed and
    /// use it as their home relay.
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

    /// Opens a relay circuit through this node between two peers. The circuit is short-lived unless
    /// this node volunteers as a relay or the requester is on this computer or the local network.
    private mutating func openChannel(from asker: NodeID, to target: NodeID, at now: Instant) {
        guard !isTransient, reachability.allows(asker, at: now),
            let asking = sessions.directPeer(asker), let asked = sessions.directPeer(target),
            asked.record.reach != nil
        else { return }
        let isBrief = record.reach?.isRelay != true && !asking.address.isPrivate
        guard
            let numbers = sessions.openChannel(from: asker, to: target, isBrief: isBrief, at: now)
        else { return }
        outgoing.send(asking.introduction(number: numbers.peer, wasAsked: false), to: target)
        outgoing.send(asked.introduction(number: numbers.asker, wasAsked: true), to: asker)
    }

    private mutating func use(
        _ end: ChannelEnd, of relay: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard end.record.id != id,
            end.wasAsked
                ? reachability.isWanted(end.record.id, at: now)
                : reachability.allows(relay, at: now),
            knownRecord(of: end.record.id)?.encoded == end.record.encoded
                || settings.isAuthentic(end.record)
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
        let peers = directPeers
        reachability.chooseAnchors(among: peers, isInFleet: isInFleet, isMetered: isLineSpared)
        if record.isHidden { reachability.noteFailedPunches(sessions.failedPunchCount) }
        publishAddresses(at: now)
        guard record.isHidden || record.reach?.anchors.isEmpty == false else { return }
        // A stage that hears from nobody may have a new public address, which its relays must
        // learn.
        let isCutOff =
            stageCount > 0 && now.since(sessions.lastHeardAt) >= NodeSettings.stageSilenceTime
        reachability.sendKeepAlives(over: sessions, isCutOff: isCutOff, at: now, into: &outgoing)
        // Probes pass an open port whatever the NAT's timeout is.
        guard record.isHidden else { return }
        // A metered node serves nobody, so frequent keep-alives would only cost its owner.
        if !isLineSpared {
            reachability.probeShortTimeout(over: sessions, at: now, into: &outgoing)
        }
        reachability.measureMappingLife(
            over: sessions, with: peers, random: &random, at: now, into: &outgoing)
    }
}
