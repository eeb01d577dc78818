internal import Gossip
internal import Identity
public import Primitives
internal import Reachability
internal import Sessions

/// Where this node is: changes of its machine's network, and what peers say of its address.
extension Node {
    /// Its machine has other addresses than before: another Wi-Fi, a new lease, a VPN. Peers hear
    /// of it at once, and see where packets come from now.
    public mutating func networkChanged(
        to addresses: [PeerAddress], at now: Instant, into outbox: inout Outbox
    ) {
        reachability.networkChanged(to: addresses)
        sessions.forgetUplink()
        uplink = UplinkMonitor()
        tellAddresses(at: now)
        sessions.showPath(at: now, into: &outbox)
        gossip.networkChanged(at: now)
        directory.networkChanged(
            needsPeers: sessions.establishedPeers.isEmpty && !isLeaving, at: now)
        fireOwn(at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// The router forwards an address to this node, as it was asked to, or no longer does.
    public mutating func portMapped(
        to address: PeerAddress?, at now: Instant, into outbox: inout Outbox
    ) {
        reachability.map(to: address)
        tellAddresses(at: now)
        settle(at: now, into: &outbox)
    }

    /// Rises whenever peers give reason to think that the router has lost or moved the port
    /// mapping. The shell then renews it.
    public var portMappingDoubtCount: Int { reachability.portMappingDoubtCount }

    /// Whether the node has bootstrap peers on the internet, but hears from nobody there. A
    /// firewall that drops UDP looks like this.
    public var isCutOffFromInternet: Bool {
        directory.isInternetSilent
            && !sessions.establishedPeers.contains { sessions.address(of: $0)?.isPrivate == false }
    }

    /// A peer says how it sees this node.
    mutating func observed(_ address: PeerAddress, by voter: NodeID, at now: Instant) {
        // A relayed peer only repeats what the relay sees.
        guard !isTransient, let origin = sessions.directAddress(of: voter) else { return }
        reachability.observed(address, by: voter, from: origin, at: now)
        adoptAgreedAddress(at: now)
        tellAddresses(at: now)
    }

    mutating func adoptAgreedAddress(at now: Instant) {
        guard let address = reachability.takeAgreed(peers: sessions.knownPeers, at: now) else {
            return
        }
        note(.addressLearned(address))
        tellAddresses(at: now)
    }

    /// Signs a new record where it would name others than the last one, or another way to reach
    /// them; the order of addresses alone is no news.
    mutating func tellAddresses(at now: Instant) {
        let told = reachability.addresses
        reachability.judge(isVolunteer: settings.isRelay && !isLineSpared, at: now)
        guard Set(told) != Set(record.addresses) || reachability.reach != record.reach else {
            return
        }
        changeRecord(addresses: told, at: now)
    }
}
