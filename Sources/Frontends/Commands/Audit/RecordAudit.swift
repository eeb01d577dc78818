import JSON
import Platform
import Primitives
import ResponseRecords
import Store
import Tensors
import Wire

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
    private let pool: ThreadPool
    /// The latest model. A batch seldom has several.
    private var check: RecordCheck?

    static func run(_ settings: Settings) throws -> Int32 {
        let isAll = settings.string(.sample)?.trimmingSpaces.lowercased() == "all"
        let count = isAll ? .max : try settings.integer(.sample, in: 1...Int.max) ?? 1
        let path = settings.operands[0]
        let sample = try RecordSample(from: path, count: count)
        guard sample.recordCount > 0 else {
            throw CommandError(
                "\(path) has no record. Ask for one with --record, or with \"record\": true in a request."
            )
        }
        let requests = try settings.operands.dropFirst().first.map(sample.requests)
        var audit = RecordAudit(
            settings: settings, pool: try ThreadPool(threadCount: try settings.threadCount()))
        var (findings, reporter) = ([Finding](), ProgressReporter(.everyMinute))
        defer { reporter.clear() }
        for (index, entry) in sample.entries.enumerated() {
            let total = sample.entries.count
            if total > 1 {
                reporter.show(Double(index) / Double(total), "\(index) of \(total) records")
            }
            findings.append(try audit.examine(entry, against: requests.map { $0[index] }))
        }
        reporter.clear()
        let isValid = findings.allSatisfy(\.faults.isEmpty) && sample.unrecorded.count == 0
        if settings.wantsJSON {
            Console.line(json(findings, of: sample, isValid: isValid).text)
        } else if sample.recordCount == 1, sample.unrecorded.count == 0 {
            show(findings[0])
        } else {
            show(findings, of: sample)
        }
        return isValid ? 0 : 2
    }

    /// - Parameter request: Nil if there is no file of requests, and nil inside if it lacks this one.
    private mutating func examine(_ entry: RecordSample.Entry, against request: JSONValue??) throws
        -> Finding
    {
        var finding = Finding(entry: entry)
        let signed: SignedRecord
        do { signed = try ResponseRecord.read(entry.response.json) } catch {
            guard !error.isNewer else {
                throw CommandError("Cannot check a record, because \(error). Upgrade bored.")
            }
            finding.faults = ["\(error)"]
            return finding
        }
        let record = signed.record
        (finding.signed, finding.faults) = (signed, signed.signatureFaults)
        guard let check = try check(for: record, isNeeded: finding.faults.isEmpty) else {
            return finding
        }
        let fault = try check.fault(in: record)
        let asked = request.map {
            $0.map { entry.response.fault(in: record, asReplyTo: $0) }
                ?? "it answers none of the requests"
        }
        let clauses = [fault?.clause, entry.response.fault(in: record, check), asked ?? nil]
        (finding.faults, finding.place) = (
            clauses.compactMap(\.self) + finding.faults, fault?.place
        )
        return finding
    }

    private mutating func check(for record: ResponseRecord, isNeeded: Bool) throws -> RecordCheck? {
        if let check, check.manifest.digest == record.model { return check }
        let store = try AuditCommand.store(settings)
        guard let model = store.model(record.model), model.hasAllPieces else {
            guard isNeeded else { return nil }
            throw CommandError(
                "This audit needs the model \(TerminalText.shown(record.modelName)) with the digest \(record.model). "
                    + "Download it with bored pull, from the same source and with the same options."
            )
        }
        check = try RecordCheck(
            model.manifest, in: store, kernels: try settings.kernels(), pool: pool)
        return check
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
        Console.line(
            """
            The record is right: \(model(of: record)) generates these \(counted(record.ids.count, "token")).
            prompt    \(excerpt(record.prompt))
            response  \(excerpt(record.text))
            end       \(record.finish.rawValue) after \(counted(record.ids.count, "token"))\(forced)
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
            Console.line("Line \(finding.entry.line ?? 1)\(id): \(clauses(finding)).")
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
                own.add("line", finding.entry.line ?? 1)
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
