import Chats
import JSON
import Primitives

/// The OpenAI-compatible embeddings endpoint, `/v1/embeddings`.
extension OpenAI {
    static func embeddings(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        var request = EmbeddingRequest(
            model: try fields.string("model") ?? "", texts: try texts(fields),
            dimensionCount: try fields.integer("dimensions", in: 1 ... .max))
        // Frameworks cut documents into chunks for larger models, and drop a batch that fails.
        if let word = try? fields.string("truncate") {
            request.cutsLongTexts = word.uppercased() != "NONE"
        } else {
            request.cutsLongTexts = try fields.bool("truncate") ?? true
        }
        if let count = try fields.integer("truncate_prompt_tokens", in: -1 ... .max) {
            (request.cutsLongTexts, request.tokenLimit) = (true, count > 0 ? count : nil)
        }
        let format = try fields.string("encoding_format") ?? "float"
        guard format == "float" || format == "base64" else {
            throw fields.wrong(
                "encoding_format", "'encoding_format' must be 'float' or 'base64', not '\(format)'."
            )
        }
        return .embed(request) { embeddings in
            GatewayReply(body: body(embeddings, isBase64: format == "base64"))
        }
    }

    private static func texts(_ fields: RequestFields) throws(GatewayError) -> [String] {
        let value = try fields.required("input", fields["input"])
        let values = value.array ?? [value]
        let texts = values.compactMap(\.string)
        guard texts.count == values.count, !texts.isEmpty else {
            let hasTokens = values.contains { $0.integer != nil || $0.array != nil }
            throw fields.wrong(
                "input",
                hasTokens
                    ? "'input' contains token IDs, which differ between models. Send strings "
                        + "instead. In LangChain, set check_embedding_ctx_length=False."
                    : "'input' must be a string or an array of strings.")
        }
        guard texts.count <= Limits.textsPerEmbeddingRequest else {
            throw fields.wrong(
                "input", "'input' has more than \(Limits.textsPerEmbeddingRequest) strings.")
        }
        return texts
    }

    private static func body(_ embeddings: Embeddings, isBase64: Bool) -> String {
        let data = embeddings.vectors.enumerated().map { index, vector in
            var line = JSONLine()
            line.add("object", "embedding")
            line.add("index", index)
            if isBase64 {
                line.add("embedding", base64(vector))
            } else {
                line.add("embedding", vector)
            }
            return line
        }
        var usage = JSONLine()
        usage.add("prompt_tokens", embeddings.tokenCount)
        usage.add("total_tokens", embeddings.tokenCount)
        var line = JSONLine()
        line.add("object", "list")
        line.add("data", data)
        line.add("model", embeddings.model)
        line.add("usage", usage)
        return line.text
    }

    /// Encodes little-endian Float32 values in base64 (RFC 4648, section 4).
    private static func base64(_ vector: [Float]) -> String {
        var bytes: [UInt8] = []
        for value in vector {
            for shift in stride(from: 0, to: 32, by: 8) {
                bytes.append(UInt8(truncatingIfNeeded: value.bitPattern >> UInt32(shift)))
            }
        }
        return Base64.text(of: bytes)
    }
}
