import CLinux
import Glibc
import Mailboxes
public import Primitives

/// When a worker thread calls its background work next.
public enum ComputeRound: Hashable, Sendable {
    /// At once: there is more to do.
    case again
    /// At this moment, or as soon as the thread is woken.
    case wait(until: Instant)
    /// When the thread is woken: there is nothing to do.
    case rest
}

/// A thread that runs heavy jobs in order, so that the event loop's thread never blocks on them.
///
/// Jobs wait in a bounded queue; a full queue refuses. A job sends its result to the loop itself,
/// through a `Mailbox`. While no job waits, the thread calls `round` for background work.
public final class WorkerThread: Sendable {
    public typealias Job = @Sendable () -> Void

    private let jobs: Mailbox<Job>
    private let changes: EventCount
    private let thread: PlainThread

    /// Starts the thread; at most `capacity` jobs wait. `round` does a part of the background work.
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

    /// Adds a job; false when the queue is full or the thread is ending.
    @discardableResult
    public func submit(_ job: @escaping Job) -> Bool {
        jobs.post(job, leaving: Limits.requiredJobCount)
    }

    /// Adds a clean-up job, even to a full queue. Dropped during shutdown.
    public func require(_ job: @escaping Job) { jobs.require(job) }

    /// Tells the thread that there is background work.
    public func wake() { changes.advance() }

    /// Jobs in the queue, without the running one.
    public var waitingCount: Int { jobs.count }

    /// Runs all queued jobs, then ends the thread. Called at most once.
    public func finish() {
        jobs.close()
        thread.join()
    }

    private static func serve(
        _ jobs: Mailbox<Job>, _ changes: EventCount, _ round: () -> ComputeRound
    ) {
        while true {
            let seen = changes.value
            // Nothing comes after the end, so that the last job is found behind it.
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

    /// Starts `body`. The name (at most 15 bytes) is what `top -H` shows.
    ///
    /// - Parameter isBackground: the thread runs only while no other program wants its core.
    public init(
        name: String, isBackground: Bool = false, _ body: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        let start = unsafe Unmanaged.passRetained(
            Start(name: name, isBackground: isBackground, body: body))
        var handle = pthread_t()
        // The new thread takes over the retained object; if it can't start, it is released here.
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

    /// Waits until the body has returned. Called at most once.
    public func join() {
        let status = pthread_join(handle, nil)
        precondition(status == 0, "a thread is joined once, and not by itself")
    }

    /// Frees the thread when its body returns. Called instead of `join`.
    public func detach() { pthread_detach(handle) }

    /// Lets other threads run on this core first.
    public static func yield() { sched_yield() }
}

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
        // A C string for the length of the call.
        unsafe bored_thread_name(name)
        if isBackground { bored_thread_background() }
        body()
    }
}

/// A counter that threads wait on: they spin briefly, then sleep in the kernel (futex(2)).
///
/// A thread reads `value`, looks whether there is work, and waits for the value to change if not:
/// an `advance` in between is never missed.
@safe
package final class EventCount: Sendable {
    // Allocated once, freed in deinit; the functions behind it use atomic operations only.
    nonisolated(unsafe) private let counter: UnsafeMutablePointer<bored_event_count>

    package init() {
        guard let counter = unsafe bored_event_count_make() else { fatalError("out of memory") }
        unsafe self.counter = counter
    }

    deinit { unsafe bored_event_count_free(counter) }

    package var value: UInt32 { unsafe bored_event_count_value(counter) }
    package func advance() { unsafe bored_event_count_advance(counter) }

    /// Returns once the value is not `seen`, or when `limit` is over.
    package func wait(whileAt seen: UInt32, spinCount: Int, limit: Interval? = nil) {
        let nanoseconds = limit.map { max(1, $0.nanoseconds) } ?? 0
        unsafe bored_event_count_wait(counter, seen, CInt(spinCount), nanoseconds)
    }
}
