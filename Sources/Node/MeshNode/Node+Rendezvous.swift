internal import Gossip
internal import Identity
public import Primitives
internal import Reachability
internal import Rendezvous
internal import Sessions

/// Connects a node to the mainline DHT, in a curated swarm or if its fleet has turned rendezvous
/// on.
extension Node {
    /// Whether the mainline DHT responds, or nil while the node is not using it.
    public var isMainlineReachable: Bool? { rendezvous.isReachable }

    /// Whether the driver should resolve the mainline DHT's routers for `setMainlineRouters`.
    public var needsMainlineRouters: Bool { rendezvous.needsRouters }

    /// Nodes of the mainline DHT, which the driver keeps across restarts.
    public var mainlineContacts: [PeerAddress] {
        get { rendezvous.contacts }
        set { rendezvous.contacts = newValue }
    }

    public mutating func setMainlineRouters(_ addresses: [PeerAddress], at now: Instant) {
        rendezvous.setRouters(addresses, at: now)
    }

    mutating func tendRendezvous(at now: Instant, into outbox: inout Outbox) {
        for address in rendezvous.review(rendezvousSituation, at: now) {
            sessions.inquire(address, isHearsay: true, at: now, into: &outbox)
        }
    }

    /// Whether an unsolicited handshake is no proof yet that anyone can reach this node.
    func mayHaveInheritedHoles(at now: Instant) -> Bool {
        now < rendezvous.inheritsHolesUntil && rendezvousSituation != nil
            && !record.addresses.contains { $0.isIPv4 && !$0.isPrivate }
    }

    private var rendezvousSecret: Bytes32? {
        settings.curatedSwarm?.curator.raw
            ?? admission?.rendezvousSecret(
                of: id, policy: policy, invited: settings.rendezvousSecret)
    }

    private var rendezvousSituation: RendezvousCore.Situation? {
        guard !isTransient, !isLeaving, let secret = rendezvousSecret else { return nil }
        var situation = RendezvousCore.Situation(
            secret: secret, unixSeconds: stock.unixSeconds)
        situation.members = addressesInTouch
        situation.forwardedPort = reachability.forwardedAddress?.port
        // The estimate outlasts a partition, whereas neighbors don't.
        let count = isAlone ? 1 : gossip.known.count + 1
        situation.nodeCount =
            count < NodeSettings.largeNeighborhoodCount ? count : max(count, nodeCountEstimate)
        (situation.isPublic, situation.isMetered) = (record.reach?.ipv4 == .open, record.isMetered)
        situation.hasDistantPeer = sessions.establishedPeers.contains {
            sessions.directAddress(of: $0)?.isPrivate == false
        }
        return situation
    }
}
