import CLinux
import Glibc
import Synchronization

/// Wakes a thread that waits for descriptors from any other one, through an eventfd that is written
/// only once until the thread wakes.
public final class Doorbell: Sendable {
    /// Can be read while the bell is rung: by epoll, poll and libevent alike.
    public let descriptor: CInt
    private let isRung = Atomic(false)

    /// The process has no more descriptors.
    public struct Failure: Error {
        /// The errno.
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

    /// Silences it. The caller looks into every mailbox afterwards, so that no ring is missed.
    public func clear() {
        bored_event_clear(descriptor)
        isRung.store(false, ordering: .sequentiallyConsistent)
    }
}
