import Glibc
import Mailboxes
import Platform
import Synchronization

/// A self-pipe that delivers each signal as one byte holding its number, so a command can poll for
/// signals along with other descriptors without losing any.
final class SignalPipe: Sendable {
    /// The read end of the self-pipe for Unix signals, which becomes readable when a signal
    /// arrives.
    let output: CInt
    private let input: CInt

    init() throws(SystemError) {
        var ends: [CInt] = [-1, -1]
        // The array has the two elements that pipe(2) requires.
        guard unsafe pipe(&ends) == 0 else { throw SystemError(code: errno, call: "pipe") }
        (output, input) = (ends[0], ends[1])
        for end in ends {
            _ = fcntl(end, F_SETFD, FD_CLOEXEC)
            _ = fcntl(end, F_SETFL, O_NONBLOCK)
        }
        signalInput.store(input, ordering: .sequentiallyConsistent)
        claim()
    }

    deinit {
        signalInput.store(-1, ordering: .sequentiallyConsistent)
        close(input)
        close(output)
    }

    /// Installs the handlers that write Unix signals to the self-pipe, replacing any other handlers
    /// installed since the last call.
    func claim() {
        var action = sigaction()
        unsafe action.__sigaction_handler.sa_handler = { number in
            let saved = errno
            var byte = UInt8(truncatingIfNeeded: number)
            // The pointer refers to one local byte, and write(2) is async-signal-safe.
            _ = unsafe write(signalInput.load(ordering: .sequentiallyConsistent), &byte, 1)
            errno = saved
        }
        action.sa_flags = SA_RESTART
        // The parent process may have blocked these signals, and the mask is inherited.
        var wanted = sigset_t()
        unsafe sigemptyset(&wanted)
        for number in [SIGINT, SIGTERM, SIGHUP, SIGWINCH, SIGCONT] {
            unsafe sigaddset(&wanted, number)
            var before = sigaction()
            // The structs are local. A SIGHUP that nohup(1) ignores stays ignored.
            unsafe sigaction(number, nil, &before)
            let isIgnored =
                unsafe unsafeBitCast(before.__sigaction_handler.sa_handler, to: Int.self)
                == unsafeBitCast(SIG_IGN, to: Int.self)
            if number == SIGHUP, isIgnored { continue }
            unsafe sigaction(number, &action, nil)
        }
        unsafe pthread_sigmask(SIG_UNBLOCK, &wanted, nil)
    }

    /// Waits for a Unix signal or a wakeup from another thread, for up to `milliseconds`, or
    /// forever if -1. Returns the last SIGINT, SIGTERM or SIGHUP received.
    func wait(orFor doorbell: Doorbell, milliseconds: Int32 = -1) -> CInt? {
        var wanted = [
            pollfd(fd: doorbell.descriptor, events: Int16(POLLIN), revents: 0),
            pollfd(fd: output, events: Int16(POLLIN), revents: 0),
        ]
        // The count is the array's size.
        guard unsafe poll(&wanted, 2, milliseconds) > 0 else { return nil }
        if wanted[0].revents != 0 { doorbell.clear() }
        return wanted[1].revents != 0 ? take() : nil
    }

    /// Returns the last pending SIGINT, SIGTERM or SIGHUP without waiting.
    func take() -> CInt? {
        var bytes = [UInt8](repeating: 0, count: 256)
        // The count is the array's size.
        let count = unsafe read(output, &bytes, bytes.count)
        guard count > 0 else { return nil }
        return bytes[..<count].map(CInt.init).last { [SIGINT, SIGTERM, SIGHUP].contains($0) }
    }
}

/// The write end of the self-pipe for Unix signals. It is global because a signal handler cannot
/// capture context.
private let signalInput = Atomic<CInt>(-1)
