public import Store
public import Tasks
public import Tensors

/// The code that runs one kind of task. To add a kind, write a file with such a type and add the
/// type to `Workloads.kinds`.
public protocol Workload: Sendable {
    static var kind: TaskKind { get }
    /// Earlier versions of that kind, which older clients still send.
    static var olderKinds: [TaskKind] { get }

    /// Prepares to run tasks of one kind. This must be cheap, because most nodes never get any.
    init(_ context: WorkloadContext)

    /// Why this computer would not run a program's tasks for a client, or nil if it would.
    func refusal(of inquiry: TaskInquiry) -> TaskRefusal?

    /// Runs a task on the calling thread, using one core. Calls overlap, and the task comes from an
    /// untrusted peer. The workload checks `control` at least every 50 ms.
    func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome

    /// Frees what the workload keeps between tasks, such as a loaded model.
    func releaseMemory()
}

extension Workload {
    public static var olderKinds: [TaskKind] { [] }
}

/// What a computer offers to the code that runs its tasks.
public struct WorkloadContext: Sendable {
    public var store: ModelStore
    public var kernels: Kernels
    public var jobs: JobPermission
    /// The memory that a node's owner lends. Nil if the tasks are the owner's.
    public var memoryByteLimit: Int?

    public init(store: ModelStore, kernels: Kernels, jobs: JobPermission = .nobody) {
        self.store = store
        self.kernels = kernels
        self.jobs = jobs
    }
}
