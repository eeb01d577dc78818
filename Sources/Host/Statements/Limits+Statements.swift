import Primitives

/// Limits on the files with which a fleet's work is billed and paid.
extension Limits {
    /// The maximum size of one record in a file from `bored fleet export`. A longer one means that
    /// the file is damaged.
    static let exportRecordByteCount = 4_096
    /// The maximum size of a customer's name in an export, in bytes.
    static let exportedNameByteCount = 1_024
    /// The maximum size of the statement file that `bored fleet verify` reads. It holds about a
    /// million vouchers.
    static let statementByteCount = 256 << 20
    /// How many vouchers are read from a ledger at once, to export or check them.
    static let ledgerPageCount = 4_096
    /// The size of the page cache of a fleet's database of collected vouchers, in KiB.
    static let booksCacheKibibytes = 128 << 10
    /// The most policies that are read from an export. A gateway keeps fewer.
    static let exportPolicyCount = 16
}
