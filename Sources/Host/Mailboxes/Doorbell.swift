import CLinux
import Glibc
import Synchronization

/// Lets any thread wake one that is polling file descriptors. It uses an eventfd, which is written
/// at most once per wakeup.
public final class Doorbell: Sendable {
    /// The eventfd that is readable while a thread has a wakeup pending. Works with epoll, poll and
    /// libevent.
    public let descriptor: CInt
    private let isRung = Atomic(false)

    /// The eventfd could not be created, because the process is out of file descriptors.
    public struct Failure: Error {
        /// The errno from the failed attempt to create an eventfd.
        public var code: CInt
    }

    public init() throws(Failure) {
        descriptor = bored_event_open()
        guard descriptor >= 0 else { throw Failure(code: -descriptor) }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    public func ring() {
        let (wasSilent, _) = isRung.compareExchange(
            expected: false, desired: true, ordering: .sequentiallyConsistent)
        if wasSilent { bored_event_ring(descriptor) }
    }

    /// Clears a thread's pending wakeup on its eventfd. The thread must check all its queues
    /// afterwards, so that no wakeup is missed.
    public func clear() {
        bored_event_clear(descriptor)
        isRung.store(false, ordering: .sequentiallyConsistent)
    }
}
