import Primitives
import Synchronization

/// A bounded queue to one thread, which every other one may add to.
public final class Mailbox<Element: Sendable>: Sendable {
    private struct Queue: ~Copyable {
        var ring: Ring<Element>
        var isClosed = false
    }

    private let queue: Mutex<Queue>
    private let wake: @Sendable () -> Void

    /// - Parameters:
    ///   - capacity: how many elements wait at most; more are refused.
    ///   - wake: wakes the thread that reads, in whatever way it waits.
    public init(capacity: Int, wake: @escaping @Sendable () -> Void = {}) {
        queue = Mutex(Queue(ring: Ring(capacity: capacity)))
        self.wake = wake
    }

    /// A mailbox for a thread that waits for descriptors.
    public convenience init(capacity: Int, doorbell: Doorbell) {
        self.init(capacity: capacity) { doorbell.ring() }
    }

    /// Adds an element; false if the mailbox is closed, or would have less than `reserve` places
    /// left for what is required.
    @discardableResult
    public func post(_ element: Element, leaving reserve: Int = 0) -> Bool {
        let isAdded = queue.withLock { queue in
            !queue.isClosed && queue.ring.count + reserve < queue.ring.capacity
                && queue.ring.append(element)
        }
        if isAdded { wake() }
        return isAdded
    }

    /// Adds an element that must not be lost, unless the mailbox is closed. Its capacity has to be
    /// chosen so that it is never full then.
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

    /// What waits now, the oldest first: what comes meanwhile is left for the next time.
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
