import Database
import JSON
public import Platform
public import Primitives
public import Trust

/// The results of a finished batch that a node computed unchecked before it was convicted.
public struct RecalledDelivery: Sendable {
    public let batch: String
    public let customer: CustomerID
    public let node: NodeID
    /// The `custom_id` of each, as JSON.
    public internal(set) var ids: [String]

    /// Lists those of the batches that a data directory's servers still keep.
    public static func all(inBatchesAt folder: String, by convictions: Convictions)
        throws(DataError) -> [RecalledDelivery]
    {
        guard BatchStore.exists(in: folder), !convictions.isEmpty else { return [] }
        return try BatchStore(in: folder).recalledDeliveries(by: convictions)
    }
}

/// Remembers who has computed the results of finished batches, for as long as those are kept.
extension BatchStore {
    /// The results of one node are grouped by so many seconds, which is less than any ban.
    private static let groupSeconds: UInt64 = 300

    func keepUncheckedResults(of batch: StoredBatch, from journal: BatchJournal) throws(DataError) {
        var groups: [NodeID: [UInt64: [String]]] = [:]
        try journal.forEachUnchecked { _, node, seconds, id in
            let start = seconds - seconds % Self.groupSeconds
            groups[node, default: [:]][start, default: []].append(id)
        }
        for (node, times) in groups {
            for (seconds, ids) in times {
                try database.run(
                    "INSERT OR REPLACE INTO unchecked VALUES (?, ?, ?, ?)",
                    [
                        .blob(node.bytes), .text(batch.id), SQLValue(seconds),
                        .text("[" + ids.joined(separator: ",") + "]"),
                    ])
            }
        }
    }

    func recalledDeliveries(of batch: String? = nil, by convictions: Convictions) throws(DataError)
        -> [RecalledDelivery]
    {
        var found: [RecalledDelivery] = []
        for node in convictions.standing.map(\.node) {
            try database.forEachRow(
                """
                SELECT batch, customer, seconds, ids FROM unchecked JOIN batches ON batch = id
                    WHERE node = ? AND batch = coalesce(?, batch) ORDER BY batch, seconds
                """, [.blob(node.bytes), batch.map(SQLValue.text) ?? .null]
            ) { row in
                guard convictions.recalls(resultOf: node, at: row[2].count) else { return }
                let ids = (try? JSONValue(parsing: Array(row[3].text.utf8)).array) ?? []
                if found.last?.node != node || found.last?.batch != row[0].text {
                    let customer = CustomerID(rawValue: UInt64(bitPattern: row[1].integer))
                    found.append(.init(batch: row[0].text, customer: customer, node: node, ids: []))
                }
                found[found.count - 1].ids += ids.map { JSONText.of($0) }
            }
        }
        return found
    }

    /// The batch as the API shows it, with its recalled results if it has any.
    func json(of batch: StoredBatch, by convictions: Convictions) throws(DataError) -> String {
        var seen: Set<String> = []
        let ids = try recalledDeliveries(of: batch.id, by: convictions).flatMap(\.ids)
            .filter { seen.insert($0).inserted }
        guard !ids.isEmpty else { return batch.json }
        return batch.json.dropLast() + #","recalled":["# + ids.joined(separator: ",") + "]}"
    }
}
