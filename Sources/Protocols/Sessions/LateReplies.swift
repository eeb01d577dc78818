internal import Primitives

/// Tells a slow peer from a dead one while dialing.
///
/// Each handshake attempt invalidates the reply to the one before. With fixed timeouts, a peer that
/// is busy, or behind a full queue, could therefore never be reached. A reply to an abandoned
/// attempt shows how long the peer takes, and later attempts wait for longer than that.
///
/// Such a reply is not authenticated. Only the path to the peer knows its random index, and it can
/// do no more than delay a retry.
struct LateReplies {
    private struct Attempt {
        let index: UInt32
        let peer: NodeID
        let sentAt: Instant
        /// The time that the reply took, if there was one.
        var delay: Interval?
    }

    private var attempts: [Attempt] = []

    /// Remembers a handshake attempt that has timed out. At the limit, the oldest is forgotten.
    mutating func abandon(_ handshake: OutgoingHandshake, with peer: NodeID, at now: Instant) {
        attempts.removeAll { $0.sentAt + SessionSettings.lateReplyMemory <= now }
        if attempts.count == Limits.abandonedAttemptCount { attempts.removeFirst() }
        attempts.append(Attempt(index: handshake.index, peer: peer, sentAt: handshake.sentAt))
    }

    /// Notes a reply that matches no pending handshake. Returns its peer if it is the first reply
    /// to an abandoned attempt.
    mutating func receive(index: UInt32, at now: Instant) -> NodeID? {
        guard let place = attempts.firstIndex(where: { $0.index == index && $0.delay == nil })
        else { return nil }
        attempts[place].delay = now.since(attempts[place].sentAt)
        return attempts[place].peer
    }

    /// The least time for which an attempt waits for a peer; zero if the peer has not been late.
    func timeout(for peer: NodeID, at now: Instant) -> Interval {
        let delays = attempts.lazy
            .filter { $0.peer == peer && now < $0.sentAt + SessionSettings.lateReplyMemory }
            .compactMap(\.delay)
        return min((delays.max() ?? .zero) * 2, SessionSettings.slowHandshakeWait)
    }
}

extension SessionCore {
    /// Handles a response or cookie that matches no pending handshake.
    mutating func receiveLateReply(index: UInt32, at now: Instant) {
        context.counters.droppedUnknownIndex += 1
        guard let peer = lateReplies.receive(index: index, at: now),
            let slot = sessions.slot(of: peer)
        else { return }
        extendHandshake(slot, at: now)
    }

    /// Postpones the retry of a pending handshake for as long as its peer is known to need.
    mutating func extendHandshake(_ slot: Int, at now: Instant) {
        guard let handshake = sessions.entries[slot].handshake else { return }
        let end = handshake.sentAt + lateReplies.timeout(for: sessions.entries[slot].id, at: now)
        guard end > handshake.retryAt else { return }
        sessions.entries[slot].handshake?.retryAt = end
        sessions.setDeadline(slot, sessions.entries[slot].nextDeadline(context.settings))
    }
}

extension Limits {
    /// The most handshake attempts, and separately the most requests for a node's record, that are
    /// remembered after their timeout.
    static let abandonedAttemptCount = 128
}
