import Glibc
import Mailboxes
import Runtime
import Synchronization

/// Signals as bytes of a pipe, each with a signal's number: so a command at a terminal can wait for
/// them beside other descriptors, and none is lost.
final class SignalPipe: Sendable {
    /// Becomes readable.
    let output: CInt
    private let input: CInt

    init() throws(SystemError) {
        var ends: [CInt] = [-1, -1]
        // An array of two, as pipe(2) wants it.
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

    /// Takes the signals, also from whoever took them since.
    func claim() {
        var action = sigaction()
        unsafe action.__sigaction_handler.sa_handler = { number in
            let saved = errno
            var byte = UInt8(truncatingIfNeeded: number)
            // One byte of this function's own; write(2) may be called in a handler.
            _ = unsafe write(signalInput.load(ordering: .sequentiallyConsistent), &byte, 1)
            errno = saved
        }
        action.sa_flags = SA_RESTART
        // Whoever started this process may have blocked them, and a mask is inherited.
        var wanted = sigset_t()
        unsafe sigemptyset(&wanted)
        for number in [SIGINT, SIGTERM, SIGHUP, SIGWINCH, SIGCONT] {
            unsafe sigaddset(&wanted, number)
            var before = sigaction()
            // Structures of this function's own. What nohup(1) has ignored stays so.
            unsafe sigaction(number, nil, &before)
            let isIgnored =
                unsafe unsafeBitCast(before.__sigaction_handler.sa_handler, to: Int.self)
                == unsafeBitCast(SIG_IGN, to: Int.self)
            if number == SIGHUP, isIgnored { continue }
            unsafe sigaction(number, &action, nil)
        }
        unsafe pthread_sigmask(SIG_UNBLOCK, &wanted, nil)
    }

    /// Waits until the doorbell rings or a signal comes, so many milliseconds at most; -1 has no
    /// end. Returns the last signal that asks the program to stop something.
    func wait(orFor doorbell: Doorbell, milliseconds: Int32 = -1) -> CInt? {
        var wanted = [
            pollfd(fd: doorbell.descriptor, events: Int16(POLLIN), revents: 0),
            pollfd(fd: output, events: Int16(POLLIN), revents: 0),
        ]
        // The array's own size is passed.
        guard unsafe poll(&wanted, 2, milliseconds) > 0 else { return nil }
        if wanted[0].revents != 0 { doorbell.clear() }
        return wanted[1].revents != 0 ? take() : nil
    }

    /// The same without waiting, for signals alone.
    func take() -> CInt? {
        var bytes = [UInt8](repeating: 0, count: 256)
        // The array's own size is passed.
        let count = unsafe read(output, &bytes, bytes.count)
        guard count > 0 else { return nil }
        return bytes[..<count].map(CInt.init).last { [SIGINT, SIGTERM, SIGHUP].contains($0) }
    }
}

/// Where the handler writes: it gets nothing but a number.
private let signalInput = Atomic<CInt>(-1)
