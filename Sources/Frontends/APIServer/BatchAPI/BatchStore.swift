import Database
import Gateway
import JSON
import Platform
import Primitives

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
        """
    ]

    let folder: String
    private let database: Database
    private var now: Int { Int(SystemClock.wallSeconds()) }

    static func exists(in folder: String) -> Bool { Files.stamp(folder + "/index.db") != nil }

    init(in folder: String) throws(DataError) {
        do { try Files.makeDirectory(folder, mode: 0o700) } catch { throw DataError(error) }
        self.folder = folder
        database = try Database(path: folder + "/index.db", migrations: Self.migrations)
    }

    func path(of id: String) -> String { folder + "/" + id }

    /// The time, a count within that second, and random digits.
    private func newID(_ prefix: String, in table: String, of customer: CustomerID)
        throws(DataError) -> String
    {
        let start = prefix + String(now, radix: 16)
        let count = try database.rows(
            "SELECT count(*) FROM \(table) WHERE customer = ? AND id > ?",
            [SQLValue(customer), .text(start)])[0][0].integer
        return start + String(0x10000 + count, radix: 16).suffix(4)
            + hexadecimal(SystemEntropy.bytes(8))
    }

    /// The clauses that select a page. `?2` is the cursor, and `?3` the number of rows.
    private func clauses(of page: ListQuery) -> String {
        let (relation, order) = page.isAscending ? (">", "ASC") : ("<", "DESC")
        return "(?2 IS NULL OR id \(relation) ?2) ORDER BY id \(order) LIMIT ?3 + 1"
    }

    /// How much a customer stores.
    func holdings(of customer: CustomerID) throws(DataError) -> (
        byteCount: Int, fileCount: Int, batchCount: Int, openCount: Int
    ) {
        let row = try database.rows(
            """
            SELECT * FROM (SELECT sum(bytes), count(*) FROM files WHERE customer = ?1),
                (SELECT count(*), sum(ended IS NULL) FROM batches WHERE customer = ?1)
            """, [SQLValue(customer)])[0].map { Int($0.integer) }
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
        named name: String, purpose: String, of customer: CustomerID,
        write: (inout NewFile) throws -> Void
    ) throws -> String {
        let id = try newID("file-", in: "files", of: customer)
        try database.run(
            "INSERT INTO files VALUES (?, ?, ?, ?, 0, ?5, ?5 + 3600, 0)",
            [.text(id), SQLValue(customer), .text(purpose), .text(name), SQLValue(now)])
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

    func deleteFile(_ id: String) throws(DataError) {
        // The contents go first, because the index can't change on a full disk.
        if try !openBatches().contains(where: { $0.inputID == id }) {
            try? Files.remove(path(of: id))
        }
        try database.run("UPDATE files SET expires = 0 WHERE id = ?", [.text(id)])
        try deleteExpiredFiles()
    }

    func file(_ id: String, of customer: CustomerID) throws(DataError) -> StoredFile? {
        try files(of: customer, where: "id = ?2", [.text(id)]).first
    }

    func files(of customer: CustomerID, on page: ListQuery) throws(DataError) -> [StoredFile] {
        try files(
            of: customer, where: "purpose = coalesce(?4, purpose) AND " + clauses(of: page),
            [SQLValue(page.after), SQLValue(page.limit), SQLValue(page.purpose)])
    }

    private func files(of customer: CustomerID, where clauses: String, _ values: [SQLValue])
        throws(DataError) -> [StoredFile]
    {
        try database.rows(
            """
            SELECT id, purpose, name, bytes, created, expires FROM files
                WHERE customer = ?1 AND is_complete AND expires > \(now) AND \(clauses)
            """, [SQLValue(customer)] + values
        ).map(StoredFile.init)
    }

    // MARK: batches

    func addBatch(_ new: NewBatch, of customer: Customer?) throws(DataError) -> StoredBatch {
        let batch = StoredBatch(
            id: try newID("batch_", in: "batches", of: customer?.id ?? .owner), of: customer, new)
        try database.run(
            "INSERT INTO batches VALUES (?, ?, ?, ?, NULL, ?, ?)",
            [
                .text(batch.id), SQLValue(batch.customer), .text(new.fileID),
                SQLValue(new.outputLifeSeconds), .text(batch.json), SQLValue(batch.revocationCount),
            ])
        return batch
    }

    func batch(_ id: String) throws(DataError) -> StoredBatch? {
        try batches(where: "id = ?", [.text(id)]).first
    }

    func batches(of customer: CustomerID, on page: ListQuery) throws(DataError) -> [StoredBatch] {
        try batches(
            where: "customer = ?1 AND " + clauses(of: page),
            [SQLValue(customer), SQLValue(page.after), SQLValue(page.limit)])
    }

    /// The batches that have not ended, oldest first.
    func openBatches() throws(DataError) -> [StoredBatch] {
        try batches(where: "ended IS NULL", []).sorted { $0.id < $1.id }
    }

    /// Changes a batch atomically, along with whatever else `body` changes, and returns it.
    @discardableResult
    func change(_ id: String, _ body: (inout StoredBatch) throws(DataError) -> Void)
        throws(DataError) -> StoredBatch
    {
        try database.transaction { () throws(DataError) in
            guard let old = try batch(id) else {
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

    private func batches(where clauses: String, _ values: [SQLValue]) throws(DataError)
        -> [StoredBatch]
    {
        try database.rows(
            "SELECT id, customer, output_seconds, object, revocations FROM batches WHERE "
                + clauses,
            values
        ).map { row in
            StoredBatch(
                id: row[0].text, customer: CustomerID(rawValue: UInt64(bitPattern: row[1].integer)),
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
    fileprivate init(_ customer: CustomerID) {
        self = .integer(Int64(bitPattern: customer.rawValue))
    }
    fileprivate init(_ text: String?) { self = text.map(SQLValue.text) ?? .null }
}
