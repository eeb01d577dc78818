internal import Accounting
internal import Circle
internal import Gossip
internal import Identity
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust

/// Gathers the facts from which `PeerPermissions` decides what a peer may have this node do, and
/// `TrustPolicy` which peers may compute for it.
extension Node {
    /// Sets the wall-clock time, in seconds since 1970, for state that outlives the process.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        guard seconds != verifier.policy.calendarSeconds else { return }
        verifier.setCalendar(seconds: seconds)
        stock.unixSeconds = seconds
        accounting.journal.today = CalendarDay(unixSeconds: seconds)
        // The policy may have changed, and so may the days on which it lists this member.
        verdicts.setGateway(
            isTransient && !settings.isObserver && accounting.journal.isPaying && !isAlone,
            isServer: settings.trust.isServer, at: now)
        sessions.setCalendar(seconds: seconds, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    var permissions: PeerPermissions {
        var permissions = settings.permissions(hasPolicy: policy != nil)
        (permissions.presence, permissions.isInFleet) = (announcedPresence, isInFleet)
        permissions.isMetered = record.isMetered
        return permissions
    }

    func relation(to peer: NodeID) -> PeerRelation {
        var relation = verifier.policy.relation(
            to: peer, at: sessions.directAddress(of: peer), ownAddresses: record.addresses,
            isOnInternet: sessions.hasMetStrangers)
        relation.isInCircle = circle.contains(peer)
        relation.isOwner = hosting.owners.contains(peer)
        if relation.isInCircle, settings.circle.isHome,
            let address = sessions.directAddress(of: peer)
        {
            relation.isNearby = Proximity(of: address, from: record.addresses) <= .subnet
        }
        return relation
    }

    func permits(_ action: PeerAction, by peer: NodeID) -> Bool {
        permissions.refusal(of: action, by: relation(to: peer)) == nil
    }

    /// Whether a peer's results are subject to checks on a second chain, and its reputation affects
    /// chain selection.
    func isStranger(_ peer: NodeID) -> Bool { !permits(.skipChecks, by: peer) }

    /// The members of a request's chain that are not explicitly trusted.
    func strangers(in id: RequestID) -> [Party] {
        pipelines.client.chain(of: id).map(\.node).filter { !verifier.policy.isTrusted($0) }
            .map { party(of: $0, knownRecord(of: $0)) }
    }

    /// Identifies a peer together with its IP network. Until there is a session, the address comes
    /// from the peer's record.
    func party(of peer: NodeID, _ record: NodeRecord?) -> Party {
        Party(peer, at: sessions.address(of: peer) ?? record?.addresses.first)
    }

    /// Whether a peer is in the region to which the owner restricts requests, judging only by the
    /// fleet certificate from its handshake.
    func isInRegion(_ peer: NodeID) -> Bool {
        guard let region = settings.trust.region, peer != id else { return true }
        return sessions.certificate(of: peer)?.region == region
    }

    /// Contacts the holders that claim to be in the region to which requests are restricted, to
    /// obtain the fleet certificates that prove it.
    mutating func meetRegion(for request: RoutedRequest, at now: Instant) {
        guard let region = settings.trust.region else { return }
        let unmet = holders(of: request.model, at: now).candidates.map(\.id).filter {
            !sessions.isKnown($0) && knownRecord(of: $0)?.region == region
        }
        for peer in unmet.prefix(NodeSettings.spareAskCountOfAll) {
            gossip.askOwnState(of: peer, into: &outgoing)
        }
    }
}
