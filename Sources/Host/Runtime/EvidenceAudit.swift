import Engine
import Identity
import Pipelines
import Platform
public import Primitives
public import Store
import Tasks
public import Tensors
import Wire
public import Workloads

/// Recomputes a result that a node has signed, on this computer.
public struct EvidenceAudit: Sendable {
    /// The raw values appear in JSON output.
    public enum Verdict: String, Sendable {
        case lied, right, unsigned, unrelated
    }

    /// Why there is no verdict.
    public enum Failure: Error, Sendable {
        case missingModel
        case cannotRun(String)
    }

    private enum Subject: Sendable {
        case stage(Evidence)
        case task(TaskEvidence)
    }

    /// The size of the largest evidence.
    public static let byteCountLimit = max(
        2 * Limits.checkedByteCount, (Limits.taskBlobCount + 1) * Limits.blobByteCount)

    public let node: NodeID
    /// The model or program that the node ran, and the layers unless it ran a task.
    public let program: Digest
    public let layers: LayerRange?
    private let subject: Subject

    /// Nil if the bytes are no complete evidence.
    public init?(_ bytes: [UInt8]) {
        if let evidence = try? Evidence(decoding: bytes) {
            (node, subject) = (evidence.record.id, .stage(evidence))
            (program, layers) = (evidence.testimony.model, evidence.testimony.layers)
        } else if let evidence = try? TaskEvidence(decoding: bytes) {
            (node, subject) = (evidence.record.id, .task(evidence))
            (program, layers) = (evidence.task.description.program.digest, nil)
        } else {
            return nil
        }
    }

    /// The indexes of the pieces that the audit needs of its model.
    func pieces(of manifest: ModelManifest) -> [Int] {
        manifest.pieces.indices.filter { layers?.contains($0 - 1) ?? true }
    }

    /// - Parameter control: Stops the audit. A task runs on one thread.
    public func judge(
        in store: ModelStore, kernels: Kernels, threadCount: Int,
        control: TaskControl = TaskControl()
    ) throws(Failure) -> Verdict {
        switch subject {
        case .task(let evidence):
            let context = WorkloadContext(store: store, kernels: kernels, jobs: .anyone)
            return try judge(evidence, Workloads(context), control)
        case .stage(let evidence):
            let testimony = evidence.testimony
            guard testimony.isGiven(by: evidence.record, suite: .sodium) else { return .unsigned }
            guard let model = store.model(program) else { throw .missingModel }
            guard testimony.layers.upper <= model.manifest.layerCount else { return .unrelated }
            guard pieces(of: model.manifest).allSatisfy({ model.isComplete[$0] }) else {
                throw .missingModel
            }
            do {
                let pool = try ThreadPool(threadCount: threadCount)
                let stage = try LocalStage(
                    testimony.layers, of: model.manifest, in: store, kernels: kernels, pool: pool)
                return try judge(evidence, stage, control)
            } catch {
                throw error as? Failure ?? .cannotRun("\(error)")
            }
        }
    }

    private func judge(_ evidence: TaskEvidence, _ workloads: Workloads, _ control: TaskControl)
        throws(Failure) -> Verdict
    {
        let (task, key) = (evidence.task.description, evidence.record.signingKey)
        guard evidence.receipt.isSigned(for: task, by: key, suite: .sodium) else {
            return .unsigned
        }
        switch workloads.refusal(of: TaskInquiry(program: task.program, isInCircle: true)) {
        case nil: break
        case .missingModel: throw .missingModel
        default:
            throw .cannotRun(
                "This computer can't run the task. Update bored, and install bored-jobs if the "
                    + "task is a sandboxed program.")
        }
        switch TaskEnding(workloads.run(evidence.task, control: control)) {
        case .finished(let result, _):
            return result.reference == evidence.receipt.result ? .right : .lied
        case .gaveUp(let reason): throw .cannotRun("The task did not finish: \(reason).")
        case .stopped: throw .cannotRun("The task was stopped.")
        }
    }

    private func judge(_ evidence: Evidence, _ stage: LocalStage, _ control: TaskControl) throws
        -> Verdict
    {
        let testimony = evidence.testimony
        try stage.begin(
            first: evidence.steps.first, positionLimit: testimony.positionLimit,
            precision: testimony.precision)
        var outputs: [[UInt8]] = []
        for step in evidence.steps {
            guard !control.isAbandoned else { throw Failure.cannotRun("The audit was stopped.") }
            guard let output = stage.run(step) else { return .unrelated }
            outputs.append(output)
        }
        let truth = testimony.honestTranscript(of: evidence.steps, outputs: outputs)
        if truth == testimony.transcript { return .right }
        return truth.contradicts(testimony.transcript) ? .lied : .unrelated
    }
}
