import Database
public import Platform
public import Primitives
public import Wire

/// The file `ledger.db` in a data directory: the work that its node has done each day, and the
/// vouchers that it has received or signed in a fleet. Several processes may write to it.
public struct Ledger {
    let database: Database

    private static let migrations = [
        """
        CREATE TABLE days (
            day INTEGER PRIMARY KEY, requests INTEGER NOT NULL, tokens INTEGER NOT NULL,
            milliunits INTEGER NOT NULL, confirmed INTEGER NOT NULL
        );
        CREATE TABLE vouchers (
            day INTEGER NOT NULL, tab BLOB NOT NULL, milliunits INTEGER NOT NULL,
            voucher BLOB NOT NULL, PRIMARY KEY (day, tab)
        ) WITHOUT ROWID;
        """
    ]

    public static func path(in folder: String) -> String { folder + "/ledger.db" }

    public init(in folder: String, isReadOnly: Bool = false) throws(DataError) {
        database = try Database(
            path: Self.path(in: folder), migrations: Self.migrations, isReadOnly: isReadOnly)
    }

    /// Adds a node's recent work to a day of its ledger, and keeps the highest voucher of each tab.
    public func book(_ bookings: Bookings, on day: CalendarDay) throws(DataError) {
        try database.transaction { () throws(DataError) in
            let work = bookings.work
            let counts = [
                work.requestCount, work.tokenCount, work.milliunits, work.confirmedMilliunits,
            ]
            try database.run(
                """
                INSERT INTO days VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET
                    requests = requests + ?2, tokens = tokens + ?3, milliunits = milliunits + ?4,
                    confirmed = confirmed + ?5
                """, [SQLValue(day.number)] + counts.map { SQLValue($0) })
            for voucher in bookings.vouchers { try keep(voucher) }
        }
    }

    private func keep(_ voucher: Voucher) throws(DataError) {
        try database.run(
            """
            INSERT INTO vouchers VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE
                SET milliunits = ?3, voucher = ?4 WHERE milliunits < ?3
            """,
            [
                SQLValue(voucher.tab.day.number), .blob(voucher.tabID.bytes),
                SQLValue(voucher.milliunits), .blob(voucher.encoded),
            ])
    }

    /// Reads some of a ledger's vouchers of the given days, in order of day and tab ID.
    ///
    /// - Parameter last: The day and tab ID of the last voucher of the previous page, if any.
    public func vouchers(
        of days: ClosedRange<CalendarDay>, after last: (day: CalendarDay, tab: Digest)? = nil,
        limit: Int
    ) throws(DataError) -> [Voucher] {
        let rows = try database.rows(
            """
            SELECT voucher FROM vouchers WHERE (day, tab) > (?, ?) AND day <= ?
                ORDER BY day, tab LIMIT ?
            """,
            [
                SQLValue((last?.day ?? days.lowerBound).number), .blob(last?.tab.bytes ?? []),
                SQLValue(days.upperBound.number), SQLValue(limit),
            ])
        do { return try rows.map { try Voucher(decoding: $0[0].blob) } } catch {
            throw DataError("\(database.path) holds a damaged voucher. Restore a backup.")
        }
    }
}
