package import Primitives
import Synchronization
package import TaskRunning

/// What a server's batches have done and have left to do, for Prometheus. Any thread may use it.
package final class BatchMetrics: Sendable {
    private struct State {
        /// The progress of each running batch, by its ID.
        var running: [String: RunProgress] = [:]
        var queuedCount = 0
        var completedCount = 0
        var failedCount = 0
    }

    private let state = Mutex(State())

    package init() {}

    package func update(_ progress: RunProgress, of batch: String) {
        state.withLock { state in
            let before = state.running.updateValue(progress, forKey: batch)
            state.completedCount +=
                progress.doneCount - (before?.doneCount ?? progress.resumedCount)
            state.failedCount += progress.failedCount - (before?.failedCount ?? 0)
        }
    }

    package func remove(_ batch: String) { state.withLock { $0.running[batch] = nil } }

    func setQueuedCount(_ count: Int) { state.withLock { $0.queuedCount = count } }

    package func write(to text: inout MetricsText, at now: Instant) {
        let state = state.withLock { $0 }
        let remaining = state.running.values.reduce(0) {
            $0 + $1.taskCount - $1.doneCount - $1.failedCount
        }
        let rate = state.running.values.reduce(0) { $0 + ($1.rate(at: now) ?? 0) }
        text.add(
            "batches", .gauge, "Open batches.",
            [("running", state.running.count), ("queued", state.queuedCount)].map {
                .init(Double($1), [.init("state", $0)])
            })
        text.add(
            "batch_requests_total", .counter, "Requests of batches that have their result.",
            [("completed", state.completedCount), ("failed", state.failedCount)].map {
                .init(Double($1), [.init("result", $0)])
            })
        text.add(
            "batch_remaining_requests", .gauge, "Requests of running batches without a result.",
            [.init(Double(remaining))])
        // Before the first result, there is no estimate.
        text.add(
            "batch_remaining_seconds", .gauge,
            "The time that those take at the recent rate.",
            remaining == 0
                ? [.init(0)] : rate > 0 ? [.init((Double(remaining) / rate).rounded())] : [])
    }
}
