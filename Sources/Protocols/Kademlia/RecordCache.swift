internal import Identity
internal import Primitives

/// Records that are authentic, and nothing more: where lookups and messages find addresses of nodes
/// that are in no table. Two generations; the older one is forgotten when the younger is full.
struct RecordCache: Sendable {
    private struct Cached: Sendable {
        var record: NodeRecord
        var failedAt: Instant?
    }

    private var young = OrderedTable<NodeID, Cached>()
    private var old = OrderedTable<NodeID, Cached>()

    func record(of id: NodeID) -> NodeRecord? { (young[id] ?? old[id])?.record }

    /// Keeps the record with the highest sequence, but none of a transient node: nobody looks for
    /// one.
    mutating func insert(_ record: NodeRecord) {
        guard !record.isTransient else { return }
        var cached = young[record.id] ?? old[record.id] ?? Cached(record: record)
        if cached.record.sequence < record.sequence { cached = Cached(record: record) }
        put(cached)
    }

    private mutating func put(_ cached: Cached) {
        let isFull = young.count >= Limits.candidateRecordCount
        if isFull, !young.contains(cached.record.id) {
            old = young
            young = OrderedTable()
        }
        young[cached.record.id] = cached
    }

    /// Remembers that this record's addresses did not work; a later record starts without failures.
    mutating func fail(_ record: NodeRecord, at now: Instant) {
        insert(record)
        young.update(record.id) { $0.failedAt = now }
    }

    mutating func succeed(_ id: NodeID) {
        young.update(id) { $0.failedAt = nil }
        old.update(id) { $0.failedAt = nil }
    }

    /// Whether exactly this record, or a later one of its node, failed after `moment`.
    func hasFailed(_ record: NodeRecord, after moment: Instant) -> Bool {
        guard let cached = young[record.id] ?? old[record.id], let failedAt = cached.failedAt
        else { return false }
        return record.sequence <= cached.record.sequence && failedAt > moment
    }

    var isEmpty: Bool { young.isEmpty && old.isEmpty }

    /// Up to `count` records nearest to `target` that did not fail after `moment`.
    func closest(to target: NodeID, count: Int, unfailedSince moment: Instant) -> [NodeRecord] {
        var places: [(distance: Bytes32, isYoung: Bool, index: Int)] = []
        for index in young.keys.indices
        where (young.values[index].failedAt ?? .origin) <= moment {
            places.append((young.keys[index].distance(to: target), true, index))
        }
        for index in old.keys.indices
        where (old.values[index].failedAt ?? .origin) <= moment && !young.contains(old.keys[index])
        {
            places.append((old.keys[index].distance(to: target), false, index))
        }
        places.sort { $0.distance < $1.distance }
        return places.prefix(count).map { ($0.isYoung ? young : old).values[$0.index].record }
    }
}

/// Records of others, as replies bring them.
extension KademliaCore {
    /// The records of a reply that may be used, each the freshest known of its node.
    mutating func verified(
        _ records: [NodeRecord], toldBy peer: KademliaPeer
    ) -> [NodeRecord] {
        var usable: [NodeRecord] = []
        for record in records where !usable.contains(where: { $0.id == record.id }) {
            if record.id == own.id {
                counters.recordsOfOurselves += 1
            } else if record.isTransient {
                counters.recordsTransient += 1
            } else if !record.isReachable(toldFrom: peer.address) {
                counters.recordsUnreachable += 1
            } else if let known = self.record(of: record.id), known.sequence >= record.sequence {
                if known.sequence == record.sequence, known.encoded != record.encoded {
                    counters.recordsConflicting += 1
                }
                if known.isTransient {
                    counters.recordsTransient += 1
                } else {
                    usable.append(known)
                }
            } else if record.isAuthentic(suite: suite, puzzleBitCount: puzzleBitCount) {
                adopt(record)
                usable.append(record)
            } else {
                counters.recordsForged += 1
            }
        }
        return usable
    }

    /// Keeps an authentic record that others told; an older one than is known changes nothing.
    mutating func adopt(_ record: NodeRecord) {
        guard record.id != own.id, !record.isTransient else { return }
        cache.insert(record)
        let session = peers[record.id]?.address
        table.update(record.id) { entry in
            guard record.sequence > entry.freshest.sequence else { return }
            // Proven at once where the open session is at one of the new record's addresses.
            if let session, record.addresses.contains(session) {
                entry.record = record
                entry.newerRecord = nil
            } else {
                entry.newerRecord = record
            }
        }
    }
}

extension NodeRecord {
    /// Whether one of the addresses can be reached from here: private ones only where the teller
    /// has one too, loopback only where it is on this machine (discv5's rationale). Where none can,
    /// anchors open channels to the node.
    fileprivate func isReachable(toldFrom teller: PeerAddress) -> Bool {
        if let reach, !reach.anchors.isEmpty { return true }
        return addresses.contains { address in
            if address.isUnspecified { return false }
            if address.isLoopback { return teller.isLoopback }
            return !address.isPrivate || teller.isPrivate
        }
    }
}
