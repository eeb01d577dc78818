import Primitives
import Synchronization

/// A bounded multi-producer, single-consumer queue for passing values between threads.
public final class Mailbox<Element: Sendable>: Sendable {
    /// The elements of a queue between threads and whether it is closed, guarded by one lock.
    private struct Queue: ~Copyable {
        var ring: Ring<Element>
        var isClosed = false
    }

    private let queue: Mutex<Queue>
    private let wake: @Sendable () -> Void

    /// Creates a bounded queue for passing values to one consumer thread.
    ///
    /// - Parameters:
    ///   - capacity: the maximum number of queued elements. Further ones are rejected.
    ///   - wake: wakes the consumer thread, however it waits.
    public init(capacity: Int, wake: @escaping @Sendable () -> Void = {}) {
        queue = Mutex(Queue(ring: Ring(capacity: capacity)))
        self.wake = wake
    }

    /// Creates a bounded queue whose consumer thread polls file descriptors and is woken through an
    /// eventfd.
    public convenience init(capacity: Int, doorbell: Doorbell) {
        self.init(capacity: capacity) { doorbell.ring() }
    }

    /// Queues an element and wakes the consumer thread. Returns false if the queue is closed, or if
    /// fewer than `reserve` slots would remain for elements that must not be lost.
    @discardableResult
    public func post(_ element: Element, leaving reserve: Int = 0) -> Bool {
        let isAdded = queue.withLock { queue in
            !queue.isClosed && queue.ring.count + reserve < queue.ring.capacity
                && queue.ring.append(element)
        }
        if isAdded { wake() }
        return isAdded
    }

    /// Queues an element that must not be lost for the consumer thread, unless the queue is closed.
    /// Traps if the queue is full, so its capacity must rule that out.
    public func require(_ element: Element) {
        let isAdded = queue.withLock { queue in
            guard !queue.isClosed else { return false }
            let isAdded = queue.ring.append(element)
            precondition(isAdded, "a mailbox has room for everything that must not be lost")
            return isAdded
        }
        if isAdded { wake() }
    }

    /// Removes and returns the oldest element queued for the consumer thread; nil if there is none.
    public func next() -> Element? { queue.withLock { $0.ring.popFirst() } }

    /// Removes and returns all elements queued for the consumer thread, oldest first. Later
    /// arrivals wait for the next call.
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

    /// Closes a queue between threads to new elements. The consumer can still take those already
    /// queued.
    public func close() {
        queue.withLock { $0.isClosed = true }
        wake()
    }
}
