import Database
public import Identity
public import Platform
public import Primitives
public import Wire

/// The file `fleet/books.db` of a fleet's administrator: the verified vouchers, the customers'
/// names and usage, adjustments, and the months that have been closed by a final statement.
///
/// Each entry is the growth of one tab that one month's statement pays for. That is the month of
/// the tab's day or, if that month is closed, the first open one. Entries of closed months never
/// change, so no work is billed twice and a final statement can be written again. What a month
/// can't pay moves on to the next. Customers' usage is entered in the same way.
public struct FleetBooks {
    let database: Database
    let fleet: Fleet
    /// The gateways and rates of a fleet's current policy, which apply to all open months.
    public let terms: PaymentTerms

    // A month is stored as the number of its first day. `earlier` is the part of a tab's total
    // that earlier months have paid.
    private static let migrations = [
        """
        CREATE TABLE entries (
            month INTEGER NOT NULL, payee BLOB NOT NULL, day INTEGER NOT NULL, tab BLOB NOT NULL,
            earlier INTEGER NOT NULL, milliunits INTEGER NOT NULL, voucher BLOB NOT NULL,
            PRIMARY KEY (month, payee, day, tab)
        ) WITHOUT ROWID;
        CREATE TABLE closed (month INTEGER PRIMARY KEY, terms BLOB NOT NULL);
        CREATE TABLE customers (
            id INTEGER PRIMARY KEY, seconds INTEGER NOT NULL, name TEXT NOT NULL
        );
        CREATE TABLE collected (
            node BLOB PRIMARY KEY, day INTEGER NOT NULL, gateways BLOB NOT NULL
        ) WITHOUT ROWID;
        """,
        // An adjustment has no month until one is closed with it.
        """
        CREATE TABLE usage (
            month INTEGER NOT NULL, key BLOB NOT NULL, gateway BLOB NOT NULL, earlier BLOB NOT NULL,
            total BLOB NOT NULL, PRIMARY KEY (month, key)
        ) WITHOUT ROWID;
        CREATE TABLE adjustments (id INTEGER NOT NULL UNIQUE, month INTEGER, body BLOB NOT NULL);
        CREATE TABLE gathered (
            gateway BLOB PRIMARY KEY, day INTEGER NOT NULL, is_here INTEGER NOT NULL
        ) WITHOUT ROWID;
        CREATE TABLE disputed (
            key BLOB PRIMARY KEY, requests INTEGER NOT NULL, entry BLOB NOT NULL
        ) WITHOUT ROWID;
        CREATE TABLE restored (day INTEGER NOT NULL);
        ALTER TABLE closed ADD COLUMN record BLOB;
        DELETE FROM collected;
        """,
        "CREATE TABLE unreported (tab BLOB PRIMARY KEY, reported INTEGER NOT NULL) WITHOUT ROWID;",
        """
        CREATE TABLE decisions (
            member BLOB PRIMARY KEY, seconds INTEGER NOT NULL, forfeited INTEGER, settled INTEGER
        ) WITHOUT ROWID;
        """,
    ]

    /// Opens or creates the database of a fleet's vouchers, in the data directory with its key.
    public init(in folder: String, fleet: Fleet, terms: PaymentTerms) throws(DataError) {
        (self.fleet, self.terms) = (fleet, terms)
        do { try Files.makeDirectory(folder + "/fleet", mode: 0o700) } catch {
            throw DataError(error)
        }
        database = try Database(path: folder + "/fleet/books.db", migrations: Self.migrations)
        try database.execute("PRAGMA cache_size = -\(Limits.booksCacheKibibytes)")
    }

    /// The months for which a final statement has been issued, latest first.
    func closedMonths() throws(DataError) -> [BillingMonth] {
        try database.rows("SELECT month FROM closed ORDER BY month DESC")
            .map { BillingMonth(column: $0[0]) }
    }

    /// What was decided when a month was closed, or nil if it has no final statement.
    func record(of month: BillingMonth) throws(DataError) -> MonthRecord? {
        let rows = try database.rows(
            "SELECT terms, record FROM closed WHERE month = ?", [month.column])
        guard let row = rows.first else { return nil }
        var reader = ByteReader(row[row[1] == .null ? 0 : 1].blob)
        do {
            // Earlier releases kept only the terms.
            return row[1] == .null
                ? MonthRecord(month: month, terms: try PaymentTerms(from: &reader))
                : try MonthRecord(from: &reader)
        } catch { throw damaged }
    }

    /// Marks a month as closed. Its usage and adjustments are in their own tables.
    func keep(_ record: MonthRecord) throws(DataError) {
        var (writer, record) = (ByteWriter(), record)
        (record.usage, record.adjustments) = ([], [])
        record.terms.write(to: &writer)
        try database.run(
            "INSERT INTO closed VALUES (?, ?, ?)",
            [record.month.column, .blob(writer.bytes), .blob(record.encoded)])
    }

    public func customerNames() throws(DataError) -> [CustomerID: String] {
        let rows = try database.rows("SELECT id, name FROM customers")
        return Dictionary(rows.map { (CustomerID(column: $0[0]), $0[1].text) }) { $1 }
    }

    /// An owner that the last closed month has paid, if there are no owners now. That happens when
    /// the books move to another administrator without the owners.
    func forgottenOwner(in style: StatementStyle) throws(DataError) -> String? {
        guard style.owners.names.isEmpty, let last = try closedMonths().max() else { return nil }
        let machines = Set(style.names.values)
        return try record(of: last)?.owners?.first {
            $0.machineCount > 0 && $0.name != $0.member.description && !machines.contains($0.name)
        }?.name
    }

    /// The owners that the final statements name.
    public func ownerNames() throws(DataError) -> Set<String> {
        var names = Set<String>()
        for month in try closedMonths() {
            names.formUnion(try record(of: month)?.owners?.map(\.name) ?? [])
        }
        return names
    }

    /// Enters an adjustment for the next month that is closed.
    public func add(_ adjustment: Adjustment) throws(DataError) { try keep(adjustment, in: nil) }

    func keep(_ adjustment: Adjustment, in month: BillingMonth?) throws(DataError) {
        try database.run(
            "INSERT INTO adjustments VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET month = ?2",
            [
                .integer(Int64(bitPattern: adjustment.id)), month?.column ?? .null,
                .blob(adjustment.encoded),
            ])
    }

    /// The adjustments of a closed month, or with nil those that are still to be issued.
    func adjustments(in month: BillingMonth?) throws(DataError) -> [Adjustment] {
        try database.rows(
            "SELECT body FROM adjustments WHERE month IS ? ORDER BY id", [month?.column ?? .null]
        )
        .map { row throws(DataError) in
            var reader = ByteReader(row[0].blob)
            do { return try Adjustment(from: &reader) } catch { throw damaged }
        }
    }

    var damaged: DataError { DataError("\(database.path) is damaged. Restore a backup.") }
}

extension BillingMonth {
    /// Reads a month from an SQL integer, the number of its first day.
    init(column: SQLValue) { self.init(containing: CalendarDay(number: Int(column.integer))) }

    /// A month as an SQL integer, the number of its first day.
    var column: SQLValue { SQLValue(days.lowerBound.number) }
}
