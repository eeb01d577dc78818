internal import Identity
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Wire

/// Supplies the `TrustPolicy` with what the sessions know about peers.
extension Node {
    /// Sets the wall-clock time, in seconds since 1970, for state that outlives the process.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        guard seconds != verifier.policy.calendarSeconds else { return }
        verifier.setCalendar(seconds: seconds)
        sessions.setCalendar(seconds: seconds, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Whether a peer is subject to checks and is chosen by its reputation.
    func isStranger(_ peer: NodeID) -> Bool {
        guard !verifier.policy.isTrusted(peer) else { return false }
        if verifier.policy.checksLocalPeers { return true }
        guard let address = sessions.directAddress(of: peer) else {
            return sessions.hasMetStrangers
        }
        // With IPv6, the computers on a home network have public addresses.
        return !address.isPrivate
            && (address.isIPv4 || !record.addresses.contains { $0.high == address.high })
    }

    /// The members of a request's chain that are not explicitly trusted.
    func strangers(in id: RequestID) -> [Party] {
        pipelines.client.chain(of: id).map(\.node).filter { !verifier.policy.isTrusted($0) }
            .map { party(of: $0) }
    }

    /// The candidates that the trust policy allows in a request.
    func vetted(_ candidates: [ChainCandidate], for request: RoutedRequest) -> [ChainCandidate] {
        let rivals = verifier.siblings(of: request.id).flatMap {
            $0.strangers + strangers(in: $0.id)
        }
        return verifier.policy.vet(
            candidates, for: request, rivals: rivals, party: { party(of: $0) },
            isStranger: { isStranger($0) })
    }

    /// A peer and its network. Until there is a session, the network comes from the peer's record.
    private func party(of peer: NodeID) -> Party {
        let claimed = knownRecord(of: peer)?.addresses.first
        return Party(peer, at: sessions.address(of: peer) ?? claimed)
    }
}
