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
                .init(
                    .file, .value("FILE"),
                    "read the documents from FILE's lines or rows; - for standard input"),
                .init(.top, .value("N"), "print only the N most relevant documents"),
                .init(
                    .instruction, .value("TEXT"),
                    "what counts as relevant, for a reranker that takes instructions"),
            ], TextRows.Layout.options, SequenceClient.options, [.json]),
        notes: [
            "SOURCE is a stored reranker, or a GGUF file or safetensors directory to import.",
            "Each line of output has a score from 0 to 1 and a document, the most relevant first.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let query = settings.string(.query), !query.isEmpty else {
            throw UsageError("bored rerank needs --query TEXT.")
        }
        let count = try settings.integer(.top, in: 1...1_000_000_000) ?? .max
        let (typed, rows) = (Array(settings.operands.dropFirst()), try rows(settings))
        var request = RerankRequest(model: "", query: query, documents: typed + rows.map(\.text))
        request.instruction = settings.string(.instruction)
        let client = try SequenceClient(settings, for: .reranking)
        defer { client.leave() }
        let ranking = try rank(request, client)
        for entry in ranking.entries.prefix(count) {
            let document = request.documents[entry.index]
            var line = entry.fields
            var cells = [decimal(entry.score, 6)]
            if !rows.isEmpty { line.add("line", rows[entry.index].line) }
            if !rows.isEmpty, let item = rows[entry.index].item { line.add("item", item) }
            if let id = rows.isEmpty ? nil : rows[entry.index].id {
                line.add("id", raw: JSONText.of(id))
                cells.append(id.string ?? JSONText.of(id))
            }
            line.add("document", document)
            cells.append(rows.isEmpty ? document : document.replacing("\n", with: " "))
            Console.line(
                settings.wantsJSON ? line.text : TerminalText.shown(cells.joined(separator: "\t")))
        }
        return 0
    }

    private static func rank(_ request: RerankRequest, _ client: SequenceClient) throws -> Ranking {
        let model = client.model
        let inputs = try model.inputs(for: request)
        let limit = model.weights.tokenCountMaximum
        if case let count = inputs.count(where: { $0.ids.count >= limit }), count > 0 {
            Console.note(
                "(\(counted(count, "document")) reached the model's limit of \(limit) tokens, "
                    + "beyond which text is ignored)")
        }
        let pool = model.isWorthSpreading(inputs) ? try client.openPool(isLarge: true) : nil
        var reporter = ProgressReporter(.never)
        defer { reporter.clear() }
        let outputs = try model.outputs(
            for: inputs, pool: pool,
            check: { count in
                guard pool != nil else { return }
                reporter.show(Double(count) / Double(inputs.count), "\(count) of \(inputs.count)")
            })
        return model.ranking(of: inputs, outputs)
    }

    /// The rows of `--file`, or none if the documents are the command's operands.
    private static func rows(_ settings: Settings) throws -> [TextRows.Row] {
        guard let path = settings.string(.file) else {
            guard settings.operands.count == 1 else { return [] }
            throw UsageError("bored rerank needs documents: as arguments, or with --file FILE.")
        }
        guard settings.operands.count == 1 else {
            throw UsageError("bored rerank takes documents as arguments or with --file, not both.")
        }
        var file = try TextRows(path: path, layout: try TextRows.Layout(settings))
        var (rows, byteCount) = ([TextRows.Row](), 0)
        while let row = try file.next() {
            rows.append(row)
            byteCount += 1 + row.text.utf8.count
            guard byteCount <= Limits.textFileByteCount else {
                throw CommandError("\(file.name) has over 64 MiB of text. Rerank it in parts.")
            }
        }
        guard !rows.isEmpty else {
            throw CommandError("\(file.name) is empty. Give one document per line.")
        }
        file.layout.report(skippedCount: file.skippedCount)
        return rows
    }
}
