import Chats
import JSON
import Platform
import Primitives
import Tables
import TaskRunning
import TextInput
import Workloads

/// `bored rerank`: orders documents by their relevance to a query.
enum RerankCommand: Command {
    static let specification = CommandSpecification(
        "rerank", "order documents by their relevance to a query", operands: "SOURCE [DOCUMENT...]",
        operandCount: 1...Int.max,
        options: OptionSpecification.joined(
            [
                .init(.query, .value("TEXT"), "the query to compare the documents with"),
                .files(
                    .file,
                    "read the documents from the lines or rows of one or more files or "
                        + "directories; - for standard input"),
                .init(.top, .value("N"), "print only the N most relevant documents"),
                .init(
                    .instruction, .value("TEXT"),
                    "what counts as relevant, for a reranker that takes instructions"),
            ], TextRows.Layout.options, SequenceClient.options, [.detach, .json]),
        notes: [
            "SOURCE is a stored reranker, or a GGUF file or safetensors directory to import.",
            "Each line of output has a score from 0 to 1 and a document, the most relevant first.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try ListedRun.perform(settings) { try rerank(settings, $0) }
    }

    private static func rerank(_ settings: Settings, _ listed: ListedRun) throws -> Int32 {
        guard let query = settings.string(.query), !query.isEmpty else {
            throw UsageError("bored rerank needs --query TEXT.")
        }
        let count = try settings.integer(.top, in: 1...1_000_000_000) ?? .max
        let (typed, (table, rows)) = (Array(settings.operands.dropFirst()), try rows(settings))
        var request = RerankRequest(model: "", query: query, documents: typed + rows.map(\.text))
        request.instruction = settings.string(.instruction)
        let client = try SequenceClient(settings, for: .reranking)
        defer { client.leave() }
        let isDryRun = settings.flag(.dryRun)
        let job = try ResumableRanking(
            request, model: client.model, in: isDryRun ? nil : try? settings.dataDirectory())
        let limit = client.model.weights.tokenCountMaximum
        if case let count = job.inputs.count(where: { $0.ids.count >= limit }), count > 0 {
            Console.note(
                "(\(counted(count, "document")) reached the model's limit of \(limit) tokens, "
                    + "beyond which text is ignored)")
        }
        guard !isDryRun else {
            settings.reportDryRun(textCount: job.inputs.count, first: request.documents[0])
            return 0
        }
        try listed.begin(.reranking, name: client.model.name, output: nil)
        for entry in try rank(job, client, listed).entries.prefix(count) {
            let document = request.documents[entry.index]
            var line = entry.fields
            var cells = [decimal(entry.score, 6)]
            table?.identify(rows[entry.index], in: &line)
            if let id = rows.isEmpty ? nil : rows[entry.index].id {
                cells.append(
                    id == "null" ? "" : (try? JSONValue(parsing: Array(id.utf8)))?.string ?? id)
            }
            line.add("document", document)
            Console.line(
                settings.wantsJSON ? line.text : ControlCharacters.tabSeparated(cells + [document]))
        }
        Console.flush()
        if Console.failure == nil { job.forget() }
        return 0
    }

    private static func rank(_ job: ResumableRanking, _ client: SequenceClient, _ listed: ListedRun)
        throws -> Ranking
    {
        if job.resumedCount > 0 { Console.note("(\(job.resumedCount) from an earlier run)") }
        var progress = RunProgress(
            taskCount: job.inputs.count, resumedCount: job.resumedCount, at: SystemClock.now())
        let isLarge = client.model.isWorthSpreading(job.inputs)
        var reporter = ProgressReporter(.never)
        defer { reporter.clear() }
        do {
            return try job.run(
                openPool: { try client.openPool(isLarge: true) },
                check: { count throws(SequenceError) in
                    guard !listed.isCanceled else { throw .canceled }
                    let now = SystemClock.now()
                    progress.add(doneCount: count - progress.doneCount, at: now)
                    listed.status?.update(progress)
                    if isLarge {
                        reporter.show(progress.share, progress.words(at: now, showsRate: false))
                    }
                })
        } catch SequenceError.canceled {
            throw CommandError("Interrupted. Run the same command to resume.", exitCode: 130)
        }
    }

    /// The rows of `--file`, or none if the documents are the command's operands.
    private static func rows(_ settings: Settings) throws -> (TextRows?, [TextRows.Row]) {
        let paths = settings.list(.file)
        guard !paths.isEmpty else {
            guard settings.operands.count == 1 else { return (nil, []) }
            throw UsageError("bored rerank needs documents: as arguments, or with --file FILE.")
        }
        guard settings.operands.count == 1 else {
            throw UsageError("bored rerank takes documents as arguments or with --file, not both.")
        }
        var (rows, byteCount) = ([TextRows.Row](), 0)
        let table = try TextRows(paths: paths, layout: try TextRows.Layout(settings)) { row in
            rows.append(row)
            byteCount += 1 + row.text.utf8.count
            guard byteCount <= Limits.textFileByteCount else {
                throw CommandError("The input has over 64 MiB of text. Rerank it in parts.")
            }
        }
        table.report("document")
        return (table, rows)
    }
}
