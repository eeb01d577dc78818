import Glibc
import Synchronization

/// Catches Ctrl-C and SIGTERM during a download so that it can save its progress and stop.
enum Interruption {
    private static let count = Atomic<Int>(0)
    private static let isWatching = Atomic<Bool>(false)

    static var hasCome: Bool { count.load(ordering: .relaxed) > 0 }

    static func watch() {
        guard !isWatching.exchange(true, ordering: .relaxed) else { return }
        // Initialize the lazy static now, because doing so in a signal handler is unsafe.
        _ = hasCome
        // The parent process may have blocked these signals, and the mask is inherited.
        var wanted = sigset_t()
        unsafe sigemptyset(&wanted)
        for number in [SIGINT, SIGTERM] { _ = unsafe sigaddset(&wanted, number) }
        _ = unsafe pthread_sigmask(SIG_UNBLOCK, &wanted, nil)
        for number in [SIGINT, SIGTERM] {
            // The handler only counts signals. A second signal exits immediately.
            _ = signal(number) { _ in
                if Interruption.count.add(1, ordering: .relaxed).newValue > 1 { _exit(130) }
            }
        }
    }

    /// Restores the default action of SIGINT and SIGTERM after a download, so that they terminate
    /// the process again.
    static func ignore() { for number in [SIGINT, SIGTERM] { _ = signal(number, SIG_DFL) } }
}
