import Database
import Gateway
import JSON
import Platform
import Primitives
import Wire

/// The folder with an API server's files and batches: `index.db`, each file's contents under its
/// ID, and a `BatchJournal` for each running batch. Several processes may use it, and each instance
/// belongs to one thread.
final class BatchStore {
    // A file is listed from when it is complete until it expires. IDs sort by age.
    private static let migrations = [
        """
        CREATE TABLE files (
            id TEXT PRIMARY KEY, customer INTEGER NOT NULL, purpose TEXT NOT NULL,
            name TEXT NOT NULL, bytes INTEGER NOT NULL, created INTEGER NOT NULL,
            expires INTEGER NOT NULL, is_complete INTEGER NOT NULL
        );
        CREATE TABLE batches (
            id TEXT PRIMARY KEY, customer INTEGER NOT NULL, input TEXT NOT NULL,
            output_seconds INTEGER NOT NULL, ended INTEGER, object TEXT NOT NULL,
            revocations INTEGER NOT NULL
        );
        CREATE INDEX files_by_customer ON files (customer, id);
        CREATE INDEX batches_by_customer ON batches (customer, id);
        CREATE INDEX batches_by_end ON batches (ended);
        """,
        // The `custom_id` of each result that a node has computed unchecked, as a JSON array.
        """
        CREATE TABLE unchecked (
            node BLOB NOT NULL, batch TEXT NOT NULL, seconds INTEGER NOT NULL, ids TEXT NOT NULL,
            PRIMARY KEY (node, batch, seconds)
        );
        """,
    ]

    let folder: String
    let database: Database
    private var now: Int { Int(SystemClock.wallSeconds()) }

    static func exists(in folder: String) -> Bool { Files.stamp(folder + "/index.db") != nil }

    /// Whether the index is consistent and knows every stored file. It changes nothing.
    static func isIntact(in folder: String) -> Bool {
        let names = Files.list(folder)
        let stored = names.filter { $0.hasPrefix("file-") && !$0.contains(".") }
        guard names.contains("index.db"), Files.byteCount(folder + "/index.db") != 0 else {
            return stored.isEmpty
        }
        guard
            let index = try? Database(
                path: folder + "/index.db", migrations: migrations, isReadOnly: true),
            (try? index.rows("PRAGMA integrity_check(1)")) == [[.text("ok")]],
            let known = try? Set(index.rows("SELECT id FROM files").map { $0[0].text })
        else { return false }
        // A file that was deleted meanwhile is in neither.
        return stored.allSatisfy { known.contains($0) || Files.stamp(folder + "/" + $0) == nil }
    }

    init(in folder: String) throws(DataError) {
        do { try Files.makeDirectory(folder, mode: 0o700) } catch { throw DataError(error) }
        self.folder = folder
        database = try Database(path: folder + "/index.db", migrations: Self.migrations)
    }

    func path(of id: String) -> String { folder + "/" + id }

    /// The time, a count within that second, and 16 digits that are random after the mark.
    private func newID(
        _ prefix: String, mark: UInt64 = 0, in table: String, of principal: Principal
    )
        throws(DataError) -> String
    {
        let start = prefix + String(now, radix: 16)
        let count = try database.rows(
            "SELECT count(*) FROM \(table) WHERE customer = ? AND id > ?",
            [SQLValue(principal), .text(start)])[0][0].integer
        return start + String(0x10000 + count, radix: 16).suffix(4)
            + hexadecimal(
                SystemEntropy.bytes(8).enumerated().map {
                    $1 | UInt8(truncatingIfNeeded: mark >> (56 - 8 * $0))
                })
    }

    /// The clauses that select the rows of the principal `?1`. Both the table and its index must
    /// name it, so that damage to either gives a row to nobody instead of somebody else.
    private func held(in table: String) -> String {
        """
        \(table) INDEXED BY \(table)_by_customer WHERE customer = ?1 AND EXISTS (
            SELECT 1 FROM \(table) AS twin NOT INDEXED
                WHERE twin.rowid = \(table).rowid AND +twin.customer = ?1
                    AND +twin.id = \(table).id)
        """
    }

    /// The clauses that select a page. `?2` is the cursor, and `?3` the number of rows.
    private func clauses(of page: ListQuery) -> String {
        let (relation, order) = page.isAscending ? (">", "ASC") : ("<", "DESC")
        return "(?2 IS NULL OR id \(relation) ?2) ORDER BY id \(order) LIMIT ?3 + 1"
    }

    /// How much a principal stores.
    func holdings(of principal: Principal) throws(DataError) -> (
        byteCount: Int, fileCount: Int, batchCount: Int, openCount: Int
    ) {
        let row = try database.rows(
            """
            SELECT * FROM (SELECT sum(bytes), count(*) FROM files WHERE customer = ?1),
                (SELECT count(*), sum(ended IS NULL) FROM batches WHERE customer = ?1)
            """, [SQLValue(principal)])[0].map { Int($0.integer) }
        return (row[0], row[1], row[2], row[3])
    }

    /// An open batch keeps its input.
    func deleteExpiredFiles() throws(DataError) {
        let ids = try database.rows(
            """
            SELECT id FROM files WHERE expires <= ?
                AND id NOT IN (SELECT input FROM batches WHERE ended IS NULL)
            """, [SQLValue(now)])
        for row in ids {
            try? Files.remove(path(of: row[0].text))
            try database.run("DELETE FROM files WHERE id = ?", row)
        }
    }

    /// Deletes expired files, old batches, and what crashes have left.
    func sweep() throws(DataError) {
        try deleteExpiredFiles()
        try database.run(
            "DELETE FROM batches WHERE ended < ?", [SQLValue(now - Limits.storedFileSeconds)])
        try database.run("DELETE FROM unchecked WHERE batch NOT IN (SELECT id FROM batches)")
        for name in Files.list(folder) where name.hasPrefix("file-") || name.hasPrefix("batch_") {
            // The index may have been lost, and may yet be restored.
            guard Files.stamp(path(of: name))?.seconds ?? now < now - Limits.storedFileSeconds
            else { continue }
            let owners = try database.rows(
                """
                SELECT 1 FROM files WHERE id = ?1
                    UNION SELECT 1 FROM batches WHERE id = ?1 AND ended IS NULL
                """, [.text(String(name.prefix { $0 != "." }))])
            if owners.isEmpty { try? Files.remove(path(of: name)) }
        }
    }

    // MARK: files

    /// Writes a file and returns its ID. Unless it is published, it is deleted after an hour.
    func addFile(
        named name: String, purpose: String, of principal: Principal,
        write: (inout NewFile) throws -> Void
    ) throws -> String {
        let id = try newID("file-", in: "files", of: principal)
        try database.run(
            "INSERT INTO files VALUES (?, ?, ?, ?, 0, ?5, ?5 + 3600, 0)",
            [.text(id), SQLValue(principal), .text(purpose), .text(name), SQLValue(now)])
        var file = try NewFile(at: path(of: id) + ".new", mode: 0o600, isDurable: true)
        try write(&file)
        try file.name(path(of: id))
        return id
    }

    func publish(file id: String, lifeSeconds: Int) throws(DataError) {
        guard let byteCount = Files.byteCount(path(of: id)) else {
            throw DataError("\(path(of: id)) was deleted while it was being written.")
        }
        try database.run(
            "UPDATE files SET is_complete = 1, bytes = ?, expires = created + ? WHERE id = ?",
            [SQLValue(byteCount), SQLValue(lifeSeconds), .text(id)])
    }

    func deleteFile(_ file: StoredFile) throws(DataError) {
        let id = file.id
        // The contents go first, because the index can't change on a full disk.
        if try !openBatches().contains(where: { $0.inputID == id }) {
            try? Files.remove(path(of: id))
        }
        try database.run("UPDATE files SET expires = 0 WHERE id = ?", [.text(id)])
        try deleteExpiredFiles()
    }

    func file(_ id: String, of principal: Principal) throws(DataError) -> StoredFile? {
        try files(of: principal, where: "id = ?2", [.text(id)]).first
    }

    func files(of principal: Principal, on page: ListQuery) throws(DataError) -> [StoredFile] {
        try files(
            of: principal, where: "purpose = coalesce(?4, purpose) AND " + clauses(of: page),
            [SQLValue(page.after), SQLValue(page.limit), SQLValue(page.purpose)])
    }

    private func files(of principal: Principal, where clauses: String, _ values: [SQLValue])
        throws(DataError) -> [StoredFile]
    {
        try database.rows(
            """
            SELECT id, purpose, name, bytes, created, expires FROM \(held(in: "files"))
                AND is_complete AND expires > \(now) AND \(clauses)
            """, [SQLValue(principal)] + values
        ).map(StoredFile.init)
    }

    // MARK: batches

    func addBatch(_ new: NewBatch, of principal: Principal, revocationCount: Int) throws(DataError)
        -> StoredBatch
    {
        let batch = StoredBatch(
            id: try newID("batch_", mark: UsageRow.Key.batchMark, in: "batches", of: principal),
            of: principal,
            revocationCount: revocationCount, new)
        try database.run(
            "INSERT INTO batches VALUES (?, ?, ?, ?, NULL, ?, ?)",
            [
                .text(batch.id), SQLValue(principal), .text(new.fileID),
                SQLValue(new.outputLifeSeconds), .text(batch.json), SQLValue(batch.revocationCount),
            ])
        return batch
    }

    func batch(_ id: String, of principal: Principal) throws(DataError) -> StoredBatch? {
        try batches(from: held(in: "batches") + " AND id = ?2", [SQLValue(principal), .text(id)])
            .first
    }

    func batches(of principal: Principal, on page: ListQuery) throws(DataError) -> [StoredBatch] {
        try batches(
            from: held(in: "batches") + " AND " + clauses(of: page),
            [SQLValue(principal), SQLValue(page.after), SQLValue(page.limit)])
    }

    /// The batches that have not ended, oldest first.
    func openBatches() throws(DataError) -> [StoredBatch] {
        try batches(from: "batches WHERE ended IS NULL", []).sorted { $0.id < $1.id }
    }

    /// Changes a batch atomically, along with whatever else `body` changes, and returns it.
    @discardableResult
    func change(_ batch: StoredBatch, _ body: (inout StoredBatch) throws(DataError) -> Void)
        throws(DataError) -> StoredBatch
    {
        let id = batch.id
        return try database.transaction { () throws(DataError) in
            guard let old = try self.batch(id, of: batch.principal) else {
                throw DataError("\(id) is missing from \(folder).")
            }
            var new = old
            try body(&new)
            guard new.fields != old.fields else { return old }
            try database.run(
                "UPDATE batches SET object = ?, ended = ? WHERE id = ?",
                [.text(new.json), new.status.isOpen ? .null : SQLValue(now), .text(id)])
            return new
        }
    }

    private func batches(from clauses: String, _ values: [SQLValue]) throws(DataError)
        -> [StoredBatch]
    {
        try database.rows(
            "SELECT id, customer, output_seconds, object, revocations FROM " + clauses, values
        ).map { row in
            StoredBatch(
                id: row[0].text,
                principal: Principal(id: CustomerID(rawValue: UInt64(bitPattern: row[1].integer))),
                revocationCount: Int(row[4].integer), outputLifeSeconds: Int(row[2].integer),
                fields: (try? JSONValue(parsing: Array(row[3].text.utf8)).object) ?? JSONObject())
        }
    }
}

/// An uploaded file, or the results of a batch.
struct StoredFile {
    let id: String
    let purpose: String
    let byteCount: Int
    /// The object that the API shows.
    let json: String

    fileprivate init(_ row: [SQLValue]) {
        (id, purpose, byteCount) = (row[0].text, row[1].text, Int(row[3].integer))
        var line = JSONLine()
        line.add("id", id)
        line.add("object", "file")
        line.add("purpose", purpose)
        line.add("filename", row[2].text)
        line.add("bytes", byteCount)
        line.add("created_at", Int(row[4].integer))
        line.add("expires_at", Int(row[5].integer))
        line.add("status", "processed")
        line.add("status_details", raw: "null")
        json = line.text
    }
}

extension SQLValue {
    fileprivate init(_ principal: Principal) {
        self = .integer(Int64(bitPattern: principal.id.rawValue))
    }
    fileprivate init(_ text: String?) { self = text.map(SQLValue.text) ?? .null }
}
