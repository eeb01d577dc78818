import Database
import Platform
import Primitives
import Wire

/// The tabs on which a node has proved more work than the gateway has exported. A gateway that has
/// lost vouchers, as in a restore, has usually lost the tokens of those requests too.
extension FleetBooks {
    func hasUnreportedWork() throws(DataError) -> Bool {
        try !database.rows("SELECT 1 FROM unreported LIMIT 1").isEmpty
    }

    /// Notes that a node's voucher has raised its tab from the total `known`.
    func noteUnreported(_ voucher: Voucher, above known: UInt64) throws(DataError) {
        try database.run(
            "INSERT OR IGNORE INTO unreported VALUES (?, ?)",
            [.blob(voucher.tabID.bytes), SQLValue(known)])
    }

    /// Notes a gateway's own copy of a voucher, whose tab has the total `known` in the books.
    func noteReported(_ voucher: Voucher, of known: UInt64) throws(DataError) {
        let tab = SQLValue.blob(voucher.tabID.bytes)
        if voucher.milliunits >= known {
            try database.run("DELETE FROM unreported WHERE tab = ?", [tab])
        } else {
            try database.run(
                "UPDATE unreported SET reported = max(reported, ?) WHERE tab = ?",
                [SQLValue(voucher.milliunits), tab])
        }
    }

    func reportedTotal(of voucher: Voucher) throws(DataError) -> UInt64 {
        let rows = try database.rows(
            "SELECT reported FROM unreported WHERE tab = ?", [.blob(voucher.tabID.bytes)])
        return rows.first?[0].count ?? voucher.milliunits
    }
}
