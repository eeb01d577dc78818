import Database
import Identity
import Platform
import Primitives
import Wire

/// Closes months from their issued statements, in books that were restored or are another
/// administrator's.
extension FleetBooks {
    /// Imports the output directories of `bored fleet statement`, the earliest month first.
    func importStatements(in folders: [String], problems: inout [String]) throws(DataError)
        -> ImportCounts
    {
        var (counts, found) = (ImportCounts(), [(folder: String, record: MonthRecord)]())
        for folder in folders {
            let path = folder + "/" + StatementFolder.record
            guard Files.byteCount(path) != nil else {
                problems.append(
                    "\(folder) has no final statement, or lacks its \(StatementFolder.record).")
                continue
            }
            do { found.append((folder, try MonthRecord(at: path, of: fleet))) } catch {
                problems.append(error.description)
            }
        }
        for (folder, record) in found.sorted(by: { $0.record.month < $1.record.month }) {
            do throws(DataError) {
                if try database.transaction({ () throws(DataError) in
                    try close(record, from: folder)
                }) {
                    counts.months += 1
                }
            } catch { problems.append(error.description) }
        }
        return counts
    }

    /// Throws if the books have closed the month of an issued statement with other payouts.
    func checkAmounts(of issued: MonthRecord, in folder: String) throws(DataError) {
        guard let known = try record(of: issued.month)?.owners, known != issued.owners else {
            return
        }
        throw DataError(
            "The books have closed \(issued.month) with other amounts than \(folder). Keep that "
                + "directory, and correct the difference with bored fleet adjust.")
    }

    /// Returns false if the books have this statement already.
    private func close(_ record: MonthRecord, from folder: String) throws(DataError) -> Bool {
        let (month, latest) = (record.month, try closedMonths().first)
        if let latest, latest >= month {
            try checkAmounts(of: record, in: folder)
            return false
        }
        if let previous = record.previous, latest.map({ $0 < previous }) ?? true {
            throw DataError("\(folder) follows the statement for \(previous). Import that one too.")
        }
        // The open entries are entered again afterwards, so that only their rest remains to be
        // paid.
        let range = [latest?.next.column ?? SQLValue(0), month.column]
        let usage = try usage(from: latest?.next, through: month)
        try database.execute("CREATE TEMP TABLE reopened (voucher BLOB)")
        try database.run(
            "INSERT INTO reopened SELECT voucher FROM entries WHERE month BETWEEN ? AND ?", range)
        for table in ["entries", "usage"] {
            try database.run("DELETE FROM \(table) WHERE month BETWEEN ? AND ?", range)
        }
        try addStatements(in: folder, of: record)
        for entry in record.usage { try keep(entry, in: month) }
        for adjustment in record.adjustments { try keep(adjustment, in: month) }
        try keep(record)
        var merger = try BooksMerger(into: self)
        try database.forEachRow("SELECT voucher FROM reopened") { row throws(DataError) in
            guard let voucher = try? Voucher(decoding: row[0].blob) else { throw damaged }
            try merger.add(voucher, from: .books)
        }
        for (_, entry) in usage { try merger.add(entry.total, from: entry.gateway) }
        try database.execute("DROP TABLE reopened")
        return true
    }

    private func addStatements(in folder: String, of record: MonthRecord) throws(DataError) {
        var members = Set<NodeID>()
        for path in StatementFolder.statements(in: folder) {
            let statement = try OwnerStatement(at: path, of: fleet)
            guard statement.isFinal, statement.month == record.month else { continue }
            members.insert(statement.member)
            for line in statement.lines {
                try keep(line.voucher, earlier: line.earlier, in: record.month)
            }
        }
        guard members.count == record.statementCount else {
            throw DataError(
                "\(folder)/statements has \(members.count) of the month's \(record.statementCount) "
                    + "statements. Import the complete directory.")
        }
    }
}
