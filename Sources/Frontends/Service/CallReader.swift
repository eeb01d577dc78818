import Gateway
import Primitives
import Runtime
import Synchronization

/// Reads long requests on a thread of its own, so that the one with the connections goes on. Each
/// client gets an equal part of it.
final class CallReader: Sendable {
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

    /// False where too much waits already.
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

    /// The client has gone.
    func forget(_ id: ClientRequestID) {
        queue.withLock { $0.removeAll { $0.id == id } }
    }

    func finish() { thread.finish() }
}
