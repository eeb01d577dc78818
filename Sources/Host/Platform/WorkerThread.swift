import CLinux
import Glibc
import Mailboxes
public import Primitives

/// Tells a worker thread when to run its background work next.
public enum ComputeRound: Hashable, Sendable {
    /// The worker thread should run its background work again immediately, because more is pending.
    case again
    /// The worker thread should next run its background work at the given time, or earlier if it is
    /// woken.
    case wait(until: Instant)
    /// The worker thread has no background work pending, and should sleep until it is woken.
    case rest
}

/// A thread that runs heavy jobs in order, so that the event loop never blocks on them.
///
/// The queue is bounded and rejects jobs when full. Each job posts its own result to the loop
/// through a `Mailbox`. While the queue is empty, the thread calls `round` for background work.
public final class WorkerThread: Sendable {
    public typealias Job = @Sendable () -> Void

    private let jobs: Mailbox<Job>
    private let changes: EventCount
    private let thread: PlainThread

    /// Starts a worker thread whose queue holds `capacity` jobs. While the queue is empty, the
    /// thread calls `round` to do one slice of background work.
    public init(
        name: String = "bored-compute", capacity: Int = Limits.computeJobCount,
        isBackground: Bool = false, round: @escaping @Sendable () -> ComputeRound = { .rest }
    ) throws(SystemError) {
        let changes = EventCount()
        let jobs = Mailbox<Job>(capacity: capacity + Limits.requiredJobCount) { changes.advance() }
        thread = try PlainThread(name: name, isBackground: isBackground) {
            Self.serve(jobs, changes, round)
        }
        self.jobs = jobs
        self.changes = changes
    }

    /// Queues a job for the worker thread. Returns false if the queue is full or the thread is
    /// shutting down.
    @discardableResult
    public func submit(_ job: @escaping Job) -> Bool {
        jobs.post(job, leaving: Limits.requiredJobCount)
    }

    /// Queues a clean-up job for the worker thread, even if the queue is full for ordinary jobs.
    /// The job is dropped during shutdown.
    public func require(_ job: @escaping Job) { jobs.require(job) }

    /// Wakes the worker thread because it has background work to do.
    public func wake() { changes.advance() }

    /// The number of jobs in the worker thread's queue, excluding the running one.
    public var waitingCount: Int { jobs.count }

    /// Waits for the worker thread to run all queued jobs and exit. Called at most once.
    public func finish() {
        jobs.close()
        thread.join()
    }

    private static func serve(
        _ jobs: Mailbox<Job>, _ changes: EventCount, _ round: () -> ComputeRound
    ) {
        while true {
            let seen = changes.value
            // Check for closure first: no job is posted after it, so the last one is not missed.
            let isEnding = jobs.isClosed
            if let job = jobs.next() {
                job()
            } else if isEnding {
                return
            } else {
                rest(round(), changes, since: seen)
            }
        }
    }

    private static func rest(_ round: ComputeRound, _ changes: EventCount, since seen: UInt32) {
        switch round {
        case .again: break
        case .rest: changes.wait(whileAt: seen, spinCount: PlatformSettings.computeSpinCount)
        case .wait(let until):
            let left = until.since(SystemClock.now())
            if left > .zero {
                changes.wait(
                    whileAt: seen, spinCount: PlatformSettings.computeSpinCount, limit: left)
            }
        }
    }
}

/// A plain pthread, outside of Swift's cooperative pool.
@safe
public final class PlainThread: Sendable {
    // pthread_t is an integer here; it is joined at most once, by the caller of `join`.
    private let handle: pthread_t

    /// Runs `body` on a new thread. The name (at most 15 bytes) appears in `top -H`.
    ///
    /// - Parameter isBackground: run only while no other program needs the core.
    public init(
        name: String, isBackground: Bool = false, _ body: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        let start = unsafe Unmanaged.passRetained(
            Start(name: name, isBackground: isBackground, body: body))
        var handle = pthread_t()
        // The new thread takes over the retained object. If creation fails, it is released here.
        let status = unsafe pthread_create(
            &handle, nil,
            { argument in
                guard let argument = unsafe argument else { return nil }
                unsafe Unmanaged<Start>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, start.toOpaque())
        guard status == 0 else {
            unsafe start.release()
            throw SystemError(code: status, call: "pthread_create")
        }
        self.handle = handle
    }

    /// Waits until the thread's function has returned (pthread_join). Called at most once.
    public func join() {
        let status = pthread_join(handle, nil)
        precondition(status == 0, "a thread is joined once, and not by itself")
    }

    /// Detaches the thread, so that its resources are freed when it exits. Called instead of
    /// `join`.
    public func detach() { pthread_detach(handle) }

    /// Lets other threads run on this core first.
    public static func yield() { sched_yield() }
}

/// The name, priority and body that are handed to a new pthread.
private final class Start: Sendable {
    private let name: String
    private let isBackground: Bool
    private let body: @Sendable () -> Void

    init(name: String, isBackground: Bool, body: @escaping @Sendable () -> Void) {
        self.name = name
        self.isBackground = isBackground
        self.body = body
    }

    func run() {
        // The C string is valid for the duration of the call.
        unsafe bored_thread_name(name)
        if isBackground { bored_thread_background() }
        body()
    }
}

/// An event count: a counter that threads wait on by spinning briefly and then sleeping in the
/// kernel (futex(2)).
///
/// A thread reads `value`, checks for work and, if there is none, waits for the value to change. An
/// `advance` between those steps is never missed.
@safe
package final class EventCount: Sendable {
    // Allocated once and freed in deinit. The C functions use only atomic operations on it.
    nonisolated(unsafe) private let counter: UnsafeMutablePointer<bored_event_count>

    package init() {
        guard let counter = unsafe bored_event_count_make() else { fatalError("out of memory") }
        unsafe self.counter = counter
    }

    deinit { unsafe bored_event_count_free(counter) }

    package var value: UInt32 { unsafe bored_event_count_value(counter) }
    package func advance() { unsafe bored_event_count_advance(counter) }

    /// Blocks the calling thread until the event count differs from `seen` or the timeout `limit`
    /// has elapsed.
    package func wait(whileAt seen: UInt32, spinCount: Int, limit: Interval? = nil) {
        let nanoseconds = limit.map { max(1, $0.nanoseconds) } ?? 0
        unsafe bored_event_count_wait(counter, seen, CInt(spinCount), nanoseconds)
    }
}
