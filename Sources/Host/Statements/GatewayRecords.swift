import Customers
public import Platform
public import Primitives
public import Wire

/// What an API server knows about its customers, and its fleet's books need.
public struct GatewayRecords {
    public private(set) var names: [(id: CustomerID, name: String)] = []
    public private(set) var usage: [UsageRow] = []

    /// Reads `api-keys.db` in a data directory. Without that file, there are no records.
    public init(in folder: String, days: ClosedRange<CalendarDay>) throws(DataError) {
        guard let store = try CustomerStore.existing(in: folder) else { return }
        names = try store.customers().map { ($0.id, $0.name) }.sorted { $0.id < $1.id }
        usage = try store.rows(in: days)
    }
}
