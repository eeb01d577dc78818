public import JSON
import Primitives

/// A request to order documents by their relevance to a query.
public struct RerankRequest: Hashable, Sendable {
    /// The reranker's name, or empty for the only one in the store.
    public var model: String
    public var query: String
    public var documents: [String]
    /// What counts as relevant, for a reranker that takes instructions. Nil for its default.
    public var instruction: String?
    /// Whether a query and document that exceed the reranker's context are truncated instead of
    /// rejected.
    public var cutsLongTexts = true
    /// The number of tokens to which each document is truncated before it is reranked.
    public var documentTokenLimit: Int?

    public init(model: String, query: String, documents: [String]) {
        self.model = model
        self.query = query
        self.documents = documents
    }
}

/// The documents of a reranking request in order of relevance, with the model's name and the input
/// token count.
public struct Ranking: Hashable, Sendable {
    /// A reranker's verdict on one document.
    public struct Entry: Hashable, Sendable {
        /// The document's position in the reranking request, starting at 0.
        public var index: Int
        public var logit: Float
        /// The sigmoid of a reranker's logit. As a Float32, it would be 1 for all logits above 17.
        public var score: Double

        public init(index: Int, logit: Float, score: Double) {
            self.index = index
            self.logit = logit
            self.score = score
        }

        /// A reranked document's index and scores, as fields of a JSON object.
        public var fields: JSONLine {
            var line = JSONLine()
            line.add("index", index)
            line.add("relevance_score", raw: JSONText.number(score))
            line.add("logit", raw: JSONText.number(logit))
            return line
        }
    }

    public var model: String
    /// The reranked documents, most relevant first. Ties keep the order of the request.
    public var entries: [Entry]
    public var tokenCount: Int

    public init(model: String, entries: [Entry], tokenCount: Int) {
        self.model = model
        self.entries = entries.sorted { ($1.logit, $0.index) < ($0.logit, $1.index) }
        self.tokenCount = tokenCount
    }
}

/// The reranking endpoint, `/v1/rerank`, in the format that Cohere, Jina and llama.cpp share.
enum Rerank {
    static func rerank(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let fields = try RequestFields(call.body)
        let documents = try fields.required("documents", fields.array("documents"))
        guard documents.count <= Limits.textsPerEmbeddingRequest else {
            throw fields.wrong(
                "documents",
                "'documents' has more than \(Limits.textsPerEmbeddingRequest) items. Send them in "
                    + "several requests: a score does not depend on the other documents.")
        }
        var request = RerankRequest(
            model: try fields.string("model") ?? "",
            query: try fields.required("query", fields.string("query")),
            documents: try texts(of: documents, fields))
        request.instruction = try fields.string("instruction")
        let wishes = [try fields.bool("truncate"), try fields.bool("truncation")]
        request.cutsLongTexts = !wishes.contains(false)
        request.documentTokenLimit = try fields.integer("max_tokens_per_doc", in: 1 ... .max)
        // Clients without optional integers send 0 for "all".
        let count = try fields.integer("top_n", in: 0 ... .max).flatMap { $0 > 0 ? $0 : nil }
        let echoed = try fields.bool("return_documents") == true ? documents : nil
        return .rerank(request) { [id = call.identifier] ranking in
            GatewayReply(body: body(ranking, id: id, count: count ?? .max, documents: echoed))
        }
    }

    /// The text to score for each document of a reranking request: a string as it is, and for an
    /// object the fields that `rank_fields` names, one per line.
    private static func texts(of documents: [JSONValue], _ fields: RequestFields)
        throws(GatewayError) -> [String]
    {
        let wanted = try fields.array("rank_fields") ?? []
        let names = wanted.isEmpty ? ["text"] : wanted.compactMap(\.string)
        guard names.count >= wanted.count, Set(names).count == names.count,
            names.count <= Limits.rankFieldCount
        else {
            throw fields.wrong(
                "rank_fields",
                "'rank_fields' must be an array of at most \(Limits.rankFieldCount) different "
                    + "strings.")
        }
        var texts: [String] = []
        for (index, document) in documents.enumerated() {
            let parts = document.string.map { [$0] } ?? names.compactMap { document[$0]?.string }
            guard !parts.isEmpty else {
                throw fields.wrong(
                    "documents",
                    "'documents[\(index)]' must be a string, or an object with a string in "
                        + "'\(names.joined(separator: "' or '"))'.")
            }
            texts.append(parts.joined(separator: "\n"))
        }
        return texts
    }

    private static func body(
        _ ranking: Ranking, id: String, count: Int, documents: [JSONValue]?
    ) -> String {
        let results = ranking.entries.prefix(count).map { entry in
            var line = entry.fields
            guard let document = documents?[entry.index] else { return line }
            let text = JSONText.of(document)
            line.add("document", raw: document.string == nil ? text : "{\"text\":\(text)}")
            return line
        }
        var usage = JSONLine()
        usage.add("prompt_tokens", ranking.tokenCount)
        usage.add("total_tokens", ranking.tokenCount)
        var line = JSONLine()
        line.add("id", "rerank-" + id)
        line.add("object", "list")
        line.add("model", ranking.model)
        line.add("results", results)
        line.add("usage", usage)
        return line.text
    }
}
