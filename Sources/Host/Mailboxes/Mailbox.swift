import Primitives
import Synchronization

/// A bounded multi-producer, single-consumer queue for passing values between threads.
public final class Mailbox<Element: Sendable>: Sendable {
    /// The queued elements and the closed flag, guarded by one lock.
    private struct Queue: ~Copyable {
        var ring: Ring<Element>
        var isClosed = false
    }

    private let queue: Mutex<Queue>
    private let wake: @Sendable () -> Void

    /// - Parameters:
    ///   - capacity: the maximum number of queued elements. Further ones are rejected.
    ///   - wake: wakes the consumer thread, however it waits.
    public init(capacity: Int, wake: @escaping @Sendable () -> Void = {}) {
        queue = Mutex(Queue(ring: Ring(capacity: capacity)))
        self.wake = wake
    }

    /// Creates a mailbox for a thread that polls file descriptors.
    public convenience init(capacity: Int, doorbell: Doorbell) {
        self.init(capacity: capacity) { doorbell.ring() }
    }

    /// Adds an element. Returns false if the mailbox is closed, or if fewer than `reserve` slots
    /// would remain for `require`.
    @discardableResult
    public func post(_ element: Element, leaving reserve: Int = 0) -> Bool {
        let isAdded = queue.withLock { queue in
            !queue.isClosed && queue.ring.count + reserve < queue.ring.capacity
                && queue.ring.append(element)
        }
        if isAdded { wake() }
        return isAdded
    }

    /// Adds an element that must not be lost, unless the mailbox is closed. Traps if the mailbox is
    /// full, so the capacity must rule that out.
    public func require(_ element: Element) {
        let isAdded = queue.withLock { queue in
            guard !queue.isClosed else { return false }
            let isAdded = queue.ring.append(element)
            precondition(isAdded, "a mailbox has room for everything that must not be lost")
            return isAdded
        }
        if isAdded { wake() }
    }

    /// The oldest element, or nil.
    public func next() -> Element? { queue.withLock { $0.ring.popFirst() } }

    /// Removes and returns all queued elements, oldest first. Later arrivals wait for the next
    /// call.
    public func takeAll() -> [Element] {
        queue.withLock { queue in
            var all: [Element] = []
            all.reserveCapacity(queue.ring.count)
            while let element = queue.ring.popFirst() { all.append(element) }
            return all
        }
    }

    public var count: Int { queue.withLock { $0.ring.count } }

    public var isClosed: Bool { queue.withLock { $0.isClosed } }

    /// Refuses new elements from now on; `next` still returns the old ones.
    public func close() {
        queue.withLock { $0.isClosed = true }
        wake()
    }
}
