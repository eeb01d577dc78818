public import Primitives

/// Limits on what a ledger keeps in memory and on disk.
extension Limits {
    /// How many vouchers wait in memory while the ledger can't be written. Those of further tabs
    /// are dropped.
    public static let backlogVoucherCount = 65_536
    /// How many days' sums wait in memory while the ledger can't be written. Later days are
    /// dropped.
    public static let backlogDayCount = 400
    /// For how many days a ledger keeps a voucher.
    public static let voucherKeepDayCount = 400
}
