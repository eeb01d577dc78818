internal import Identity
internal import Primitives

/// A bounded cache of the records of nodes that may be in no other table, such as chain members and
/// holders found in the DHT.
struct RecordBook: Sendable {
    private var records = OrderedTable<NodeID, NodeRecord>()
    private var order: [NodeID] = []

    /// Caches an authenticated node record, evicting the oldest one if the cache is full.
    mutating func add(_ record: NodeRecord) {
        if let known = records[record.id] {
            if known.sequence < record.sequence { records[record.id] = record }
            return
        }
        if order.count >= Limits.recordBookCount {
            records[order.removeFirst()] = nil
        }
        records[record.id] = record
        order.append(record.id)
    }

    subscript(id: NodeID) -> NodeRecord? { records[id] }
}
