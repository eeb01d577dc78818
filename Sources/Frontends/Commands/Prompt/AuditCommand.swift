import Identity
import JSON
import Pipelines
import Primitives
import Runtime
import Tensors
import Trust
import Wire

/// `bored audit`: computes again what a node has signed.
enum AuditCommand: Command {
    static let specification = CommandSpecification(
        "audit", "computes again what a node is accused of", operands: "FILE", operandCount: 1...1,
        options: [.data, .threads, .kernel, .config, .json],
        notes: [
            "FILE is from the folder 'evidence' of somebody's data directory.",
            "A node that has lied is not asked by this computer for a week.",
            "exit codes: 0 the node has lied, 2 the file does not show that, 1 it can't be told.",
        ])

    private enum Verdict: String {
        case lied, right, unsigned, unrelated
    }

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.operands[0]
        let bytes = try FileBytes.read(path, limit: 2 * Limits.checkedByteCount)
        guard let evidence = try? Evidence(decoding: bytes) else {
            throw CommandError("\(path) is no whole file of evidence: copy it again, as it is.")
        }
        let verdict = try judge(evidence, settings)
        let (node, testimony) = (evidence.record.id, evidence.testimony)
        if verdict == .lied {
            var reputation = Reputation()
            reputation.note(.lied, of: node, at: WallTime.now().seconds)
            try settings.dataDirectory().keep(reputation)
        }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("verdict", verdict.rawValue)
            line.add("node", node.description)
            line.add("modelDigest", testimony.model.description)
            line.add("layers", [testimony.layers.lower, testimony.layers.upper])
            Console.line(line.text)
        } else {
            let words =
                switch verdict {
                case .lied: "has signed a wrong result of layers \(testimony.layers)"
                case .right: "was right: layers \(testimony.layers) give here what it has signed"
                case .unsigned: "has not signed this"
                case .unrelated: "has signed something about other rows than those in this file"
                }
            Console.sentence("Node \(node.short) \(words).")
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
                "This takes layers \(testimony.layers) of the model \(testimony.model): bring it "
                    + "here with bored model get.")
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
