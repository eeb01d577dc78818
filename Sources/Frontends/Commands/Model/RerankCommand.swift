import Chats
import JSON
import Platform
import Primitives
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
                .init("query", .value("TEXT"), "the query to compare the documents with"),
                .init(
                    "file", .value("FILE"),
                    "read the documents from FILE, one per line; - for standard input"),
                .init("top", .value("N"), "print only the N most relevant documents"),
                .init(
                    "instruction", .value("TEXT"),
                    "what counts as relevant, for a reranker that takes instructions"),
            ], SequenceClient.options, [.json]),
        notes: [
            "SOURCE is a stored reranker, or a GGUF file or safetensors directory to import.",
            "Each line of output has a score from 0 to 1 and a document, the most relevant first.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let query = settings.string("query"), !query.isEmpty else {
            throw UsageError("bored rerank needs --query TEXT.")
        }
        let count = try settings.integer("top", in: 1...1_000_000_000) ?? .max
        var request = RerankRequest(model: "", query: query, documents: try documents(settings))
        request.instruction = settings.string("instruction")
        let client = try SequenceClient(settings, for: .reranking)
        defer { client.leave() }
        let ranking = try rank(request, client)
        for entry in ranking.entries.prefix(count) {
            let document = request.documents[entry.index]
            var line = entry.fields
            line.add("document", document)
            Console.line(
                settings.wantsJSON
                    ? line.text : decimal(entry.score, 6) + "\t" + TerminalText.shown(document))
        }
        return 0
    }

    private static func rank(_ request: RerankRequest, _ client: SequenceClient) throws -> Ranking {
        let model = client.model
        let inputs = try model.inputs(for: request)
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

    /// The documents to rerank: the command's operands, or the non-blank lines of `--file`.
    private static func documents(_ settings: Settings) throws -> [String] {
        let typed = Array(settings.operands.dropFirst())
        guard let path = settings.string("file") else {
            guard typed.isEmpty else { return typed }
            throw UsageError("bored rerank needs documents: as arguments, or with --file FILE.")
        }
        guard typed.isEmpty else {
            throw UsageError("bored rerank takes documents as arguments or with --file, not both.")
        }
        let lines = ByteLines.nonBlank(in: try TextFile.read(path))
        guard !lines.isEmpty else {
            throw CommandError(
                "\(path == "-" ? "Standard input" : path) is empty. Give one document per line.")
        }
        return lines
    }
}
