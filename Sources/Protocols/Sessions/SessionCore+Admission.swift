public import Identity
public import Primitives

/// Admission control for a fleet (a private mesh). Both handshake messages start with proof of
/// membership, and a session ends when the peer's certificate is no longer valid.
extension SessionCore {
    /// The proof of fleet membership that starts this node's handshake payloads; empty outside a
    /// fleet.
    var pass: [UInt8] { context.door?.pass ?? [] }

    /// The sizes that the proof of fleet membership in a peer's handshake may have.
    var passByteCounts: [Int] { context.door == nil ? [0] : FleetAdmission.passByteCounts }

    /// This node's fleet membership and its checks of other members; nil outside a fleet.
    public var door: FleetAdmission? { context.door }

    /// Presents a renewed fleet certificate in all later handshakes, if it is a valid renewal.
    public mutating func renew(_ certificate: Certificate) { context.door?.renew(certificate) }

    /// Replaces the fleet certificate of a connected peer, if this is a valid renewal of it.
    public mutating func renew(_ renewed: Certificate, of peer: NodeID) {
        guard let slot = sessions.slot(of: peer), let old = certificate(of: peer),
            renewed.renews(old), context.door?.accepts(renewed) == true
        else { return }
        sessions.entries[slot].certificate = renewed
    }

    /// The fleet's revocation lists that this node enforces; empty outside a fleet.
    public var revocations: RevocationHistory { context.door?.revocations ?? RevocationHistory() }

    /// The fleet membership certificate with which a connected peer was admitted.
    public func certificate(of peer: NodeID) -> Certificate? {
        isEstablished(peer)
            ? sessions.slot(of: peer).flatMap { sessions.entries[$0].certificate } : nil
    }

    /// Sets the wall-clock time against which fleet certificates are checked, and ends sessions
    /// with peers whose certificates are no longer valid.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        context.door?.calendarSeconds = seconds
        shutOut(at: now, into: &outbox)
    }

    /// Adopts a list of revoked fleet members, and returns true if it was new. Their sessions last
    /// until `shutOut`, so that they can be told first.
    public mutating func take(_ list: Revocations) -> Bool { context.door?.take(list) == true }

    /// Ends the sessions with fleet members that are revoked or whose certificates have expired.
    public mutating func shutOut(at now: Instant, into outbox: inout Outbox) {
        guard let door = context.door else { return }
        for slot in sessions.slots {
            guard let certificate = sessions.entries[slot].certificate,
                !door.holds(certificate, for: sessions.entries[slot].id)
            else { continue }
            end(slot, .protocolViolation, tellsPeer: true, at: now, into: &outbox)
        }
    }
}
