import Generating
import JSON
import Platform
import Primitives
import ResponseRecords
import Store
import Tasks
import Tensors
import Wire
import Workloads

/// `bored audit` of a record, a response with records, or a sample of a batch's results.
struct RecordAudit {
    /// What is known about one record once it has been checked.
    private struct Finding {
        let entry: RecordSample.Entry
        var signed: SignedRecord?
        var faults: [String] = []
        /// The place of the first token that differs, from 0.
        var place: Int?
    }

    private let settings: Settings
    private let store: ModelStore
    private let pool: ThreadPool
    private let requests: AuditedRequests?
    /// The latest model. A batch seldom has several.
    private var opened: (model: StoredModel, check: RecordCheck, replay: AnswerReplay?)?

    /// - Parameter name: What the user has called the file.
    static func run(on path: String, named name: String, _ settings: Settings) throws -> Int32 {
        let isAll = settings.string(.sample)?.trimmingSpaces.lowercased() == "all"
        let count = isAll ? .max : try settings.integer(.sample, in: 1...Int.max) ?? 1
        let sample = try RecordSample(from: path, named: name, count: count)
        guard sample.recordCount > 0 else {
            throw CommandError(
                "\(name) has no record. Ask for one with --record, or with \"record\": true in a "
                    + "request.")
        }
        var audit = RecordAudit(
            settings: settings, store: try AuditCommand.store(settings),
            pool: try ThreadPool(threadCount: try settings.threadCount()),
            requests: try settings.operands.dropFirst().first.map {
                try AuditedRequests(at: $0, for: sample)
            })
        var (findings, reporter) = ([Finding](), ProgressReporter(.everyMinute))
        defer { reporter.clear() }
        for (index, entry) in sample.entries.enumerated() {
            let total = sample.entries.count
            if total > 1 {
                reporter.show(Double(index) / Double(total), "\(index) of \(total) records")
            }
            findings.append(try audit.examine(entry))
        }
        reporter.clear()
        let isValid = findings.allSatisfy(\.faults.isEmpty) && sample.unrecorded.count == 0
        if settings.wantsJSON {
            var line = json(findings, of: sample, isValid: isValid)
            if let requests = audit.requests { line.add("missingCount", requests.missingCount) }
            Console.line(line.text)
        } else if sample.recordCount == 1, sample.unrecorded.count == 0 {
            show(findings[0])
        } else {
            show(findings, of: sample)
        }
        try audit.conclude(findings)
        return isValid ? 0 : 2
    }

    private mutating func examine(_ entry: RecordSample.Entry) throws -> Finding {
        var finding = Finding(entry: entry)
        let signed: SignedRecord
        do { signed = try ResponseRecord.read(entry.response.records[entry.choice]) } catch {
            guard !error.isNewer else {
                throw CommandError("Cannot check a record, because \(error). Upgrade bored.")
            }
            finding.faults = ["\(error)"]
            return finding
        }
        let record = signed.record
        (finding.signed, finding.faults) = (signed, signed.signatureFaults)
        try open(for: record, isNeeded: finding.faults.isEmpty)
        guard let (model, check, replay) = opened else { return finding }
        let fault = try check.fault(in: record)
        let other =
            if let requests, let replay {
                try requests.fault(in: entry, replay, of: model, store)
            } else {
                entry.response.fault(inChoice: entry.choice, record, check)
            }
        finding.faults = [fault?.clause, other].compactMap(\.self) + finding.faults
        finding.place = fault?.place
        return finding
    }

    private mutating func open(for record: ResponseRecord, isNeeded: Bool) throws {
        guard opened?.model.manifest.digest != record.model else { return }
        opened = nil
        guard let model = store.model(record.model), model.hasAllPieces else {
            guard isNeeded else { return }
            throw CommandError(
                "This audit needs the model \(TerminalText.shown(record.modelName)) with the "
                    + "digest \(record.model). Download it with bored pull, from the same source "
                    + "and with the same options.")
        }
        let check = try RecordCheck(
            model.manifest, in: store, kernels: try settings.kernels(), pool: pool)
        opened = (model, check, requests == nil ? nil : try AnswerReplay(model, in: store))
    }

    /// Convicts the workers that have signed wrong tokens, and says what the audit has left open.
    private func conclude(_ findings: [Finding]) throws {
        let wrong = findings.filter { $0.place != nil }.flatMap {
            $0.signed?.record.signedTasks ?? []
        }
        let workloads = Workloads(
            WorkloadContext(store: store, kernels: try settings.kernels(), jobs: .anyone))
        var liars: Set<NodeID> = []
        for signed in wrong where !liars.contains(signed.worker) {
            let (node, ending) = (
                signed.worker, TaskEnding(workloads.run(signed.task, control: TaskControl()))
            )
            guard case .finished(let result, _) = ending, result.reference != signed.result else {
                continue
            }
            liars.insert(node)
            try AuditCommand.convict(node, by: nil, settings)
            Console.note(
                "(Node \(node.short) has signed a wrong response, and is banned here. If this "
                    + "computer ran the batch, run it again to replace that node's results.)")
        }
        guard !settings.wantsJSON else { return }
        if let count = requests?.missingCount, count > 0 {
            Console.note("(The file has no result for \(counted(count, "request")).)")
        } else if requests == nil, findings.contains(where: { $0.entry.response.shown != nil }) {
            Console.note("(Add the requests to compare prompts, settings and tool calls too.)")
        }
    }

    // MARK: output

    private static func model(of record: ResponseRecord) -> String {
        "\(TerminalText.shown(record.modelName)) (\(record.model.short))"
    }

    private static func show(_ finding: Finding) {
        guard let signed = finding.signed, finding.faults.isEmpty else {
            return Console.sentence("The record is wrong: \(clauses(finding)).")
        }
        let record = signed.record
        func excerpt(_ text: String) -> String {
            let scalars = text.unicodeScalars
            let shown = scalars.count <= 70 ? text : "…" + String(scalars.suffix(69))
            return TerminalText.shown(JSONText.quoted(shown))
        }
        let nodes = record.nodes.map { $0.id.short + ($0.receipt == nil ? " (unsigned)" : "") }
        let forced =
            record.forcedPlaces.isEmpty
            ? "" : ", \(record.forcedPlaces.count) of them forced by a reasoning budget"
        let tokens = counted(record.ids.count, "token")
        Console.line(
            """
            The record is right: \(model(of: record)) generates its \(tokens).
            prompt    \(excerpt(record.prompt))
            response  \(excerpt(record.text))
            end       \(record.finish.rawValue) after \(tokens)\(forced)
            nodes     \(nodes.isEmpty ? "only the issuer" : nodes.joined(separator: ", "))
            issuer    \(signed.issuer.short)
            """)
    }

    private static func clauses(_ finding: Finding) -> String {
        TerminalText.shown(finding.faults.joined(separator: "; "))
    }

    private static func show(_ findings: [Finding], of sample: RecordSample) {
        let wrong = findings.filter { !$0.faults.isEmpty }
        for finding in wrong {
            let id =
                finding.entry.customID.map { " (\(TerminalText.shown(JSONText.of($0))))" } ?? ""
            Console.line("Line \(finding.entry.line)\(id): \(clauses(finding)).")
        }
        let models = Set(findings.compactMap { $0.signed.map { model(of: $0.record) } }).sorted()
        Console.sentence(
            "Checked \(findings.count) of \(counted(sample.recordCount, "record"))"
                + (models.isEmpty ? "" : " against " + models.joined(separator: ", ")) + ": "
                + (wrong.isEmpty ? "none is wrong." : "\(wrong.count) wrong."))
        guard sample.unrecorded.count > 0 else { return }
        Console.sentence(
            "Nothing is proven about \(counted(sample.unrecorded.count, "response")) without a "
                + "record, the first in line \(sample.unrecorded.firstLine).")
    }

    private static func json(_ findings: [Finding], of sample: RecordSample, isValid: Bool)
        -> JSONLine
    {
        var line = JSONLine()
        line.add("verdict", isValid ? "valid" : "invalid")
        line.add("recordCount", sample.recordCount)
        line.add("unrecordedCount", sample.unrecorded.count)
        line.add(
            "checked",
            findings.map { finding in
                var own = JSONLine()
                own.add("line", finding.entry.line)
                if let id = finding.entry.customID { own.add("customID", raw: JSONText.of(id)) }
                if let signed = finding.signed {
                    own.add("modelDigest", signed.record.model.description)
                    own.add("issuer", signed.issuer.description)
                }
                own.add("faults", finding.faults)
                if let place = finding.place { own.add("firstWrongToken", place) }
                return own
            })
        return line
    }
}
