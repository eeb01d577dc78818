import Chats
import JSON
import Primitives

/// The Ollama-compatible API, used by many small tools. Responses stream by default.
enum Ollama {
    static func body(of error: GatewayError) -> String {
        var line = JSONLine()
        line.add("error", error.message)
        return line.text
    }

    // MARK: answers

    static func chat(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let turns = try OllamaRequest.turns(fields)
        guard !turns.isEmpty else { return try load(fields, call, .chat) }
        var chat = turns.chat
        chat.continuesAnswer = chat.hasBegunAnswer
        try ToolFields.read(fields, into: &chat)
        return try answer(chat, fields, call, .chat)
    }

    static func generate(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        if let suffix = try fields.string("suffix"), !suffix.isEmpty {
            return try fill(before: suffix, fields, call)
        }
        var turns = Turns()
        let images = try turns.reader.listedImages(fields, by: .participant)
        let prompt = try fields.string("prompt") ?? ""
        guard !prompt.isEmpty || !images.isEmpty else { return try load(fields, call, .completion) }
        guard try fields.bool("raw") != true else {
            guard images.isEmpty else {
                throw .unsupported("raw", "images need the model's chat template")
            }
            let request = try OllamaRequest.read(fields, .text(prompt), call)
            return .answer(
                request,
                OllamaWriter(
                    call, nil, request, .completion,
                    isStream: try fields.bool("stream") ?? true))
        }
        if let system = try fields.string("system"), !system.isEmpty {
            turns.add(system, by: "system")
        }
        turns.add((images + [MessageContent(prompt)]).lines, by: "user")
        return try answer(turns.chat, fields, call, .completion)
    }

    private static func answer(
        _ chat: Chat, _ fields: RequestFields, _ call: GatewayCall, _ kind: OllamaWriter.Kind
    ) throws(GatewayError) -> GatewayAction {
        var chat = chat
        try OllamaRequest.readThinking(fields, into: &chat)
        let request = try OllamaRequest.read(fields, .chat(chat), call)
        let isStream = try fields.bool("stream") ?? true
        return .answer(request, OllamaWriter(call, chat, request, kind, isStream: isStream))
    }

    /// In Ollama, a request without a prompt loads the model, or unloads it if `keep_alive` is 0.
    private static func load(
        _ fields: RequestFields, _ call: GatewayCall, _ kind: OllamaWriter.Kind
    ) throws(GatewayError) -> GatewayAction {
        let name = try OllamaRequest.modelName(fields)
        var request = try OllamaRequest.read(fields, .tokens([0]), call)
        (request.maximumTokenCount, request.form) = (1, .text)
        let reason = request.keepSeconds == 0 ? "unload" : "load"
        let time = UTCTime(unixSeconds: call.secondsSince1970).timestamp
        return .load(request) { models throws(GatewayError) in
            let model = try ModelTraits.named(name, in: models)
            var line = OllamaWriter.line(kind, model: model.name, createdAt: time, text: "")
            line.add("done", true)
            line.add("done_reason", reason)
            return GatewayReply(body: line.text)
        }
    }

    /// Handles Ollama's `/api/pull`, which clients call when they can't find a model. It downloads
    /// nothing, and succeeds only if the model is already available.
    static func pull(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let name = try OllamaRequest.modelName(fields)
        return .models { models throws(GatewayError) in
            guard (try? ModelTraits.named(name, in: models)) != nil else {
                throw GatewayError(
                    .notFound,
                    "The model '\(name)' is not available, and this API can't download it. Run "
                        + "`bored pull OWNER/REPOSITORY`.")
            }
            return GatewayReply(contentType: "application/x-ndjson", body: #"{"status":"success"}"#)
        }
    }

    // MARK: embeddings

    static func embed(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let input = try fields.required("input", fields["input"])
        let texts = (input.array ?? [input]).compactMap(\.string)
        guard texts.count == input.array?.count ?? 1 else {
            throw fields.wrong("input", "'input' must be a string or an array of strings.")
        }
        let request = EmbeddingRequest(
            model: try OllamaRequest.modelName(fields), texts: texts,
            dimensionCount: try fields.integer("dimensions", in: 1 ... .max),
            cutsLongTexts: try fields.bool("truncate") ?? true)
        return .embed(request) { embeddings in
            var line = JSONLine()
            line.add("model", embeddings.model)
            line.add("embeddings", raw: json(embeddings.vectors))
            line.add("prompt_eval_count", embeddings.tokenCount)
            return GatewayReply(body: line.text)
        }
    }

    /// Handles Ollama's legacy `/api/embeddings` endpoint, which embeds a single string.
    static func embeddings(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let prompt = try fields.required("prompt", fields.string("prompt"))
        let request = EmbeddingRequest(
            model: try OllamaRequest.modelName(fields), texts: [prompt], cutsLongTexts: true)
        return .embed(request) { embeddings in
            var line = JSONLine()
            line.add("embedding", embeddings.vectors.first ?? [])
            return GatewayReply(body: line.text)
        }
    }

    private static func json(_ vectors: [[Float]]) -> String {
        let texts = vectors.map { vector in
            "[" + vector.map { JSONText.number($0) }.joined(separator: ",") + "]"
        }
        return "[" + texts.joined(separator: ",") + "]"
    }
}
