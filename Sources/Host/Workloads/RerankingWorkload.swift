public import Tasks

/// The kind of task that computes one relevance logit for each of its pairs of query and document.
/// `SequenceTask` defines its parameters and output.
public struct RerankingWorkload: Workload {
    public static let kind = TaskKind(2)

    private let runner: SequenceRunner

    public init(_ context: WorkloadContext) { runner = SequenceRunner(.reranking, context) }

    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? { runner.refusal(of: inquiry) }

    public func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome {
        runner.run(task, control: control)
    }

    public func releaseMemory() { runner.releaseMemory() }
}
