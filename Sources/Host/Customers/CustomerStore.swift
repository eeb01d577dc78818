import Database
import Identity
public import Platform
public import Primitives

/// The SQLite file with an API server's customers, the hashes of their keys and their daily usage.
/// Several processes may have it open. Use each instance from one thread at a time.
public final class CustomerStore {
    let database: Database
    private let seal: KeySeal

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

    // These tables don't raise the schema's version, so that a server of an older release can
    // share the file during an upgrade. Only such a server adds to `usage`. An old key counts while
    // `successor` is the customer's key.
    private static let additions = """
        CREATE TABLE IF NOT EXISTS key_details (
            customer INTEGER PRIMARY KEY, concurrent_limit INTEGER, rate_limit INTEGER,
            old_key_hash BLOB, old_last_day INTEGER, successor BLOB
        );
        CREATE TABLE IF NOT EXISTS revocations (customer INTEGER PRIMARY KEY, count INTEGER);
        CREATE TABLE IF NOT EXISTS served (
            day INTEGER NOT NULL, customer INTEGER NOT NULL, model TEXT NOT NULL,
            is_canceled INTEGER NOT NULL, serial INTEGER NOT NULL, requests INTEGER NOT NULL,
            input_tokens INTEGER NOT NULL, cached_tokens INTEGER NOT NULL,
            output_tokens INTEGER NOT NULL, PRIMARY KEY (day, customer, model, is_canceled, serial)
        ) WITHOUT ROWID;
        """

    /// The path of the API key database in a data directory.
    public static func path(in directory: String) -> String { directory + "/api-keys.db" }

    /// Opens the API key database of a data directory, and creates it if there is none.
    public init(in directory: String) throws(DataError) {
        database = try Database(path: Self.path(in: directory), migrations: Self.migrations)
        seal = KeySeal(in: directory)
        try database.execute(Self.additions)
        UsageJournal.recover(in: directory, to: self)
        // Keys without a seal are from an earlier release or a backup, or the operator has accepted
        // them. In a read-only directory they stay without one.
        if !Self.isSealed(directory), (try? rows().isEmpty) == false {
            try? changeKeys { () throws(DataError) in
                if try seal.read() == nil { try seal.write(rows().map(KeySeal.digest)) }
            }
        }
    }

    init(reading directory: String) throws(DataError) {
        database = try Database(
            path: Self.path(in: directory), migrations: Self.migrations, isReadOnly: true)
        seal = KeySeal(in: directory)
    }

    /// The paths of the database and its seal, which together decide whose keys work.
    public static func keyPaths(in directory: String) -> [String] {
        [path(in: directory), KeySeal.path(in: directory)]
    }

    /// Whether a data directory has or had customers, so that its server requires a key.
    public static func isSealed(_ directory: String) -> Bool {
        Files.stamp(KeySeal.path(in: directory)) != nil
    }

    /// Opens the API key database of a data directory, if it has one.
    public static func existing(in directory: String) throws(DataError) -> CustomerStore? {
        Files.stamp(path(in: directory)) == nil ? nil : try CustomerStore(in: directory)
    }

    /// A number that changes whenever another connection has written to the API key database.
    public func revision() throws(DataError) -> Int64 {
        try database.rows("PRAGMA data_version").first?[0].integer ?? 0
    }

    /// Lists an API server's customers in the order in which they were added, with revoked ones.
    public func customers() throws(DataError) -> [StoredCustomer] { try sealed().customers }

    /// The customers, of whom those that the seal does not confirm have no key.
    public func sealed() throws(DataError) -> (customers: [StoredCustomer], fault: KeyFault?) {
        // The shared lock lasts until the release, and keeps writers away from both files.
        try database.execute("SAVEPOINT sealed")
        defer { try? database.execute("RELEASE sealed") }
        let rows = try rows()
        guard let digests = try seal.read() else { return (rows.map(Self.customer), nil) }
        let known = Set(digests)
        let customers = rows.map { row in
            var customer = Self.customer(row)
            if !known.contains(KeySeal.digest(of: row)) {
                (customer.isConfirmed, customer.keyHash, customer.oldKey) = (false, nil, nil)
            }
            return customer
        }
        let names = customers.filter { !$0.isConfirmed }.map { $0.name.isPlain ? $0.name : "?" }
        let isWhole = names.isEmpty && !rows.isEmpty && rows.count == digests.count
        return (customers, isWhole ? nil : .unconfirmed(names: names))
    }

    private func rows() throws(DataError) -> [[SQLValue]] {
        try database.rows(
            """
            SELECT id, name, key_hash, token_limit, request_limit, is_daily, last_day, models,
                concurrent_limit, rate_limit, old_key_hash, old_last_day, successor = key_hash,
                (SELECT count FROM revocations WHERE revocations.customer = id)
            FROM customers LEFT JOIN key_details ON customer = id ORDER BY number LIMIT ?
            """, [SQLValue(Limits.customerCount)])
    }

    private static func customer(_ row: [SQLValue]) -> StoredCustomer {
        var terms = StoredCustomer.Terms()
        (terms.tokenLimit, terms.requestLimit) = (row[3].number, row[4].number)
        terms.isDaily = row[5].integer != 0
        terms.lastDay = row[6].number.map { CalendarDay(number: $0) }
        terms.models = row[7].text.split(separator: "\n").map(String.init)
        (terms.concurrentLimit, terms.rateLimit) = (row[8].number, row[9].number)
        let old = row[12].integer == 0 ? nil : row[10].digest
        return StoredCustomer(
            id: row[0].customer, name: row[1].text, keyHash: row[2].digest, terms: terms,
            oldKey: old.map {
                .init(hash: $0, lastDay: CalendarDay(number: row[11].number ?? 0))
            }, revocationCount: row[13].number ?? 0)
    }

    /// Creates a random API key for the named customer and stores its hash. A customer whose key
    /// was revoked or has expired keeps its ID and usage; one with a valid key causes an error.
    public func addKey(
        for name: String, terms: StoredCustomer.Terms, on today: CalendarDay
    ) throws(DataError) -> (key: String, customer: StoredCustomer) {
        let (key, hash) = Self.newKey()
        return try changeKeys { () throws(DataError) in
            let all = try customers()
            let known = all.first { $0.isNamed(name) }
            if let known, known.keyHash != nil, !known.isExpired(on: today) {
                throw DataError(
                    "\(known.name) already has a key. Change its limits with bored api-key set, or "
                        + "replace it with bored api-key rotate.")
            }
            guard known != nil || all.count < Limits.customerCount else {
                throw DataError(
                    "A data directory can have only \(Limits.customerCount) customers. Run "
                        + "another API server with its own --data.")
            }
            let customer = StoredCustomer(
                id: known?.id ?? Self.newID(), name: known?.name ?? name, keyHash: hash,
                terms: terms, revocationCount: known?.revocationCount ?? 0)
            try save(customer)
            return (key, customer)
        }
    }

    /// Revokes the named customer's API key, and returns the customer, whose usage is kept.
    public func revokeKey(of name: String) throws(DataError) -> StoredCustomer {
        try change(name) {
            ($0.keyHash, $0.oldKey) = (nil, nil)
            $0.revocationCount += 1
        }
    }

    /// Changes the limits of the named customer's API key.
    public func changeTerms(of name: String, _ body: (inout StoredCustomer.Terms) -> Void)
        throws(DataError) -> StoredCustomer
    {
        try change(name) { customer throws(DataError) in
            _ = try customer.validKeyHash()
            body(&customer.terms)
        }
    }

    /// Gives the named customer a new API key. The current one works through `lastDay`.
    ///
    /// - Parameter protectedDay: Throws rather than end an earlier key that works on this day.
    public func rotateKey(
        of name: String, keepingOldThrough lastDay: CalendarDay, protectedDay: CalendarDay?
    ) throws(DataError) -> (key: String, customer: StoredCustomer) {
        let (key, hash) = Self.newKey()
        let customer = try change(name) { customer throws(DataError) in
            let old = try customer.validKeyHash()
            if let earlier = customer.oldKey, let protectedDay, protectedDay <= earlier.lastDay {
                throw DataError(
                    "The previous key of \(customer.name) works through \(earlier.lastDay), and "
                        + "another rotation would end it now. If that is what you want, pass "
                        + "--until with the last day for the current key.")
            }
            (customer.keyHash, customer.oldKey) = (hash, .init(hash: old, lastDay: lastDay))
        }
        return (key, customer)
    }

    private func change(_ name: String, _ body: (inout StoredCustomer) throws(DataError) -> Void)
        throws(DataError) -> StoredCustomer
    {
        try changeKeys { () throws(DataError) in
            guard var customer = try customers().first(where: { $0.isNamed(name) }) else {
                throw DataError("No customer is named '\(name)'. See bored api-key list.")
            }
            try body(&customer)
            try save(customer)
            return customer
        }
    }

    /// Runs a transaction that also changes the seal. No reader sees one without the other.
    private func changeKeys<Value>(_ body: () throws(DataError) -> Value) throws(DataError) -> Value
    {
        try database.execute("BEGIN EXCLUSIVE")
        let before = Result { () throws(DataError) in try seal.read() }
        do throws(DataError) {
            let value = try body()
            try database.execute("COMMIT")
            return value
        } catch {
            if case .success(let digests) = before, (try? seal.read()) != digests {
                try? seal.write(digests)
            }
            try? database.execute("ROLLBACK")
            throw error
        }
    }

    /// Saves and seals a customer. Others that the seal did not confirm stay unconfirmed.
    private func save(_ customer: StoredCustomer) throws(DataError) {
        let confirmed = Set(try customers().filter(\.isConfirmed).map(\.id) + [customer.id])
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
                SQLValue(digest: customer.keyHash),
                SQLValue(number: terms.tokenLimit), SQLValue(number: terms.requestLimit),
                SQLValue(number: terms.isDaily ? 1 : 0), SQLValue(number: terms.lastDay?.number),
                .text(terms.models.joined(separator: "\n")),
            ])
        try database.run(
            "INSERT OR REPLACE INTO key_details VALUES (?, ?, ?, ?, ?, ?)",
            [
                SQLValue(customer: customer.id), SQLValue(number: terms.concurrentLimit),
                SQLValue(number: terms.rateLimit), SQLValue(digest: customer.oldKey?.hash),
                SQLValue(number: customer.oldKey?.lastDay.number),
                SQLValue(digest: customer.keyHash),
            ])
        try database.run(
            "INSERT OR REPLACE INTO revocations VALUES (?, ?)",
            [SQLValue(customer: customer.id), SQLValue(customer.revocationCount)])
        try seal.write(rows().filter { confirmed.contains($0[0].customer) }.map(KeySeal.digest))
    }

    private static func newKey() -> (key: String, hash: Digest) {
        let key = "bored-" + Bytes32(SystemEntropy.bytes(32)).hexadecimal
        return (key, Digest.of(Array(key.utf8), for: .apiKey))
    }

    /// Smaller numbers are those of the owner and of phones.
    private static func newID() -> CustomerID {
        CustomerID(rawValue: max(1 << 32, randomPositiveNumber()))
    }
}

func randomPositiveNumber() -> UInt64 {
    max(1, SystemEntropy.bytes(8).reduce(0) { $0 << 8 | UInt64($1) })
}

extension StoredCustomer {
    fileprivate func validKeyHash() throws(DataError) -> Digest {
        guard let keyHash else {
            throw DataError(
                "The key of \(name) is revoked. Use bored api-key add, with all limits.")
        }
        return keyHash
    }

    fileprivate func isNamed(_ typed: String) -> Bool { name.lowercased() == typed.lowercased() }
}

extension SQLValue {
    init(customer: CustomerID) { self = .integer(Int64(bitPattern: customer.rawValue)) }
    fileprivate init(number: Int?) { self = number.map { .integer(Int64($0)) } ?? .null }
    fileprivate init(digest: Digest?) { self = digest.map { .blob($0.bytes) } ?? .null }

    var customer: CustomerID { CustomerID(rawValue: UInt64(bitPattern: integer)) }
    /// The value of an SQL column as a count, or nil if it is NULL. It is clamped so that sums of
    /// counts from a damaged file can't overflow.
    var number: Int? { self == .null ? nil : Int(min(count, 1 << 60)) }
    fileprivate var digest: Digest? { blob.count == 32 ? Digest(Bytes32(blob)) : nil }
}
