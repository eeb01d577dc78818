public import JSON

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
    /// A limit below the reranker's context on the tokens of the query and a document together.
    public var tokenLimit: Int?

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
