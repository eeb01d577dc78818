public import Tasks

/// The kind of task that computes one embedding vector for each of its token sequences.
/// `SequenceTask` defines its parameters and output.
public struct EmbeddingWorkload: Workload {
    public static let kind = TaskKind(1)

    private let runner: SequenceRunner

    public init(_ context: WorkloadContext) { runner = SequenceRunner(.embedding, context) }

    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? { runner.refusal(of: inquiry) }

    public func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome {
        runner.run(task, control: control)
    }

    public func releaseMemory() { runner.releaseMemory() }
}
