import Database
import Platform
import Primitives
import Testing

/// Tests the SQLite wrapper on real files.
@Suite final class DatabaseTests {
    private static let first = ["CREATE TABLE items (value)"]
    private static let second = first + ["ALTER TABLE items ADD COLUMN size DEFAULT 7"]
    private let place: TemporaryDirectory
    private var path: String { place.path + "/test.db" }

    init() throws { place = try TemporaryDirectory(prefix: "bored-database") }

    private func open(_ migrations: [String] = first, isReadOnly: Bool = false) throws -> Database {
        try Database(path: path, migrations: migrations, isReadOnly: isReadOnly, lockWait: .zero)
    }

    private func message(_ body: () throws -> Any) -> String {
        do { return "no error: \(try body())" } catch { return "\(error)" }
    }

    @Test func `a new file is private, and a migration keeps its rows`() throws {
        try open().run("INSERT INTO items VALUES (?)", [.integer(1)])
        #expect(Files.permissions(path)?.mode == 0o600)
        for _ in 0..<2 {
            #expect(
                try open(Self.second).rows("SELECT * FROM items") == [[.integer(1), .integer(7)]])
        }
    }

    @Test func `a migration that fails leaves the old version`() throws {
        try open().run("INSERT INTO items VALUES (1)")
        #expect(throws: DataError.self) { try self.open(Self.second + ["DROP TABLE absent"]) }
        #expect(try open().rows("SELECT * FROM items") == [[.integer(1)]])
    }

    @Test(arguments: [false, true]) func `a newer version is refused`(isReadOnly: Bool) throws {
        _ = try open(Self.second)
        #expect(message { try open(isReadOnly: isReadOnly) }.hasSuffix("Upgrade bored."))
    }

    @Test func `a damaged file is named, and left as it is`() throws {
        let garbage = [UInt8](repeating: 0x55, count: 8_192)
        try Files.write(garbage, to: path, isDurable: false)
        #expect(message { try open() }.hasPrefix("\(path) is damaged. Restore a backup"))
        #expect(try FileBytes.read(path) == garbage)
    }

    @Test func `a reader neither creates nor changes a file`() throws {
        #expect(throws: DataError.self) { try self.open(isReadOnly: true) }
        #expect(Files.byteCount(path) == nil)
        _ = try open()
        let reader = try open(Self.second, isReadOnly: true)
        #expect(throws: DataError.self) { try reader.run("INSERT INTO items VALUES (1)") }
        #expect(try reader.rows("PRAGMA user_version") == [[.integer(1)]])
    }

    @Test func `a transaction that throws or fills the disk changes nothing`() throws {
        let database = try open()
        try database.execute("PRAGMA max_page_count = 4")
        func attempt(_ sql: String) -> String {
            message {
                try database.transaction { () throws(DataError) in
                    try database.run("INSERT INTO items VALUES (1)")
                    return try database.run(sql)
                }
            }
        }
        #expect(attempt("INSERT INTO absent VALUES (1)").contains("no such table"))
        #expect(attempt("INSERT INTO items VALUES (zeroblob(100000))").contains("is full"))
        #expect(try database.rows("SELECT * FROM items").isEmpty)
        #expect(attempt("INSERT INTO items VALUES (2)") == "no error: 1")
    }

    @Test func `another connection's lock gives the lock error`() throws {
        let (holder, other) = (try open(), try open())
        try holder.execute("BEGIN EXCLUSIVE")
        #expect(throws: Database.lockError(at: path)) { try other.rows("SELECT * FROM items") }
        try holder.execute("COMMIT")
        #expect(try other.rows("SELECT * FROM items").isEmpty)
    }

    @Test func `values come back as they were bound, empty ones too`() throws {
        let database = try open()
        let values: [SQLValue] = [
            .null, .integer(.min), SQLValue(UInt64.max), .text(""), .text("Zoë\0'; --"), .blob([]),
            .blob([0, 255]),
        ]
        for value in values { try database.run("INSERT INTO items VALUES (?)", [value]) }
        #expect(try database.rows("SELECT value FROM items ORDER BY rowid").map { $0[0] } == values)
    }
}
