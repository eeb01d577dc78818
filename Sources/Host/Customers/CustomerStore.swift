import Database
import Identity
public import Platform
public import Primitives

/// The SQLite file with an API server's customers, the hashes of their keys and their daily usage.
/// Several processes may have it open. Use each instance from one thread at a time.
public final class CustomerStore {
    private let database: Database

    private static let migrations = [
        """
        CREATE TABLE customers (
            number INTEGER PRIMARY KEY, id INTEGER NOT NULL UNIQUE, name TEXT NOT NULL UNIQUE,
            key_hash BLOB, token_limit INTEGER, request_limit INTEGER,
            is_daily INTEGER NOT NULL DEFAULT 0, last_day INTEGER, models TEXT NOT NULL DEFAULT ''
        );
        CREATE TABLE usage (
            day INTEGER NOT NULL, customer INTEGER NOT NULL, requests INTEGER NOT NULL,
            prompt_tokens INTEGER NOT NULL, response_tokens INTEGER NOT NULL,
            PRIMARY KEY (day, customer)
        ) WITHOUT ROWID;
        """
    ]

    /// The path of the API key database in a data directory.
    public static func path(in directory: String) -> String { directory + "/api-keys.db" }

    /// Opens the API key database of a data directory, and creates it if there is none.
    public init(in directory: String) throws(DataError) {
        database = try Database(path: Self.path(in: directory), migrations: Self.migrations)
    }

    /// A number that changes whenever another connection has written to the API key database.
    public func revision() throws(DataError) -> Int64 {
        try database.rows("PRAGMA data_version").first?[0].integer ?? 0
    }

    // MARK: keys

    /// Lists an API server's customers in the order in which they were added, with revoked ones.
    public func customers() throws(DataError) -> [StoredCustomer] {
        let rows = try database.rows(
            """
            SELECT id, name, key_hash, token_limit, request_limit, is_daily, last_day, models
            FROM customers ORDER BY number LIMIT ?
            """, [SQLValue(Limits.customerCount)])
        return rows.map { row in
            var terms = StoredCustomer.Terms()
            (terms.tokenLimit, terms.requestLimit) = (row[3].number, row[4].number)
            terms.isDaily = row[5].integer != 0
            terms.lastDay = row[6].number.map { CalendarDay(number: $0) }
            terms.models = row[7].text.split(separator: "\n").map(String.init)
            return StoredCustomer(
                id: row[0].customer, name: row[1].text,
                keyHash: row[2].blob.count == 32 ? Digest(Bytes32(row[2].blob)) : nil, terms: terms)
        }
    }

    /// Creates a random API key for the named customer and stores its hash. A customer whose key
    /// was revoked or has expired keeps its ID and usage; one with a valid key causes an error.
    public func addKey(
        for name: String, terms: StoredCustomer.Terms, on today: CalendarDay
    ) throws(DataError) -> (key: String, customer: StoredCustomer) {
        let key = "bored-" + Bytes32(SystemEntropy.bytes(32)).hexadecimal
        let hash = Digest.of(Array(key.utf8), for: .apiKey)
        return try database.transaction { () throws(DataError) in
            let all = try customers()
            let known = all.first { $0.isNamed(name) }
            if let known, known.keyHash != nil, !known.isExpired(on: today) {
                throw DataError(
                    "\(known.name) already has a key. To replace it, revoke it first with bored "
                        + "api-key revoke.")
            }
            guard known != nil || all.count < Limits.customerCount else {
                throw DataError(
                    "A data directory can have only \(Limits.customerCount) customers. Run "
                        + "another API server with its own --data.")
            }
            let customer = StoredCustomer(
                id: known?.id ?? Self.newID(), name: known?.name ?? name, keyHash: hash,
                terms: terms)
            try save(customer)
            return (key, customer)
        }
    }

    /// Revokes the named customer's API key, and returns the customer, whose usage is kept.
    public func revokeKey(of name: String) throws(DataError) -> StoredCustomer {
        try database.transaction { () throws(DataError) in
            guard let known = try customers().first(where: { $0.isNamed(name) }) else {
                throw DataError("No customer is named '\(name)'. See bored api-key list.")
            }
            let revoked = StoredCustomer(
                id: known.id, name: known.name, keyHash: nil, terms: known.terms)
            try save(revoked)
            return revoked
        }
    }

    private func save(_ customer: StoredCustomer) throws(DataError) {
        let terms = customer.terms
        try database.run(
            """
            INSERT INTO customers
                (id, name, key_hash, token_limit, request_limit, is_daily, last_day, models)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT (id) DO UPDATE SET key_hash = ?3,
                token_limit = ?4, request_limit = ?5, is_daily = ?6, last_day = ?7, models = ?8
            """,
            [
                SQLValue(customer: customer.id), .text(customer.name),
                customer.keyHash.map { .blob($0.bytes) } ?? .null,
                SQLValue(number: terms.tokenLimit), SQLValue(number: terms.requestLimit),
                SQLValue(number: terms.isDaily ? 1 : 0), SQLValue(number: terms.lastDay?.number),
                .text(terms.models.joined(separator: "\n")),
            ])
    }

    private static func newID() -> CustomerID {
        // Zero is the owner's.
        CustomerID(rawValue: max(1, SystemEntropy.bytes(8).reduce(0) { $0 << 8 | UInt64($1) }))
    }

    // MARK: usage

    /// Adds requests and tokens to customers' daily usage, all or nothing.
    public func add(
        _ entries: [(customer: CustomerID, day: CalendarDay, usage: StoredUsage)]
    ) throws(DataError) {
        try database.transaction { () throws(DataError) in
            for (customer, day, usage) in entries {
                try database.run(
                    """
                    INSERT INTO usage VALUES (?1, ?2, ?3, ?4, ?5)
                    ON CONFLICT (day, customer) DO UPDATE SET requests = requests + ?3,
                        prompt_tokens = prompt_tokens + ?4, response_tokens = response_tokens + ?5
                    """,
                    [
                        SQLValue(day.number), SQLValue(customer: customer),
                        SQLValue(usage.requestCount), SQLValue(usage.promptTokenCount),
                        SQLValue(usage.responseTokenCount),
                    ])
            }
        }
    }

    /// Sums each customer's usage over a range of days.
    public func usage(
        in days: ClosedRange<CalendarDay>
    ) throws(DataError) -> [CustomerID: StoredUsage] {
        var sums: [CustomerID: StoredUsage] = [:]
        try database.forEachRow(
            """
            SELECT customer, sum(requests), sum(prompt_tokens), sum(response_tokens) FROM usage
            WHERE day BETWEEN ? AND ? GROUP BY customer
            """, [SQLValue(days.lowerBound.number), SQLValue(days.upperBound.number)]
        ) { row in
            sums[row[0].customer] = StoredUsage(
                requestCount: row[1].number ?? 0, promptTokenCount: row[2].number ?? 0,
                responseTokenCount: row[3].number ?? 0)
        }
        return sums
    }

    /// Lists all customers, each with its usage in the day or month to which its quotas apply.
    public func currentUsage(
        on today: CalendarDay
    ) throws(DataError) -> [(customer: StoredCustomer, usage: StoredUsage)] {
        let (daily, monthly) = (try usage(in: today...today), try usage(in: today.month))
        return try customers().map {
            ($0, ($0.terms.isDaily ? daily : monthly)[$0.id] ?? StoredUsage())
        }
    }
}

extension StoredCustomer {
    fileprivate func isNamed(_ typed: String) -> Bool { name.lowercased() == typed.lowercased() }
}

extension SQLValue {
    fileprivate init(customer: CustomerID) { self = .integer(Int64(bitPattern: customer.rawValue)) }
    fileprivate init(number: Int?) { self = number.map { .integer(Int64($0)) } ?? .null }

    fileprivate var customer: CustomerID { CustomerID(rawValue: UInt64(bitPattern: integer)) }
    /// The value of an SQL column as a count, or nil if it is NULL. It is clamped so that sums of
    /// counts from a damaged file can't overflow.
    fileprivate var number: Int? { self == .null ? nil : Int(min(count, 1 << 60)) }
}
