import Accounting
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
            milliunits INTEGER NOT NULL, confirmed INTEGER NOT NULL,
            work_milliseconds INTEGER NOT NULL, traffic_bytes INTEGER NOT NULL,
            measured_millijoules INTEGER NOT NULL, unmeasured_milliseconds INTEGER NOT NULL
        );
        CREATE TABLE vouchers (
            day INTEGER NOT NULL, tab BLOB NOT NULL, milliunits INTEGER NOT NULL,
            voucher BLOB NOT NULL, payer BLOB NOT NULL, payee BLOB NOT NULL, PRIMARY KEY (day, tab)
        ) WITHOUT ROWID;
        CREATE INDEX vouchers_by_payee ON vouchers (payee, day);
        -- The sums of the deleted vouchers that the node had received.
        CREATE TABLE pruned (
            payee BLOB NOT NULL, day INTEGER NOT NULL, payer BLOB NOT NULL,
            milliunits INTEGER NOT NULL, PRIMARY KEY (payee, day, payer)
        ) WITHOUT ROWID;
        CREATE TABLE memberships (member BLOB PRIMARY KEY, swarm TEXT NOT NULL) WITHOUT ROWID;
        CREATE TABLE electricity (id INTEGER PRIMARY KEY CHECK (id = 0), watts TEXT, price TEXT);
        """
    ]

    public static func path(in folder: String) -> String { folder + "/ledger.db" }

    static func exists(in folder: String) -> Bool { Files.byteCount(path(in: folder)) != nil }

    public init(in folder: String, isReadOnly: Bool = false, lockWait: Interval = .seconds(10))
        throws(DataError)
    {
        database = try Database(
            path: Self.path(in: folder), migrations: Self.migrations, isReadOnly: isReadOnly,
            lockWait: lockWait)
    }

    /// Opens a data directory's ledger for reading, or returns nil if it has never been written.
    public static func existing(in folder: String, lockWait: Interval = .seconds(10))
        throws(DataError) -> Ledger?
    {
        guard exists(in: folder) else { return nil }
        let ledger = try Ledger(in: folder, isReadOnly: true, lockWait: lockWait)
        return try ledger.database.rows("PRAGMA user_version") == [[.integer(0)]] ? nil : ledger
    }

    /// Adds a node's recent work to a day of its ledger, and keeps the highest voucher of each tab.
    public func book(_ bookings: Bookings, on day: CalendarDay) throws(DataError) {
        try database.transaction { () throws(DataError) in
            try add(DailySums(work: bookings.work), on: day)
            for voucher in bookings.vouchers { try keep(voucher) }
        }
    }

    /// Writes a process's waiting entries to its ledger in one transaction.
    ///
    /// - Parameter oldestKept: The day before which vouchers are deleted, or nil to delete none.
    func book(
        _ entries: LedgerBacklog, of node: NodeProfile?, pruningBefore oldestKept: CalendarDay?
    )
        throws(DataError)
    {
        // Some file systems have no permissions.
        try? node?.readers?.admit(to: database.path, mode: 0o640)
        try database.transaction { () throws(DataError) in
            if let node { try save(node) }
            for (day, sums) in entries.days { try add(sums, on: day) }
            for voucher in entries.vouchers.values { try keep(voucher) }
            if let oldestKept { try prune(before: oldestKept) }
        }
    }

    private func add(_ sums: DailySums, on day: CalendarDay) throws(DataError) {
        guard sums != DailySums() else { return }
        try database.run(
            """
            INSERT INTO days VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET
                requests = requests + ?2, tokens = tokens + ?3, milliunits = milliunits + ?4,
                confirmed = confirmed + ?5, work_milliseconds = work_milliseconds + ?6,
                traffic_bytes = traffic_bytes + ?7,
                measured_millijoules = measured_millijoules + ?8,
                unmeasured_milliseconds = unmeasured_milliseconds + ?9
            """, [SQLValue(day.number)] + sums.columns)
    }

    private func keep(_ voucher: Voucher) throws(DataError) {
        try database.run(
            """
            INSERT INTO vouchers VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE
                SET milliunits = ?3, voucher = ?4 WHERE milliunits < ?3
            """,
            [
                SQLValue(voucher.tab.day.number), .blob(voucher.tabID.bytes),
                SQLValue(voucher.milliunits), .blob(voucher.encoded), .blob(voucher.payer.bytes),
                .blob(voucher.tab.payee.bytes),
            ])
    }

    /// Deletes a ledger's vouchers from before a day, and keeps the sums that its node's pay needs.
    private func prune(before day: CalendarDay) throws(DataError) {
        try database.run(
            """
            INSERT INTO pruned SELECT payee, day, payer, sum(milliunits) FROM vouchers
                WHERE day < ? AND payee IN (SELECT member FROM memberships)
                GROUP BY payee, day, payer
                ON CONFLICT DO UPDATE SET milliunits = max(milliunits, excluded.milliunits)
            """, [SQLValue(day.number)])
        try database.run("DELETE FROM vouchers WHERE day < ?", [SQLValue(day.number)])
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

extension DailySums {
    /// The figures of a ledger's day, in the order of the columns of its table.
    private static var figures: [WritableKeyPath<DailySums, UInt64>] {
        [
            \.work.requestCount, \.work.tokenCount, \.work.milliunits, \.work.confirmedMilliunits,
            \.usage.workMilliseconds, \.usage.trafficByteCount, \.usage.measuredMillijoules,
            \.usage.unmeasuredMilliseconds,
        ]
    }

    fileprivate var columns: [SQLValue] { Self.figures.map { SQLValue(self[keyPath: $0]) } }

    init(columns: ArraySlice<SQLValue>) {
        self.init()
        for (figure, column) in zip(Self.figures, columns) { self[keyPath: figure] = column.count }
    }
}
