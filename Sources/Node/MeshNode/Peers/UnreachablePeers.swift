internal import Identity
internal import Primitives

/// Exponential backoff for peers whose handshakes failed. The DHT keeps returning nodes long after
/// they are gone, so background traffic dials them less and less often.
struct UnreachablePeers: Sendable {
    private struct Silence: Sendable {
        /// The sequence number in a peer's record when a handshake with it failed. A restarted peer
        /// has a higher one, and is dialed at once.
        var sequence: UInt64
        var failureCount = 0
        var restsUntil = Instant.origin
    }

    private var silences = OrderedTable<NodeID, Silence>()

    /// Records a failed handshake with a peer, which starts or extends its backoff. If too many
    /// peers are backed off, the backoff that ends first is evicted.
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
