public import Accounting
public import MeshNode
public import Platform
public import Primitives
public import Wire

/// Where a node's event loop books its work and vouchers. The program supplies it, so that one
/// without a ledger needs no SQLite.
public protocol LedgerWriting: Sendable {
    /// Why the ledger can't be written, or nil if it can.
    var problem: DataError? { get }

    /// Queues entries for the next write, without waiting for the disk.
    func add(_ sums: DailySums, vouchers: [Voucher], on day: CalendarDay)

    /// Commits the queued entries, and returns when to call again.
    func write(at now: Instant, on today: CalendarDay) -> ComputeRound

    /// Commits the queued entries before the process exits.
    func flush(at now: Instant, on today: CalendarDay)

    /// Reads the next page of committed vouchers.
    func vouchers(after position: VoucherPosition) -> VoucherPage
}
