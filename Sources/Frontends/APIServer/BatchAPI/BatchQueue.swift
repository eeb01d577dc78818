import Gateway
import Generating
import Glibc
import Platform
import Primitives
import Store
import Synchronization

/// Decides which of a server's batches run. Of the servers that share a data directory, the one
/// that holds the folder's lock runs them all.
///
/// Only one thread calls `round`, and owns what is not atomic.
final class BatchQueue: @unchecked Sendable {
    private static let retryTime = Interval.seconds(30)
    private static let sweepInterval = Interval.minutes(10)

    let settings: GatewaySettings
    let service: AnswerService
    let folder: String
    let requestMetrics: SharedMetrics
    let metrics = BatchMetrics()
    private let stopping = Atomic(false)
    private let runningCount = Atomic(0)
    /// The batches whose threads have returned, each with the error that has stopped it.
    private let returned = Mutex<[(id: String, error: String?)]>([])
    private var running: [String: (principal: Principal, thread: PlainThread)] = [:]
    private var failures: [String: (error: String, retryAt: Instant)] = [:]
    private var lock: FileLock?
    private var nextSweep = Instant.origin
    private var storeError: String?

    init(_ settings: GatewaySettings, _ service: AnswerService, _ metrics: SharedMetrics) {
        requestMetrics = metrics
        (self.settings, self.service, folder) = (settings, service, settings.data.file("batches"))
    }

    var isStopping: Bool { stopping.load(ordering: .relaxed) }

    /// How many requests each batch may have open.
    var requestShare: Int {
        Limits.backgroundRequestCount / max(1, runningCount.load(ordering: .relaxed))
    }

    func stop() { stopping.store(true, ordering: .relaxed) }

    /// Waits until the running batches have saved their results, after `stop` and the last round.
    func join() {
        for entry in running.values { entry.thread.join() }
        lock = nil
    }

    func round() -> ComputeRound {
        for (id, error) in returned.withLock({ exchange(&$0, with: []) }) {
            running.removeValue(forKey: id)?.thread.join()
            if let error, error != failures[id]?.error { settings.log("\(id) waits: \(error)") }
            failures[id] = error.map { ($0, SystemClock.now() + Self.retryTime) }
        }
        do {
            if !isStopping, BatchStore.exists(in: folder) { try tend(BatchStore(in: folder)) }
            storeError = nil
        } catch {
            if storeError != "\(error)" { settings.log("batches can't run: \(error)") }
            storeError = "\(error)"
        }
        if running.isEmpty { lock = nil }
        runningCount.store(running.count, ordering: .relaxed)
        return .wait(until: SystemClock.now() + .seconds(running.isEmpty ? 5 : 1))
    }

    private func tend(_ store: BatchStore) throws {
        if lock == nil {
            lock = FileLock(try File(folder + "/lock", O_RDWR | O_CREAT, mode: 0o600))
        }
        guard lock != nil else { return }
        let (now, seconds) = (SystemClock.now(), Int(SystemClock.wallSeconds()))
        if nextSweep <= now {
            nextSweep = now + Self.sweepInterval
            try store.sweep()
        }
        let open = try store.openBatches()
        defer { metrics.setQueuedCount(open.count { running[$0.id] == nil }) }
        failures = failures.filter { id, _ in open.contains { $0.id == id } }
        // A key gets a second place only while half of them are free.
        for place in 1...Limits.runningBatchCountPerKey {
            for batch in open
            where running[batch.id] == nil && failures[batch.id]?.retryAt ?? now <= now {
                guard failures[batch.id] == nil || seconds < batch.expiresAt + 86_400 else {
                    try store.change(batch) {
                        $0.set(errors: [("server_error", "The server has lost the results.", nil)])
                        $0.status = .failed
                    }
                    continue
                }
                // One that only has to end need not wait for its turn.
                let isEnding = batch.status == .cancelling || seconds >= batch.expiresAt
                let isDue = isEnding || running.count { $1.principal == batch.principal } < place
                if isDue, running.count < Limits.runningBatchCount * (isEnding ? 2 : 1) / place {
                    try start(batch)
                }
            }
        }
    }

    private func start(_ batch: StoredBatch) throws(SystemError) {
        let thread = try PlainThread(name: "bored-batch") { [self] in
            var failure: String?
            do { try ServedBatch(batch, self).run() } catch {
                if !(error is ServedBatch.Interrupted) { failure = "\(error)" }
            }
            returned.withLock { [failure] in $0.append((batch.id, failure)) }
        }
        running[batch.id] = (batch.principal, thread)
    }
}
