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
                standard: "20", variable: "audit-sample"),
            .init(.list, .flag, "list the convicted nodes, and their results in finished batches"),
            .data, .threads, .kernel, .config, .json,
        ],
        notes: [
            "FILE is a record, an API response with records, or a batch's results; - is standard",
            "input. REQUESTS is the request or the batch's input, which they must then answer.",
            "FILE can also come from the 'evidence' directory inside any data directory. If the",
            "result is wrong, this computer bans the node. If it is right, a ban that this",
            "computer based on the same file is lifted.",
            "exit codes: 0 the records are right, or the node signed a wrong result; 2 not proven;",
            "1 could not check.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard settings.flag(.list) == settings.operands.isEmpty else {
            throw UsageError(
                "bored audit needs either a FILE or --list. For standard input, pass -.")
        }
        guard let name = settings.operands.first else { return try ConvictionList.show(settings) }
        guard name == "-" else { return try run(on: name, named: name, settings) }
        guard let bytes = Console.readBytes(limit: EvidenceAudit.byteCountLimit) else {
            throw CommandError("The input is too large for a pipe. Save it to a file first.")
        }
        let place = try TemporaryDirectory(prefix: "bored-audit")
        try Files.write(bytes, to: place.path + "/input", mode: 0o600, isDurable: false)
        let code = try run(on: place.path + "/input", named: "standard input", settings)
        _ = consume place
        return code
    }

    private static func run(on path: String, named name: String, _ settings: Settings) throws
        -> Int32
    {
        // Both kinds of evidence start with the program's name.
        let start = try? File(path, O_RDONLY).read(at: 0, count: 6)
        guard start == Array("bored ".utf8) else {
            return try RecordAudit.run(on: path, named: name, settings)
        }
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
        if verdict == .lied { try convict(audit.node, by: bytes, settings) }
        let isLifted = try verdict == .right && directory.acquit(audit.node, of: bytes, at: seconds)
        report(verdict, on: audit, isLifted: isLifted, settings)
        return verdict == .lied ? 0 : 2
    }

    static func convict(_ node: NodeID, by evidence: [UInt8]?, _ settings: Settings) throws {
        let isInFleet = (try? settings.followingLocalNode())?.swarm.isFleet == true
        try settings.dataDirectory()
            .convict(node, by: evidence, isInFleet: isInFleet, at: WallTime.now().seconds)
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
