public import Identity
public import Primitives

/// Admission control for a fleet (a private mesh). Both handshake messages start with proof of
/// membership, and a session ends when the peer's certificate is no longer valid.
extension SessionCore {
    /// The proof of fleet membership that starts this node's handshake payloads; empty outside a
    /// fleet.
    func ownPass(for peer: NodeRecord) -> [UInt8] {
        guard let admission = context.admission else { return [] }
        return peer.capabilities.contains(.keepsMemberList)
            ? admission.sponsoredPass : admission.pass
    }

    /// The sizes that the proof of fleet membership in a peer's handshake may have.
    var passByteCounts: [Int] { context.admission?.passByteCounts ?? [0] }

    /// This node's fleet membership and its checks of other members; nil outside a fleet. After a
    /// revocation, sessions last until `endUnauthorizedSessions`, so that peers can be told first.
    public var admission: FleetAdmission? {
        get { context.admission }
        set { context.admission = newValue }
    }

    /// Replaces the fleet certificate of a connected peer, if this is a valid renewal of it.
    public mutating func renew(_ renewed: Certificate, of peer: NodeID) {
        guard let slot = sessions.slot(of: peer), let old = certificate(of: peer),
            renewed.renews(old), context.admission?.accepts(renewed) == true
        else { return }
        sessions.entries[slot].pass?.certificate = renewed
    }

    /// The fleet's revocation lists that this node enforces; empty outside a fleet.
    public var revocations: RevocationHistory {
        context.admission?.revocations ?? RevocationHistory()
    }

    /// The fleet membership certificate with which a connected peer was admitted.
    public func certificate(of peer: NodeID) -> Certificate? { pass(of: peer)?.certificate }

    public func pass(of peer: NodeID) -> FleetAdmission.Pass? {
        isEstablished(peer) ? sessions.slot(of: peer).flatMap { sessions.entries[$0].pass } : nil
    }

    /// Sets the wall-clock time against which fleet certificates are checked, and ends sessions
    /// with peers whose certificates are no longer valid.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        context.admission?.calendarSeconds = seconds
        endUnauthorizedSessions(at: now, into: &outbox)
    }

    /// Ends the sessions with fleet members that are revoked or whose certificates have expired.
    public mutating func endUnauthorizedSessions(at now: Instant, into outbox: inout Outbox) {
        guard let admission = context.admission else { return }
        for slot in sessions.slots {
            guard let pass = sessions.entries[slot].pass,
                !admission.holds(pass, for: sessions.entries[slot].id)
            else { continue }
            end(slot, .protocolViolation, notifiesPeer: true, at: now, into: &outbox)
        }
    }
}
