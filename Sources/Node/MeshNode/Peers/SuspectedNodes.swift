internal import Identity
internal import Primitives

/// Nodes that did not reply to this node, either during one of its requests or when a client
/// reported their layers missing. They count as gone until they are heard of again. Suspicions are
/// never shared with peers.
struct SuspectedNodes: Sendable {
    private struct Suspicion: Sendable {
        /// The sequence number in the record of a node when it came under suspicion of being down.
        /// A restarted node has a higher one.
        var sequence: UInt64
        var since: Instant
    }

    private var suspicions = OrderedTable<NodeID, Suspicion>()
    /// Nodes that were sent a liveness probe and have not replied yet.
    private var asked = OrderedTable<NodeID, (record: NodeRecord, at: Instant)>()

    /// Whether no peer is suspected of being down.
    var isEmpty: Bool { suspicions.isEmpty }

    mutating func add(_ record: NodeRecord, at now: Instant) {
        suspicions.removeAll { _, suspicion in suspicion.since + NodeSettings.suspicionTime <= now }
        guard suspicions.count < Limits.suspicionCount else { return }
        suspicions[record.id] = Suspicion(sequence: record.sequence, since: now)
    }

    /// Whether a node is suspected of being down, because it failed to reply and has not been heard
    /// of since.
    ///
    /// - Parameters:
    ///   - heardAt: When the node was last known to be alive, from any source.
    ///   - time: How long a suspicion lasts.
    func contains(
        _ record: NodeRecord, heardAt: Instant?, for time: Interval, at now: Instant
    ) -> Bool {
        guard let suspicion = suspicions[record.id] else { return false }
        return suspicion.sequence >= record.sequence && suspicion.since >= heardAt ?? .origin
            && suspicion.since + time > now
    }

    /// Records that a node was sent a liveness probe, so that it is suspected of being down if it
    /// doesn't reply.
    mutating func ask(_ record: NodeRecord, at now: Instant) {
        asked.removeAll { _, question in question.at + NodeSettings.suspicionTime <= now }
        guard asked.count < Limits.suspicionCount, !asked.contains(record.id) else { return }
        asked[record.id] = (record, now)
    }

    /// Suspects a node of being down if it was sent a liveness probe, has had time to reply, and
    /// has not.
    mutating func addSilent(at now: Instant) {
        let silent = asked.values.filter { $0.at + NodeSettings.spareAnswerTime <= now }
        for question in silent {
            asked[question.record.id] = nil
            add(question.record, at: now)
        }
    }

    /// Stops suspecting a node of being down because it has sent a message, and returns whether it
    /// was suspected.
    mutating func clear(_ node: NodeID) -> Bool {
        asked[node] = nil
        return suspicions.remove(node) != nil
    }
}
