import Engine
import Identity
import JSON
import Pipelines
import Platform
import Primitives
import Store
import Tensors
import Trust
import Wire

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

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.operands[0]
        let bytes = try FileBytes.read(path, limit: 2 * Limits.checkedByteCount)
        guard let evidence = try? Evidence(decoding: bytes) else {
            throw CommandError(
                "\(path) is not a complete evidence file. Copy it again without changes.")
        }
        let verdict = try judge(evidence, settings)
        let (node, testimony) = (evidence.record.id, evidence.testimony)
        if verdict == .lied {
            var reputation = Reputation()
            reputation.note(.lied, of: node, at: WallTime.now().seconds)
            try settings.dataDirectory().keep(reputation)
        }
        let isLifted =
            try verdict == .right
            && settings.dataDirectory().acquit(evidence, at: WallTime.now().seconds)
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("verdict", verdict.rawValue)
            line.add("node", node.description)
            line.add("modelDigest", testimony.model.description)
            line.add("layers", [testimony.layers.lower, testimony.layers.upper])
            line.add("banLifted", isLifted)
            Console.line(line.text)
        } else {
            let words =
                switch verdict {
                case .lied: "signed a wrong result for layers \(testimony.layers.inclusiveText)"
                case .right:
                    "was right: layers \(testimony.layers.inclusiveText) reproduce its result"
                case .unsigned: "did not sign this evidence"
                case .unrelated: "signed a result for activations other than those in this file"
                }
            Console.sentence("Node \(node.short) \(words).")
            if isLifted {
                Console.sentence("Its ban is lifted. Restart bored serve if it is running.")
            }
        }
        return verdict == .lied ? 0 : 2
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
                    + "\(testimony.model). Download it with bored model get.")
        }
        let stage = try LocalStage(
            testimony.layers, of: model.manifest, in: store,
            kernels: try settings.kernels(),
            pool: try ThreadPool(threadCount: try settings.threadCount()))
        try stage.begin(positionLimit: testimony.positionLimit, activations: testimony.activations)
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
