public import Tasks

/// Dispatches tasks to the code for their kind.
public struct Workloads: Sendable {
    /// Every kind of task that this program can run.
    private static let kinds: [any Workload.Type] = [
        EmbeddingWorkload.self,
        RerankingWorkload.self,
        WebAssemblyWorkload.self,
        TileWorkload.self,
        TrainingWorkload.self,
        GenerationWorkload.self,
    ]

    private let workloads: [any Workload]

    public init(_ context: WorkloadContext) { workloads = Self.kinds.map { $0.init(context) } }

    private func workload(for program: TaskProgram) -> (any Workload)? {
        workloads.first {
            type(of: $0).kind == program.kind || type(of: $0).olderKinds.contains(program.kind)
        }
    }

    /// Why this computer would not run a program's tasks for a client, or nil if it would.
    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? {
        guard let workload = workload(for: inquiry.program) else { return .unsupported }
        return workload.refusal(of: inquiry)
    }

    /// Runs a task on the calling thread.
    public func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome {
        workload(for: task.description.program)?.run(task, control: control)
            ?? .gaveUp("this kind of task is unknown")
    }

    /// Frees what is kept between tasks, such as loaded models.
    public func releaseMemory() { for workload in workloads { workload.releaseMemory() } }
}
