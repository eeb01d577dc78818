import Circle
import Mailboxes
import Platform
import Primitives
import Store
import Synchronization

/// Notices when any process adds a model or a piece to a node's store, or removes one.
final class StoreWatch: Sendable {
    /// The least time between two looks at the store. The node's loop does not wake up for them.
    private static let interval = Interval.milliseconds(500)

    private let store: ModelStore
    private let nextLook = Mutex(Instant.origin)
    private let last = Mutex<(changeTimes: [Int], copies: [ModelCopy])>(([], []))

    init(_ store: ModelStore) { self.store = store }

    /// Queues a look at the store on the disk thread, unless one is queued or has just ended.
    func look(
        for node: NodeID, on disk: WorkerThread, at now: Instant,
        answers: Mailbox<NodeLoop.LoopAnswer>
    ) {
        nextLook.withLock { next in
            guard next <= now else { return }
            let isQueued = disk.submit { [self] in
                answers.post(.disk(.inventory(inventory(of: node))))
                nextLook.withLock { $0 = SystemClock.now() + Self.interval }
            }
            if isQueued { next = .never }
        }
    }

    func inventory(of node: NodeID) -> Inventory {
        var inventory = Inventory(of: node)
        inventory.copies = last.withLock { last in
            let (times, now) = (store.changeTimes, Int(SystemClock.wallSeconds()))
            // A directory can change again within the resolution of its time.
            let isSettled = times.allSatisfy { abs($0 - now) > 2 }
            if times != last.changeTimes { last = (isSettled ? times : [], store.copies()) }
            return last.copies
        }
        inventory.freeByteCount = store.diskRoom?.free ?? Limits.inventoryAmount
        inventory.isWritable = store.writeFailure == nil
        return inventory
    }
}
