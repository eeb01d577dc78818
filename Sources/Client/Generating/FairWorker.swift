import Gateway
import HTTP
import Platform
import Primitives
import Synchronization

/// A worker thread that parses or tokenizes large API requests, so that they don't delay small
/// ones. Each client gets an equal share of its time.
final class CallReader: Sendable {
    /// A queued job for the thread that handles large API requests, and its request's size in
    /// bytes.
    private struct Job: Sendable {
        var id: ClientRequestID
        var byteCount: Int
        var run: @Sendable () -> Void
    }

    private let queue = Mutex(FairQueue<Job>())
    private let thread: WorkerThread

    init() throws(SystemError) {
        thread = try WorkerThread(name: "bored-calls", capacity: Limits.httpConnectionCount)
    }

    /// Queues the parsing or tokenizing of a large API request on a worker thread. Returns false if
    /// the queue is full.
    func submit(
        _ id: ClientRequestID, of client: String, byteCount: Int,
        _ run: @escaping @Sendable () -> Void
    ) -> Bool {
        let isAdded = queue.withLock { queue in
            let waiting = queue.jobs.reduce(byteCount) { $0 + $1.byteCount }
            guard waiting <= Limits.httpBodiesByteCount else { return false }
            queue.add(Job(id: id, byteCount: byteCount, run: run), of: client, cost: byteCount)
            return true
        }
        return isAdded
            && thread.submit { [self] in queue.withLock { $0.next() }?.run() }
    }

    /// Drops the queued parsing jobs of an API request whose client has disconnected.
    func forget(_ id: ClientRequestID) {
        queue.withLock { $0.removeAll { $0.id == id } }
    }

    func finish() { thread.finish() }
}
