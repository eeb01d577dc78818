internal import Identity
internal import Primitives

/// Peers with which no session came about. The DHT names nodes long after they are gone: the longer
/// one was silent, the more rarely it is called for what a node does at rest.
struct UnreachablePeers: Sendable {
    private struct Silence: Sendable {
        /// Of its record: one that was started anew has a higher one, and is called at once.
        var sequence: UInt64
        var failureCount = 0
        var restsUntil = Instant.origin
    }

    private var silences = OrderedTable<NodeID, Silence>()

    /// A handshake failed. At the limit the one that rests least makes room.
    mutating func add(_ record: NodeRecord, at now: Instant) {
        var silence = silences[record.id] ?? Silence(sequence: record.sequence)
        if silence.sequence < record.sequence { silence = Silence(sequence: record.sequence) }
        let rest = NodeSettings.unreachableRest * (1 << min(silence.failureCount, 12))
        silence.failureCount += 1
        silence.restsUntil = now + min(rest, NodeSettings.unreachableRestMaximum)
        if silences[record.id] == nil, silences.count >= Limits.unreachablePeerCount {
            let first = silences.values.reduce(Instant.never) { min($0, $1.restsUntil) }
            silences.removeAll { $1.restsUntil == first }
        }
        silences[record.id] = silence
    }

    func isResting(_ record: NodeRecord, at now: Instant) -> Bool {
        guard let silence = silences[record.id] else { return false }
        return silence.sequence >= record.sequence && silence.restsUntil > now
    }

    mutating func remove(_ peer: NodeID) { silences[peer] = nil }
    mutating func removeAll() { silences = OrderedTable() }
}
