package import Identity
package import Primitives

/// Decides whether a node needs a relay circuit to reach a peer, and whom it asks to open one.
package struct CircuitPlanner: Sendable {
    /// The nodes to contact in one attempt to get a relay circuit to a peer.
    package struct Plan: Hashable, Sendable {
        /// The connected peers that are asked to open a relay circuit.
        package let helpers: [NodeID]
        /// The addresses of the target peer's home relays, which must be contacted before they can
        /// be asked for a relay circuit.
        package let homeRelays: [PeerAddress]
    }

    private let target: NodeRecord
    /// Whether dialing the target peer directly has failed, now or recently.
    private let hasDirectFailed: Bool

    /// Creates the relay circuit planner for a peer that is being dialed or has gone silent.
    ///
    /// - Parameters:
    ///   - dialTryCount: The number of handshake attempts that the peer has not answered.
    ///   - hasRelayedPath: Whether a volunteer relay has recently connected this node with the
    ///     peer.
    package init(to target: NodeRecord, dialTryCount: Int, hasRelayedPath: Bool) {
        self.target = target
        hasDirectFailed = dialTryCount > NodeSettings.directTryCount || hasRelayedPath
    }

    /// Whether a relay may help to reach a peer that is being dialed or has gone silent.
    ///
    /// A public node or one on the LAN is usually just far away or busy, so it gets two direct
    /// tries first. After those it may have lost its port mapping, have no IP version in common
    /// with this node, or be behind a host firewall or a container's NAT.
    package var needsCircuit: Bool {
        guard let reach = target.reach else { return false }
        if reach.isHidden { return true }
        if !reach.isOpen, target.addresses.contains(where: { !$0.isPrivate }) { return true }
        return hasDirectFailed && target.addresses.contains { !$0.isLoopback }
    }

    /// Chooses the connected peers to ask for a relay circuit. If none of them is one of the
    /// target's home relays, those are contacted too. Returns nil if nobody can help.
    ///
    /// Each circuit costs all three nodes some packets, so several peers are asked at once only if
    /// the connection is urgent or an earlier attempt failed.
    package func plan(own: NodeID, peers: [DirectPeer], isUrgent: Bool, isRepeated: Bool) -> Plan? {
        let anchors = target.reach?.anchors ?? []
        let askedCount = isUrgent || isRepeated ? Int.max : 1
        let helpers = Array(helpers(among: peers).prefix(askedCount))
        guard !helpers.isEmpty || !anchors.isEmpty else { return nil }
        guard isRepeated || !helpers.contains(where: isHomeRelay) else {
            return Plan(helpers: helpers, homeRelays: [])
        }
        let others = anchors.filter { !$0.isOf(own) && !helpers.contains(where: $0.isOf) }
        return Plan(helpers: helpers, homeRelays: others.prefix(askedCount).map(\.address))
    }

    /// Ranks the peers that may have a session with the target of a relay circuit: its home relays,
    /// then gossip links, then peers that relay without a tight limit. While the target may still
    /// answer directly, only peers on the internet can know more than this node.
    private func helpers(among peers: [DirectPeer]) -> [NodeID] {
        let asksLAN = target.isHidden || hasDirectFailed
        let able = peers.filter { peer in
            peer.id != target.id && peer.record.reach != nil && !peer.record.isTransient
                && (asksLAN || !peer.address.isPrivate || peer.address.isLoopback)
        }
        func rank(_ peer: DirectPeer) -> Int {
            if isHomeRelay(peer.id) { return 0 }
            if peer.isGossipLink { return 1 }
            return peer.address.isPrivate || peer.record.reach?.isRelay == true ? 2 : 3
        }
        let ranked = able.map { (rank($0), $0.id) }.sorted { $0 < $1 }
        return ranked.prefix(Limits.channelHelperCount).map(\.1)
    }

    private func isHomeRelay(_ peer: NodeID) -> Bool {
        target.reach?.anchors.contains { $0.isOf(peer) } ?? false
    }
}
