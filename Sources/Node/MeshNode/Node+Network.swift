internal import Gossip
internal import Identity
internal import Kademlia
internal import Pipelines
public import Primitives
internal import Reachability
internal import Rendezvous
internal import Sessions
internal import Wire

/// Tracks the node's addresses, from local network changes and from what peers observe, and
/// measures its uplink.
extension Node {
    /// Reports that the machine's addresses changed, as with another Wi-Fi network, a new DHCP
    /// lease or a VPN. Peers are notified at once, and see the new source address.
    public mutating func networkChanged(
        to addresses: [PeerAddress], at now: Instant, into outbox: inout Outbox
    ) {
        reachability.networkChanged(to: addresses)
        sessions.forgetUplink()
        uplink = UplinkMonitor()
        publishAddresses(at: now)
        sessions.showPath(at: now, into: &outbox)
        gossip.networkChanged(at: now)
        rendezvous.networkChanged(at: now)
        directory.networkChanged(
            needsPeers: sessions.establishedPeers.isEmpty && !isLeaving, at: now)
        fireOwn(at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Sets whether the node talks only to processes on its own computer.
    public mutating func setSecluded(_ isSecluded: Bool, at now: Instant, into outbox: inout Outbox)
    {
        guard exchange(&self.isSecluded, with: isSecluded) != isSecluded else { return }
        for peer in sessions.establishedPeers where isSecluded {
            if let address = sessions.directAddress(of: peer), reachability.isOnThisHost(address) {
                continue
            }
            sessions.close(peer, reason: .left, at: now, into: &outbox)
            handle(.closed(peer, .left), at: now, into: &outbox)
            settle(at: now, into: &outbox)
        }
    }

    /// Reports the external address of the router's port mapping, or nil if the mapping is gone.
    public mutating func portMapped(
        to address: PeerAddress?, at now: Instant, into outbox: inout Outbox
    ) {
        reachability.map(to: address)
        publishAddresses(at: now)
        settle(at: now, into: &outbox)
    }

    /// Reports the address at which the host of the node's virtual machine forwards its port. If it
    /// is new, peers have to learn where the node's packets now come from.
    public mutating func hostMoved(
        to address: PeerAddress?, at now: Instant, into outbox: inout Outbox
    ) {
        reachability.setHostAddress(address)
        publishAddresses(at: now)
        sessions.showPath(at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Whether another computer on the local network has dialed the node.
    public var wasDialedLocally: Bool { reachability.wasDialedLocally }

    /// A counter that increases whenever peers' observations suggest that the local router has lost
    /// or moved the node's port mapping. The driver then renews the mapping.
    public var portMappingDoubtCount: Int {
        reachability.portMappingDoubtCount + rendezvous.arrivalCount
    }

    /// Whether the node has bootstrap peers on the internet, but hears from nobody there. A
    /// firewall that drops UDP looks like this.
    public var isCutOffFromInternet: Bool {
        directory.isInternetSilent
            && !sessions.establishedPeers.contains { sessions.address(of: $0)?.isPrivate == false }
    }

    /// Records the address at which a peer sees this node.
    mutating func observed(_ address: PeerAddress, by voter: NodeID, at now: Instant) {
        // A relayed peer only repeats what the relay sees.
        guard !isTransient, let origin = sessions.directAddress(of: voter) else { return }
        reachability.observed(address, by: voter, from: origin, at: now)
        adoptAgreedAddress(at: now)
        // A code that is printed right after joining must name the relay.
        if isInFleet, origin.isPrivate, !origin.isLoopback, !reachability.isLocal(address) {
            reachability.chooseAnchors(among: directPeers, isInFleet: true, isMetered: isLineSpared)
        }
        publishAddresses(at: now)
    }

    mutating func adoptAgreedAddress(at now: Instant) {
        guard let address = reachability.takeAgreed(peers: sessions.knownPeers, at: now) else {
            return
        }
        note(.addressLearned(address))
        publishAddresses(at: now)
    }

    /// Signs a new record if the node's addresses or reachability have changed. A different order
    /// of addresses is not a change.
    mutating func publishAddresses(at now: Instant) {
        let addresses = reachability.addresses
        reachability.judge(isVolunteer: settings.isRelay && !isLineSpared, at: now)
        guard Set(addresses) != Set(record.addresses) || reachability.reach != record.reach else {
            return
        }
        changeRecord(addresses: addresses, at: now)
    }

    /// Uploads a probe to measure the node's uplink if that is due, and publishes the measured rate
    /// and packet loss in the node's record.
    mutating func tendUplink(at now: Instant) {
        guard !isTransient, !isLeaving, catalog.hasLoadedLayers else { return }
        if uplink.wantsProbe(at: now), !record.isMetered, presence == .idle, stageCount == 0,
            let peer = UplinkMonitor.probeReceiver(among: directPeers)
        {
            uplink.probed(at: now)
            sessions.forgetUplink()
            return outgoing.send(
                UplinkMonitor.probe(seed: now.nanoseconds), to: peer, priority: .bulk)
        }
        uplink.noteTraffic(sentByteCount: sessions.counters.bytesSent, at: now)
        let (rate, loss) = (sessions.uplinkRate, sessions.uplinkLossPerMillion)
        if uplink.update(rate: rate, lossPerMillion: loss, at: now) {
            changeRecord(addresses: record.addresses, at: now)
        }
    }

    /// Sets whether the connection is metered and should be spared, regardless of presence. Peers
    /// are notified, or they would keep probing at the usual rate.
    public mutating func setLine(
        isSpared: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        if isSpared != isLineSpared {
            isLineSpared = isSpared
            changeRecord(addresses: record.addresses, at: now)
        }
        settle(at: now, into: &outbox)
    }

    mutating func changeRecord(addresses: [PeerAddress], at now: Instant) {
        var flags = settings.recordFlags
        if isLineSpared { flags.insert(.metered) }
        record = NodeRecord(
            keys: keys, sequence: record.sequence + 1, addresses: addresses, flags: flags,
            region: settings.region, reach: reachability.reach, uplink: uplink.claim,
            software: settings.software, capabilities: settings.capabilities,
            cacheByteCount: settings.cacheByteCount)
        sessions.update(record: record)
        kademlia.update(record: record)
        gossip.update(record: record, at: now, into: &outgoing)
        pipelines.client.update(record: record)
        stateChanged = true
    }
}
