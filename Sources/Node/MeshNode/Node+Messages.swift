internal import Kademlia
internal import Pipelines
public import Primitives
internal import Sessions
internal import Tasks
internal import Trust
internal import Wire

/// Passes messages between the protocol cores and the sessions.
extension Node {
    /// Delivers a complete message from an authenticated peer, bypassing sessions. This is for
    /// drivers with their own sessions, and for tests of hostile peers.
    public mutating func receive(
        message bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        route(bytes, from: peer, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Dispatches a message from a peer to the protocol that its first byte selects, subject to the
    /// peer's rate limit.
    mutating func route(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        if directory.heard(from: peer) { neighborsChanged = true }
        guard let first = bytes.first, let kind = MessageKind(rawValue: first),
            let receiver = CoreWiring.receiver(of: kind)
        else {
            counters.unknownKinds += 1
            return
        }
        let party = sessions.party(of: peer)
        // A client serves no one and receives what it requested, so it needs no rate limit.
        let isFree = peer == id || isTransient
        guard isFree || rateLimiter.admits(kind, byteCount: bytes.count, from: party, at: now)
        else {
            counters.overdrawn += 1
            return
        }
        let before = outgoing.sentByteCount
        defer {
            rateLimiter.answered(
                kind, byteCount: outgoing.sentByteCount - before, to: party, at: now)
        }
        receiver.receive(&self, .init(kind: kind, bytes: bytes, sender: party), now, &outbox)
    }

    mutating func deliver(_ message: OutgoingMessage, at now: Instant, into outbox: inout Outbox) {
        let peer = message.recipient
        guard peer != id else {
            route(message.bytes, from: id, at: now, into: &outbox)
            return
        }
        // A voucher for a stage that has gone stays in this node's ledger, and is sent if it
        // returns.
        if message.module == .accounting, !sessions.isEstablished(peer) { return }
        if !sessions.isKnown(peer) {
            guard let record = knownRecord(of: peer) else {
                counters.messagesWithoutRecord += 1
                peerUnreachable(peer, at: now)
                return
            }
            // Only DHT traffic backs off. A request may need the peer now.
            if message.module == .kademlia, directory.isBackingOff(from: record, at: now) {
                return kademlia.peerUnreachable(peer, at: now, into: &outgoing)
            }
            dial(record, at: now, into: &outbox)
            greetFirst(peer, at: now, into: &outbox)
        }
        let verdict = sessions.send(
            message.bytes, to: peer, priority: message.priority, isUrgent: message.isUrgent,
            at: now, into: &outbox)
        guard verdict != .accepted else {
            counters.sent.add(message.bytes)
            return
        }
        counters.messagesRefused += 1
        // Report the loss now, or the step would only be missed after a timeout.
        if message.priority == .activation { pipelines.peerLost(peer, at: now, into: &outgoing) }
        if message.module == .tasks { tasks.peerLost(peer, at: now) }
    }
}

extension OutgoingMessage {
    fileprivate var module: MessageKind.Module? {
        bytes.first.flatMap(MessageKind.init(rawValue:))?.module
    }
}
