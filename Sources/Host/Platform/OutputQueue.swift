import CLinux
import Glibc
import Primitives
import Synchronization

/// Writes to the standard output and the standard error on a thread of its own: whoever reads them
/// may stop for a while (a paused terminal, a full pipe, a stalled log collector), and the program
/// goes on.
///
/// What goes to the standard error is a log: lines that nobody takes are dropped and counted. What
/// goes to the standard output is wanted whole: the caller waits once much of it is queued. When
/// nobody can read the standard output any more, the process gets SIGTERM, so that it does not
/// work for nobody.
public final class OutputQueue: Sendable {
    private struct Text {
        var descriptor: CInt
        var bytes: [UInt8]
    }

    private struct State {
        var texts: [Text] = []
        /// Queued and being written, for each descriptor.
        var byteCounts: [CInt: Int] = [:]
        /// Texts for the standard error that were dropped since `takeLostCount`.
        var lostCount = 0
        /// The first error of the standard output.
        var errorCode: CInt = 0
        var hasThread = false

        var isEmpty: Bool { byteCounts.values.allSatisfy { $0 == 0 } }
    }

    private let state = Mutex(State())
    private let added = EventCount()
    private let written = EventCount()

    public init() {}

    /// The errno with which writing to the standard output failed first, or 0.
    public var errorCode: CInt { state.withLock { $0.errorCode } }

    /// How many texts were dropped since the last call.
    public func takeLostCount() -> Int {
        state.withLock { state in
            defer { state.lostCount = 0 }
            return state.lostCount
        }
    }

    /// Queues a text, and gives its reader a moment to take it, so that what others write to the
    /// same terminal stands in order. Blocks longer only for the standard output, and only while
    /// much is queued.
    public func write(_ text: String, to descriptor: CInt) {
        let text = Text(descriptor: descriptor, bytes: Array(text.utf8))
        guard !text.bytes.isEmpty, startThread() else { return put(text) }
        let isFirst = state.withLock { $0.isEmpty }
        while !add(text) {
            let mark = written.value
            if add(text) { break }
            written.wait(whileAt: mark, spinCount: 0, limit: PlatformSettings.outputLookInterval)
            // Whoever ends the program does not want to wait for a reader.
            if bored_signals_last() != 0 { return }
        }
        added.advance()
        // Whoever did not take the last text is not waited for again.
        if isFirst { flush(until: SystemClock.now() + PlatformSettings.outputPatience) }
    }

    /// Waits until everything is written; once a signal has ended the program, only for a moment.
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

    /// False if the text has to wait for room.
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

    /// False where the machine has no more threads: then the caller writes by itself.
    private func startThread() -> Bool {
        state.withLock { state in
            if state.hasThread { return true }
            state.hasThread =
                (try? PlainThread(name: "bored-output") { [self] in serve() }) != nil
            return state.hasThread
        }
    }

    /// The thread's loop. It lasts as long as the process.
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

    /// Writes a text whole, however long its reader takes.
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
                // Somebody made the pipe non-blocking for its other users.
                var wanted = pollfd(fd: text.descriptor, events: Int16(POLLOUT), revents: 0)
                // One structure of this function's own.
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

    /// Whether SIGTERM makes this process end in order; otherwise it would die in the middle of
    /// something.
    private static var handlesTermination: Bool {
        var action = sigaction()
        // The structure is this function's own.
        guard unsafe sigaction(SIGTERM, nil, &action) == 0 else { return false }
        return unsafe action.__sigaction_handler.sa_handler != nil
    }
}
