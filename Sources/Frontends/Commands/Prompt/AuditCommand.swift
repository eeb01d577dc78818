import Engine
import Identity
import JSON
import Pipelines
import Platform
import Primitives
import Store
import Tasks
import Tensors
import Trust
import Wire
import Workloads

/// `bored audit`: recomputes a result that a node signed, to check evidence against that node.
enum AuditCommand: Command {
    static let specification = CommandSpecification(
        "audit", "verify evidence against a node by recomputing its result", operands: "FILE",
        operandCount: 1...1,
        options: [.data, .threads, .kernel, .config, .json],
        notes: [
            "FILE comes from the 'evidence' directory inside any data directory.",
            "If the result is wrong, this computer avoids the node for a week.",
            "If it is right, a ban that this computer based on the same file is lifted.",
            "exit codes: 0 the node signed a wrong result, 2 not proven, 1 could not check.",
        ])

    /// The outcome of recomputing a result that a node signed, in `bored audit`. The raw values
    /// appear in JSON output.
    private enum Verdict: String {
        case lied, right, unsigned, unrelated
    }

    /// What recomputing a signed result has shown.
    private struct Finding {
        var verdict: Verdict
        var node: NodeID
        /// The model or program that a node ran, and the layers unless it ran a task.
        var model: Digest
        var layers: LayerRange?
    }

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.operands[0]
        let taskByteCount = (Limits.taskBlobCount + 1) * Limits.blobByteCount
        let bytes = try FileBytes.read(path, limit: max(2 * Limits.checkedByteCount, taskByteCount))
        let finding: Finding
        if let evidence = try? Evidence(decoding: bytes) {
            finding = Finding(
                verdict: try judge(evidence, settings), node: evidence.record.id,
                model: evidence.testimony.model, layers: evidence.testimony.layers)
        } else if let evidence = try? TaskEvidence(decoding: bytes) {
            finding = Finding(
                verdict: try judge(evidence, settings), node: evidence.record.id,
                model: evidence.task.description.program.digest)
        } else {
            throw CommandError(
                "\(path) is not a complete evidence file. Copy it again without changes.")
        }
        let seconds = WallTime.now().seconds
        if finding.verdict == .lied {
            var reputation = Reputation()
            reputation.note(.lied, of: finding.node, at: seconds)
            try settings.dataDirectory().keep(reputation)
        }
        let isLifted =
            try finding.verdict == .right
            && settings.dataDirectory().acquit(finding.node, of: bytes, at: seconds)
        report(finding, isLifted: isLifted, settings)
        return finding.verdict == .lied ? 0 : 2
    }

    private static func report(_ finding: Finding, isLifted: Bool, _ settings: Settings) {
        guard !settings.wantsJSON else {
            var line = JSONLine()
            line.add("verdict", finding.verdict.rawValue)
            line.add("node", finding.node.description)
            line.add(finding.layers == nil ? "program" : "modelDigest", finding.model.description)
            if let layers = finding.layers { line.add("layers", [layers.lower, layers.upper]) }
            line.add("banLifted", isLifted)
            return Console.line(line.text)
        }
        let layers = finding.layers.map { "layers \($0.inclusiveText)" }
        let words =
            switch finding.verdict {
            case .lied: "signed a wrong result for \(layers ?? "a task")"
            case .right:
                "was right: \(layers.map { "\($0) reproduce" } ?? "the task reproduces") its result"
            case .unsigned: "did not sign this evidence"
            case .unrelated: "signed a result for activations other than those in this file"
            }
        Console.sentence("Node \(finding.node.short) \(words).")
        if isLifted { Console.sentence("Its ban is lifted. Restart bored serve if it is running.") }
    }

    private static func judge(_ evidence: TaskEvidence, _ settings: Settings) throws -> Verdict {
        let (task, key) = (evidence.task.description, evidence.record.signingKey)
        guard evidence.receipt.isSigned(for: task, by: key, suite: .sodium) else {
            return .unsigned
        }
        let workloads = Workloads(
            WorkloadContext(
                store: try settings.askedStore(), kernels: try settings.kernels(), jobs: .anyone))
        if let refusal = workloads.refusal(of: TaskInquiry(program: task.program, isInCircle: true))
        {
            throw CommandError(
                refusal == .missingModel
                    ? "This audit needs model \(task.program.digest). Download it with bored model "
                        + "get."
                    : "This computer can't run the task in this file. Update bored, and install "
                        + "bored-jobs if the task is a sandboxed program.")
        }
        switch TaskEnding(workloads.run(evidence.task, control: TaskControl())) {
        case .finished(let result, _):
            return result.reference == evidence.receipt.result ? .right : .lied
        case .gaveUp(let reason): throw CommandError("The task did not finish: \(reason).")
        case .stopped: throw CommandError("The task was stopped.")
        }
    }

    private static func judge(_ evidence: Evidence, _ settings: Settings) throws -> Verdict {
        let testimony = evidence.testimony
        guard testimony.isGiven(by: evidence.record, suite: .sodium) else { return .unsigned }
        let store = try settings.askedStore()
        try EmbeddedModel.add(to: store, keys: try settings.dataDirectory().keys())
        guard let model = store.models().first(where: { $0.manifest.digest == testimony.model }),
            testimony.layers.upper <= model.manifest.layerCount,
            testimony.layers.range.allSatisfy({ model.isComplete[$0 + 1] })
        else {
            throw CommandError(
                "This audit needs layers \(testimony.layers.inclusiveText) of model "
                    + "\(testimony.model). Download it with bored pull.")
        }
        let stage = try LocalStage(
            testimony.layers, of: model.manifest, in: store,
            kernels: try settings.kernels(),
            pool: try ThreadPool(threadCount: try settings.threadCount()))
        try stage.begin(
            first: evidence.steps.first, positionLimit: testimony.positionLimit,
            precision: testimony.precision)
        var outputs: [[UInt8]] = []
        for step in evidence.steps {
            guard let output = stage.run(step) else { return .unrelated }
            outputs.append(output)
        }
        let truth = testimony.honestTranscript(of: evidence.steps, outputs: outputs)
        if truth == testimony.transcript { return .right }
        return truth.contradicts(testimony.transcript) ? .lied : .unrelated
    }
}
