import Chats
import JSON
import Primitives

/// The reranking endpoint, `/v1/rerank`, in the format that Cohere, Jina and llama.cpp share.
enum Rerank {
    static func rerank(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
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
        let flags = [try fields.bool("truncate"), try fields.bool("truncation")]
        request.cutsLongTexts = !flags.contains(false)
        if let count = try fields.integer("truncate_prompt_tokens", in: -1 ... .max) {
            (request.cutsLongTexts, request.tokenLimit) = (true, count > 0 ? count : nil)
        }
        request.documentTokenLimit = try fields.integer("max_tokens_per_doc", in: 0 ... .max)
            .flatMap { $0 > 0 ? $0 : nil }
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
