internal import Identity
internal import Primitives

/// A cache of verified node records, which supplies addresses for nodes outside the routing table.
/// It has two generations, and discards the older one when the younger is full.
struct RecordCache: Sendable {
    /// A cached node record, and when a DHT request or connection to that node last failed.
    private struct Cached: Sendable {
        var record: NodeRecord
        var failedAt: Instant?
    }

    private var young = OrderedTable<NodeID, Cached>()
    private var old = OrderedTable<NodeID, Cached>()

    func record(of id: NodeID) -> NodeRecord? { (young[id] ?? old[id])?.record }

    /// Caches a node record for DHT lookups unless a newer one is known. Ephemeral clients are
    /// skipped, because they are never looked up.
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

    /// Notes that a node could not be reached at the addresses in its record. A newer record of
    /// that node clears the failure.
    mutating func fail(_ record: NodeRecord, at now: Instant) {
        insert(record)
        young.update(record.id) { $0.failedAt = now }
    }

    mutating func succeed(_ id: NodeID) {
        young.update(id) { $0.failedAt = nil }
        old.update(id) { $0.failedAt = nil }
    }

    /// Whether a node could not be reached, at some time after `moment`, using this record of it or
    /// a newer one.
    func hasFailed(_ record: NodeRecord, after moment: Instant) -> Bool {
        guard let cached = young[record.id] ?? old[record.id], let failedAt = cached.failedAt
        else { return false }
        return record.sequence <= cached.record.sequence && failedAt > moment
    }

    var isEmpty: Bool { young.isEmpty && old.isEmpty }

    /// Up to `count` cached node records closest to `target` in XOR distance, leaving out nodes
    /// that have failed to answer since `moment`.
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

/// Validation of the node records in DHT replies.
extension KademliaCore {
    /// The authentic and reachable node records in a DHT reply, each replaced by the newest known
    /// version.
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

    /// Stores a verified node record that came from a third party, not from the node itself, unless
    /// a newer one is known.
    mutating func adopt(_ record: NodeRecord) {
        guard record.id != own.id, !record.isTransient else { return }
        cache.insert(record)
        let session = peers[record.id]?.address
        table.update(record.id) { entry in
            guard record.sequence > entry.freshest.sequence else { return }
            // The new record is confirmed at once if it lists the address of the open session.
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
    /// Whether a node that a DHT peer reported is reachable from here, through a home relay or at
    /// one of its addresses. A private address counts only if the reporting peer has one too, and
    /// loopback only if that peer is on this machine (following discv5).
    fileprivate func isReachable(toldFrom teller: PeerAddress) -> Bool {
        if let reach, !reach.anchors.isEmpty { return true }
        return addresses.contains { address in
            if address.isUnspecified { return false }
            if address.isLoopback { return teller.isLoopback }
            return !address.isPrivate || teller.isPrivate
        }
    }
}
