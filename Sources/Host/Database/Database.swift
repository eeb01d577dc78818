import CSQLite
import Glibc
public import Platform
public import Primitives

/// A connection to an SQLite file with a versioned schema. Use it from one thread at a time.
///
/// It uses a rollback journal with full sync, because a data directory may be on a network share,
/// where write-ahead logging doesn't work.
@safe public final class Database {
    public let path: String
    private let handle: OpaquePointer
    /// The compiled SQL statements of a database connection that are not running, by their text.
    private var statements: [String: OpaquePointer] = unsafe [:]

    /// Opens a database and brings its schema up to date. A new file is private to its owner.
    ///
    /// - Parameters:
    ///   - migrations: The SQL that leads to each version of the schema, starting with version 1.
    ///   - isReadOnly: Whether the file must exist, and is neither migrated nor changed.
    ///   - lockWait: How long each statement waits for another process's lock.
    public init(
        path: String, migrations: [String], isReadOnly: Bool = false,
        lockWait: Interval = .seconds(10)
    ) throws(DataError) {
        if !isReadOnly {
            // Fails if the file exists. Closing a file that is in use would release its locks.
            let file = unsafe open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            if file >= 0 { close(file) }
        }
        var opened: OpaquePointer?
        // Even a reader may have to roll back the journal of a writer that crashed. SQLite falls
        // back to read-only access if the file is not writable.
        let status = unsafe sqlite3_open_v2(path, &opened, SQLITE_OPEN_READWRITE, nil)
        guard status == SQLITE_OK, let opened = unsafe opened else {
            unsafe sqlite3_close(opened)
            throw Self.error(status, at: path)
        }
        self.path = path
        unsafe handle = opened
        unsafe sqlite3_busy_timeout(handle, CInt(clamping: lockWait.milliseconds))
        try execute("PRAGMA synchronous = EXTRA; PRAGMA query_only = \(isReadOnly)")
        guard try version(of: migrations) < migrations.count, !isReadOnly else { return }
        try transaction { () throws(DataError) in
            let version = try version(of: migrations)
            if version == 0 {
                try execute("PRAGMA application_id = \(Int32.random(in: 1 ... .max))")
            }
            for migration in migrations[version...] { try execute(migration) }
            try execute("PRAGMA user_version = \(migrations.count)")
        }
    }

    deinit {
        unsafe statements.values.forEach { unsafe sqlite3_finalize($0) }
        unsafe sqlite3_close(handle)
    }

    private func version(of migrations: [String]) throws(DataError) -> Int {
        let version = Int(try rows("PRAGMA user_version").first?[0].integer ?? 0)
        guard (0...migrations.count).contains(version) else {
            throw DataError("\(path) was written by a newer version. Upgrade bored.")
        }
        return version
    }

    /// Writes a consistent copy of a database, which other processes may be using, to a new file.
    public static func copy(_ path: String, to target: String) throws(DataError) {
        let database = try reading(path)
        try database.execute("PRAGMA query_only = false")
        try database.run("VACUUM INTO ?", [.text(target)])
    }

    /// Whether a file is a database with tables, all of whose pages can be read.
    public static func isIntact(_ path: String) -> Bool {
        let check = "SELECT 1 FROM pragma_quick_check, sqlite_schema WHERE quick_check = 'ok'"
        return (try? reading(path).rows(check))?.isEmpty == false
    }

    /// A random number that a database shares with its copies, and not with one that was started
    /// in its place. It is 0 for those from the first 0.2.0 or earlier, and nil if unreadable.
    public static func lineage(of path: String) -> Int64? {
        try? reading(path).rows("PRAGMA application_id").first?[0].integer
    }

    /// A read-only connection runs no migrations, and so takes any version of the schema.
    private static func reading(_ path: String) throws(DataError) -> Database {
        try Database(path: path, migrations: Array(repeating: "", count: 1_000), isReadOnly: true)
    }

    /// Runs SQL statements that have no parameters and return no rows.
    public func execute(_ sql: String) throws(DataError) {
        try check(unsafe sqlite3_exec(handle, sql, nil, nil, nil))
    }

    /// Runs one SQL statement, and returns how many rows it changed.
    @discardableResult
    public func run(_ sql: String, _ values: [SQLValue] = []) throws(DataError) -> Int {
        try forEachRow(sql, values) { _ in }
        return Int(unsafe sqlite3_changes(handle))
    }

    /// Runs an SQL query whose result is small, and returns its rows.
    public func rows(_ sql: String, _ values: [SQLValue] = []) throws(DataError) -> [[SQLValue]] {
        var rows: [[SQLValue]] = []
        try forEachRow(sql, values) { rows.append($0) }
        return rows
    }

    /// Runs an SQL query, and passes its rows to `body` one at a time.
    public func forEachRow(
        _ sql: String, _ values: [SQLValue] = [], _ body: ([SQLValue]) throws(DataError) -> Void
    ) throws(DataError) {
        var compiled = unsafe statements.removeValue(forKey: sql)
        if unsafe compiled == nil {
            try check(unsafe sqlite3_prepare_v2(handle, sql, -1, &compiled, nil))
        }
        guard let statement = unsafe compiled else { return }
        defer {
            unsafe sqlite3_reset(statement)
            unsafe sqlite3_finalize(statements.updateValue(statement, forKey: sql))
        }
        for (index, value) in values.enumerated() {
            try check(unsafe value.bind(to: statement, at: CInt(index + 1)))
        }
        while true {
            let status = unsafe sqlite3_step(statement)
            guard status == SQLITE_ROW else { return try check(status) }
            let columns = 0..<(unsafe sqlite3_column_count(statement))
            try body(columns.map { unsafe SQLValue(column: $0, of: statement) })
        }
    }

    /// Runs `body` with a database's write lock. Its changes are all saved, or none if it throws.
    @discardableResult
    public func transaction<Result>(_ body: () throws(DataError) -> Result) throws(DataError)
        -> Result
    {
        try execute("BEGIN IMMEDIATE")
        do {
            let result = try body()
            try execute("COMMIT")
            return result
        } catch {
            // This fails if SQLite has already rolled back, as it does when the disk is full.
            try? execute("ROLLBACK")
            throw error
        }
    }

    private func check(_ status: CInt) throws(DataError) {
        guard status != SQLITE_OK, status != SQLITE_DONE else { return }
        throw Self.error(status, at: path, detail: unsafe String(cString: sqlite3_errmsg(handle)))
    }

    /// The error that a database throws when it has waited in vain for another process's lock.
    public static func lockError(at path: String) -> DataError {
        DataError("Another program keeps \(path) locked. Try again later.")
    }

    private static func error(_ status: CInt, at path: String, detail: String? = nil) -> DataError {
        let reason = detail ?? (unsafe String(cString: sqlite3_errstr(status)))
        return switch status {
        case SQLITE_FULL: DataError("The disk with \(path) is full. Free up some space.")
        case SQLITE_CORRUPT, SQLITE_NOTADB:
            DataError("\(path) is damaged. Restore a backup, or move it away to start a new one.")
        case SQLITE_BUSY: lockError(at: path)
        case SQLITE_CANTOPEN, SQLITE_READONLY, SQLITE_PERM:
            DataError("\(path): \(reason). Check its permissions and those of its directory.")
        default: DataError("\(path): \(reason).")
        }
    }
}
