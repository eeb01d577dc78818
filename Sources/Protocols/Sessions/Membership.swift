public import Identity
public import Primitives

/// Fleet admission control. Both handshake messages start with a pass, and a session ends when the
/// peer's certificate is no longer valid.
extension SessionCore {
    /// The prefix of this node's handshake payloads; empty outside a fleet.
    var pass: [UInt8] { context.door?.pass ?? [] }

    public var revocations: Revocations? { context.door?.revocations }

    /// The certificate with which a connected peer was admitted.
    public func certificate(of peer: NodeID) -> Certificate? {
        isEstablished(peer)
            ? sessions.slot(of: peer).flatMap { sessions.entries[$0].certificate } : nil
    }

    /// Sets the wall-clock time, and ends sessions whose certificates are no longer valid.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        context.door?.calendarSeconds = seconds
        shutOut(at: now, into: &outbox)
    }

    /// Applies a revocation list. Returns true if the list was new.
    public mutating func take(_ list: Revocations, at now: Instant, into outbox: inout Outbox)
        -> Bool
    {
        guard context.door?.take(list) == true else { return false }
        shutOut(at: now, into: &outbox)
        return true
    }

    private mutating func shutOut(at now: Instant, into outbox: inout Outbox) {
        guard let door = context.door else { return }
        for slot in sessions.slots {
            guard let certificate = sessions.entries[slot].certificate, !door.holds(certificate)
            else { continue }
            end(slot, .protocolViolation, tellsPeer: true, at: now, into: &outbox)
        }
    }
}
