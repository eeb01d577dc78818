import CLinux
import Glibc
import Primitives
import Synchronization

/// Writes to stdout and stderr on a dedicated thread, so that a stalled reader (a paused terminal,
/// a full pipe, a stuck log collector) does not stall the program.
///
/// Stderr is a log: when its queue is full, lines are dropped and counted. Stdout must be complete:
/// when its queue is full, the caller blocks. If the reader closes stdout, the process sends itself
/// SIGTERM rather than keep producing output that nobody reads.
public final class OutputQueue: Sendable {
    /// The bytes of one queued write to stdout or stderr.
    private struct Text {
        var descriptor: CInt
        var bytes: [UInt8]
    }

    /// The pending writes to stdout and stderr and their counters, shared by the callers and the
    /// writer thread.
    private struct State {
        var texts: [Text] = []
        /// How many bytes are queued or being written, for each of stdout and stderr.
        var byteCounts: [CInt: Int] = [:]
        /// How many writes to stderr were dropped because its queue was full, since the count was
        /// last taken.
        var lostCount = 0
        /// The errno of the first failed write to stdout.
        var errorCode: CInt = 0
        var hasThread = false

        var isEmpty: Bool { byteCounts.values.allSatisfy { $0 == 0 } }
    }

    private let state = Mutex(State())
    private let added = EventCount()
    private let written = EventCount()

    public init() {}

    /// The errno of the first failed write to stdout, or 0.
    public var errorCode: CInt { state.withLock { $0.errorCode } }

    /// Returns how many writes to stderr were dropped because its queue was full, and resets the
    /// count.
    public func takeLostCount() -> Int {
        state.withLock { state in
            defer { state.lostCount = 0 }
            return state.lostCount
        }
    }

    /// Queues text for stdout or stderr and waits briefly for it to be written, which keeps it in
    /// order with other writers to the same terminal. Blocks longer only for stdout, and only while
    /// its queue is full.
    public func write(_ text: String, to descriptor: CInt) {
        let text = Text(descriptor: descriptor, bytes: Array(text.utf8))
        guard !text.bytes.isEmpty, startThread() else { return put(text) }
        let isFirst = state.withLock { $0.isEmpty }
        while !add(text) {
            let mark = written.value
            if add(text) { break }
            written.wait(whileAt: mark, spinCount: 0, limit: PlatformSettings.outputLookInterval)
            // After a termination signal, do not wait for the reader.
            if bored_signals_last() != 0 { return }
        }
        added.advance()
        // Do not wait again for a reader that is already behind.
        if isFirst { flush(until: SystemClock.now() + PlatformSettings.outputPatience) }
    }

    /// Waits until all queued stdout and stderr text is written. After a termination signal, waits
    /// only briefly.
    public func flush() { flush(until: .never) }

    private func flush(until limit: Instant) {
        var end = limit
        while true {
            let mark = written.value
            if state.withLock({ $0.isEmpty }) { return }
            let now = SystemClock.now()
            if end == .never, bored_signals_last() != 0 {
                end = now + PlatformSettings.outputFarewellTime
            }
            if end <= now { return }
            let left = min(end.since(now), PlatformSettings.outputLookInterval)
            written.wait(whileAt: mark, spinCount: 0, limit: left)
        }
    }

    /// Adds a write to the stdout or stderr queue. If that queue is full, drops stderr text, and
    /// returns false for stdout text so that the caller waits.
    private func add(_ text: Text) -> Bool {
        state.withLock { state in
            let queued = state.byteCounts[text.descriptor] ?? 0
            if queued >= Limits.outputQueueByteCount {
                guard text.descriptor == STDERR_FILENO else { return false }
                state.lostCount += 1
                return true
            }
            state.byteCounts[text.descriptor] = queued + text.bytes.count
            state.texts.append(text)
            return true
        }
    }

    /// Starts the thread that writes stdout and stderr, unless it is running. Returns false if that
    /// fails; the caller then writes directly.
    private func startThread() -> Bool {
        state.withLock { state in
            if state.hasThread { return true }
            state.hasThread =
                (try? PlainThread(name: "bored-output") { [self] in serve() }) != nil
            return state.hasThread
        }
    }

    /// The loop of the thread that writes queued text to stdout and stderr. It runs until the
    /// process exits.
    private func serve() {
        while true {
            let mark = added.value
            let texts = state.withLock { state in
                defer { state.texts = [] }
                return state.texts
            }
            for text in texts {
                put(text)
                state.withLock { $0.byteCounts[text.descriptor, default: 0] -= text.bytes.count }
                written.advance()
            }
            if texts.isEmpty { added.wait(whileAt: mark, spinCount: 0) }
        }
    }

    /// Writes one queued text to stdout or stderr in full, blocking for as long as the reader
    /// takes.
    private func put(_ text: Text) {
        var rest = text.bytes[...]
        while !rest.isEmpty {
            // The pointer and the count belong to the slice.
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe Glibc.write(text.descriptor, buffer.baseAddress, buffer.count)
            }
            if count > 0 {
                rest = rest.dropFirst(count)
            } else if count < 0, errno == EAGAIN {
                // Another process that shares the pipe made it non-blocking.
                var wanted = pollfd(fd: text.descriptor, events: Int16(POLLOUT), revents: 0)
                // A single local structure.
                _ = unsafe poll(&wanted, 1, -1)
            } else if count == 0 || errno != EINTR {
                return fail(count == 0 ? EIO : errno, text.descriptor)
            }
        }
    }

    private func fail(_ code: CInt, _ descriptor: CInt) {
        guard descriptor == STDOUT_FILENO else { return }
        let isFirst = state.withLock { state in
            defer { if state.errorCode == 0 { state.errorCode = code } }
            return state.errorCode == 0
        }
        if isFirst, code == EPIPE, Self.handlesTermination { kill(getpid(), SIGTERM) }
    }

    /// Whether a SIGTERM handler is installed. Without one the signal would kill the process in the
    /// middle of its work.
    private static var handlesTermination: Bool {
        var action = sigaction()
        // The structure is a local variable.
        guard unsafe sigaction(SIGTERM, nil, &action) == 0 else { return false }
        return unsafe action.__sigaction_handler.sa_handler != nil
    }
}
