import Glibc
import Identity
import JSON
import Platform
import Primitives
import Runtime
import Store
import Tensors
import Workloads

/// `bored audit`: recomputes a response from its record, or a result that a node has signed.
enum AuditCommand: Command {
    static let specification = CommandSpecification(
        "audit", "check responses by their records, or evidence against a node",
        operands: "[FILE [REQUESTS]]", operandCount: 0...2,
        options: [
            .init(
                .sample, .value("N"), "how many records of a results file to check, or all",
                standard: "20", variable: "audit-sample"), .data, .threads, .kernel, .config, .json,
        ],
        notes: [
            "FILE is a record, an API response with records, or a batch's results. REQUESTS is the",
            "request or the batch's input, with which the records' prompts are then compared.",
            "FILE can also come from the 'evidence' directory inside any data directory. If the",
            "result is wrong, this computer bans the node. If it is right, a ban that this computer",
            "based on the same file is lifted.",
            "Without FILE, it lists the convicted nodes, and what they have computed unchecked in",
            "this server's finished batches.",
            "exit codes: 0 the records are right, or the node signed a wrong result; 2 not proven;",
            "1 could not check.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let path = settings.operands.first else { return try ConvictionList.show(settings) }
        // Both kinds of evidence start with the program's name.
        let start = try? File(path, O_RDONLY).read(at: 0, count: 6)
        guard start == Array("bored ".utf8) else { return try RecordAudit.run(settings) }
        guard settings.operands.count == 1 else {
            throw UsageError("\(path) is evidence against a node, which needs no second file.")
        }
        let bytes = try FileBytes.read(path, limit: EvidenceAudit.byteCountLimit)
        guard let audit = EvidenceAudit(bytes) else {
            throw CommandError(
                "\(path) is not a complete evidence file. Copy it again without changes.")
        }
        let (verdict, directory) = (try judge(audit, settings), try settings.dataDirectory())
        let seconds = WallTime.now().seconds
        if verdict == .lied {
            let isInFleet = (try? settings.followingLocalNode())?.swarm.isFleet == true
            try directory.convict(audit.node, by: bytes, isInFleet: isInFleet, at: seconds)
        }
        let isLifted = try verdict == .right && directory.acquit(audit.node, of: bytes, at: seconds)
        report(verdict, on: audit, isLifted: isLifted, settings)
        return verdict == .lied ? 0 : 2
    }

    /// The store in which audits look for models. It always has the built-in one.
    static func store(_ settings: Settings) throws -> ModelStore {
        let store = try settings.askedStore()
        try EmbeddedModel.add(to: store, keys: try settings.dataDirectory().keys())
        return store
    }

    private static func judge(_ audit: EvidenceAudit, _ settings: Settings) throws
        -> EvidenceAudit.Verdict
    {
        let (store, kernels) = (try store(settings), try settings.kernels())
        let threadCount = try settings.threadCount()
        do { return try audit.judge(in: store, kernels: kernels, threadCount: threadCount) } catch {
            if case .cannotRun(let sentence) = error { throw CommandError(sentence) }
            let layers = audit.layers.map { "layers \($0.inclusiveText) of " } ?? ""
            throw CommandError(
                "This audit needs \(layers)model \(audit.program). Download it with bored pull.")
        }
    }

    private static func report(
        _ verdict: EvidenceAudit.Verdict, on audit: EvidenceAudit, isLifted: Bool,
        _ settings: Settings
    ) {
        guard !settings.wantsJSON else {
            var line = JSONLine()
            line.add("verdict", verdict.rawValue)
            line.add("node", audit.node.description)
            line.add(audit.layers == nil ? "program" : "modelDigest", audit.program.description)
            if let layers = audit.layers { line.add("layers", [layers.lower, layers.upper]) }
            line.add("banLifted", isLifted)
            return Console.line(line.text)
        }
        let layers = audit.layers.map { "layers \($0.inclusiveText)" }
        let words =
            switch verdict {
            case .lied: "signed a wrong result for \(layers ?? "a task")"
            case .right:
                "was right: \(layers.map { "\($0) reproduce" } ?? "the task reproduces") its result"
            case .unsigned: "did not sign this evidence"
            case .unrelated: "signed a result for activations other than those in this file"
            }
        Console.sentence("Node \(audit.node.short) \(words).")
        if isLifted { Console.sentence("Its ban is lifted.") }
    }
}
