public import Identity
public import Primitives

/// Sessions in a fleet: both messages of a handshake begin with a pass, and a session lasts no
/// longer than its certificate.
extension SessionCore {
    /// What this node's handshakes begin with; nothing outside of fleets.
    var pass: [UInt8] { context.door?.pass ?? [] }

    public var revocations: Revocations? { context.door?.revocations }

    /// By which a peer with a session was let in.
    public func certificate(of peer: NodeID) -> Certificate? {
        isEstablished(peer)
            ? sessions.slot(of: peer).flatMap { sessions.entries[$0].certificate } : nil
    }

    /// Ends the sessions of those who are no members any more.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        context.door?.calendarSeconds = seconds
        shutOut(at: now, into: &outbox)
    }

    /// True where the list was news.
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
