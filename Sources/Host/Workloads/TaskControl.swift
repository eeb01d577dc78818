import Platform
public import Primitives
public import Synchronization

/// Lets another thread pause or stop a running task.
///
/// It is also a single-threaded `ParallelFor` that obeys these orders between the parts of a loop,
/// so a task that runs a model only has to pass it in as its thread pool.
public final class TaskControl: ParallelFor {
    public enum Order: UInt8, Sendable, AtomicRepresentable {
        case run
        /// The task must give up the CPU, because an interactive request needs it.
        case pause
        /// The task must end at once. This order is final.
        case stop
    }

    private let current = Atomic(Order.run)
    private let changes = Wakeup()
    /// The memory that all tasks of this one's program may use together, including their model.
    public let memoryByteLimit: Int

    /// - Parameter memoryByteLimit: Nil for the owner's own tasks, which get half of the machine's.
    public init(memoryByteLimit: Int? = nil) {
        self.memoryByteLimit = memoryByteLimit ?? Int(clamping: MachineMemory.byteCount / 2)
    }

    public var order: Order { current.load(ordering: .acquiring) }

    /// Gives a task a new order, unless it has been stopped. Calls must not overlap.
    public func give(_ order: Order) {
        guard self.order != .stop else { return }
        current.store(order, ordering: .releasing)
        changes.signal()
    }

    /// Blocks while a task is paused. Returns whether it may go on.
    public func waitWhilePaused() -> Bool {
        if order == .pause { changes.wait { order != .pause } }
        return order != .stop
    }

    public var threadCount: Int { 1 }
    public var isAbandoned: Bool { order == .stop }

    public func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in 0..<partCount where waitWhilePaused() { part(index) }
    }
}
