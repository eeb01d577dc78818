import FleetAdministration
import Ledger
import Primitives

extension Diagnosis {
    /// Checks for `bored doctor` that a data directory's ledger can be read and written. A ledger
    /// that works, or that this user may not see, gives no finding.
    static func ledger(in directory: String) -> Finding? {
        guard !EarningsReport.isDenied(directory) else { return nil }
        let report = try? EarningsReport(
            in: directory, on: .last ... .last, electricity: Electricity())
        guard report == nil || report?.problem != nil else { return nil }
        return Finding(
            "ledger", .fault, "Damaged, locked or not writable, so work is not being recorded.",
            "Run bored earnings to see the exact error.")
    }
}
