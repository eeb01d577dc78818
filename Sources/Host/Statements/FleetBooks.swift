import Database
public import Identity
public import Platform
public import Primitives
public import Wire

/// The file `fleet/books.db` of a fleet's administrator: the verified vouchers, the customers'
/// names, and the months that have been closed by a final statement.
///
/// Each entry is the growth of one tab that one month's statement pays for. That is the month of
/// the tab's day or, if that month is closed, the first open one. Entries of closed months never
/// change, so no work is billed twice and a final statement can be written again.
public struct FleetBooks {
    let database: Database
    let fleet: Fleet
    /// The gateways and rates of a fleet's current policy, which apply to all open months.
    let terms: PaymentTerms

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
        """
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

    /// The first day whose vouchers the next collection has to fetch from a node. After a change
    /// of the fleet's gateways all days are fetched again, because ignored vouchers may now count.
    public func firstUncollectedDay(of node: NodeID, today: CalendarDay) throws(DataError)
        -> CalendarDay
    {
        let rows = try database.rows(
            "SELECT day FROM collected WHERE node = ? AND gateways = ?",
            [.blob(node.bytes), .blob(gatewaysDigest.bytes)])
        // A tab still grows after its day has ended, and clocks differ.
        return min(CalendarDay(number: Int(rows.first?[0].integer ?? 0)), today) + -1
    }

    /// Records that a node's vouchers of all days before this one have been collected.
    func noteCollected(from node: NodeID, before day: CalendarDay) throws(DataError) {
        try database.run(
            "INSERT OR REPLACE INTO collected VALUES (?, ?, ?)",
            [.blob(node.bytes), SQLValue(day.number), .blob(gatewaysDigest.bytes)])
    }

    /// A digest of the parts of a fleet's payment terms that decide which vouchers are paid.
    private var gatewaysDigest: Digest {
        var writer = ByteWriter()
        writer.write(terms.rates.first?.from ?? .last)
        PaymentTerms(currency: "", rates: [], gateways: terms.gateways).write(to: &writer)
        return Digest.of(writer.bytes, for: .policy)
    }
}

extension BillingMonth {
    /// Reads a month from an SQL integer, the number of its first day.
    init(column: SQLValue) { self.init(containing: CalendarDay(number: Int(column.integer))) }

    /// A month as an SQL integer, the number of its first day.
    var column: SQLValue { SQLValue(days.lowerBound.number) }
}
