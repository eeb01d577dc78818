public import Accounting
import Database
public import Platform
public import Primitives
import Synchronization
public import Wire

/// Writes a process's work and vouchers to its ledger. One thread adds them without waiting for
/// the disk, and another one commits them.
///
/// While the file can't be written, they wait in memory and the write is retried. The file is
/// opened for each write, so that a damaged one can be moved away without a restart.
public final class LedgerWriter: Sendable {
    /// An unbroken series of failed writes to a ledger.
    private struct Outage {
        var start: Instant
        var pause = Backoff(LedgerSettings.retryPauses)
        var retryAt = Instant.origin
    }

    /// What a ledger's writer remembers between writes. Its lock is held during a write.
    private struct Progress {
        var outage: Outage?
        /// Whether the ledger has yet to be opened for the first time, even with nothing to write.
        var needsOpening: Bool
        var prunedBefore = CalendarDay.first
    }

    public let folder: String
    private let node: NodeProfile?
    private let log: @Sendable (String) -> Void
    private let backlog: Mutex<LedgerBacklog>
    private let progress: Mutex<Progress>
    private let failure = Mutex<DataError?>(nil)

    /// Creates the writer of a data directory's ledger, which creates no file until it has entries.
    ///
    /// - Parameters:
    ///   - node: What the ledger should know about the directory's node. Nil for a client.
    ///   - log: Receives one line when the accounting stops, and one when it resumes.
    public init(
        in folder: String, node: NodeProfile?, voucherLimit: Int = Limits.backlogVoucherCount,
        log: @escaping @Sendable (String) -> Void
    ) {
        (self.folder, self.node, self.log) = (folder, node, log)
        backlog = Mutex(LedgerBacklog(voucherLimit: voucherLimit))
        // A starting node rolls back a write that a crash interrupted, and saves its new options.
        progress = Mutex(Progress(needsOpening: node != nil && Ledger.exists(in: folder)))
    }

    /// Why the ledger can't be written, or nil if the accounting is running.
    public var problem: DataError? { failure.withLock { $0 } }

    /// Queues a day's sums and some vouchers for the next write to the ledger.
    public func add(_ sums: DailySums, vouchers: [Voucher], on day: CalendarDay) {
        backlog.withLock { backlog in
            backlog.add(sums, on: day)
            for voucher in vouchers { backlog.add(voucher) }
        }
    }

    /// Commits the queued entries to the ledger, unless a failed write is too recent. Returns when
    /// to call again.
    public func write(at now: Instant, on today: CalendarDay) -> ComputeRound {
        progress.withLock { progress in
            if progress.outage?.retryAt ?? now <= now {
                commit(&progress, isLast: false, at: now, on: today)
            }
            return progress.outage.map { .wait(until: $0.retryAt) } ?? .rest
        }
    }

    /// Commits the queued entries to the ledger before the process exits, and waits until they are
    /// on disk or the write has failed.
    public func flush(at now: Instant, on today: CalendarDay) {
        progress.withLock { commit(&$0, isLast: true, at: now, on: today) }
    }

    private func commit(
        _ progress: inout Progress, isLast: Bool, at now: Instant, on today: CalendarDay
    ) {
        let entries = backlog.withLock { $0.take() }
        guard !entries.isEmpty || progress.needsOpening else { return }
        let wait = isLast && problem == nil ? LedgerSettings.lastLockWait : LedgerSettings.lockWait
        // The vouchers' own dates keep a clock that jumps ahead from deleting the whole ledger.
        let newest = entries.vouchers.values.lazy.map(\.tab.day).max() ?? .first
        let oldestKept = min(today, newest) + -Limits.voucherKeepDayCount
        do throws(DataError) {
            try Ledger(in: folder, lockWait: wait).book(
                entries, of: node,
                pruningBefore: oldestKept > progress.prunedBefore ? oldestKept : nil)
        } catch {
            backlog.withLock { $0.restore(entries) }
            return fail(error, &progress, isLast: isLast, at: now)
        }
        progress = Progress(
            needsOpening: false, prunedBefore: max(progress.prunedBefore, oldestKept))
        guard failure.withLock({ $0.take() }) != nil else { return }
        let count = entries.droppedCount
        log("accounting has resumed" + (count > 0 ? "; entries lost meanwhile: \(count)" : ""))
    }

    private func fail(_ error: DataError, _ progress: inout Progress, isLast: Bool, at now: Instant)
    {
        var outage = progress.outage ?? Outage(start: now)
        outage.retryAt = now + outage.pause.next()
        progress.outage = outage
        // A node and an API server that share a ledger often find it locked for a moment.
        let isLocked = error == Database.lockError(at: Ledger.path(in: folder))
        guard !isLocked || isLast || now.since(outage.start) >= LedgerSettings.lockPatience,
            failure.withLock({ exchange(&$0, with: error) }) == nil
        else { return }
        log("accounting has stopped, but responses are not affected: \(error)")
    }
}
