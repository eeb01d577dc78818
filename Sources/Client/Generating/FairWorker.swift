public import Platform
public import Primitives
import Synchronization

/// A worker thread that parses or tokenizes large API requests, so that they don't delay small
/// ones. Each client gets an equal share of its time.
public final class FairWorker: Sendable {
    /// A queued job for the thread that handles large API requests, and its request's size in
    /// bytes.
    private struct Job: Sendable {
        var id: ClientRequestID
        var byteCount: Int
        var run: @Sendable () -> Void
    }

    private let queue = Mutex(FairQueue<Job>())
    private let byteLimit: Int
    private let thread: WorkerThread

    /// Starts the thread.
    ///
    /// - Parameter byteLimit: The total size of the requests that may wait.
    public init(jobLimit: Int, byteLimit: Int) throws(SystemError) {
        self.byteLimit = byteLimit
        thread = try WorkerThread(name: "bored-calls", capacity: jobLimit)
    }

    /// Queues the parsing or tokenizing of a large API request on a worker thread. Returns false if
    /// the queue is full.
    public func submit(
        _ id: ClientRequestID, of client: String, byteCount: Int,
        _ run: @escaping @Sendable () -> Void
    ) -> Bool {
        let isAdded = queue.withLock { queue in
            let waiting = queue.jobs.reduce(byteCount) { $0 + $1.byteCount }
            guard waiting <= byteLimit else { return false }
            queue.add(Job(id: id, byteCount: byteCount, run: run), of: client, cost: byteCount)
            return true
        }
        return isAdded
            && thread.submit { [self] in queue.withLock { $0.next() }?.run() }
    }

    /// Drops the queued parsing jobs of an API request whose client has disconnected.
    public func forget(_ id: ClientRequestID) {
        queue.withLock { $0.removeAll { $0.id == id } }
    }

    public func finish() { thread.finish() }
}
