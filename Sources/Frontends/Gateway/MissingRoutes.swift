/// What to do instead of calling a route that only other servers have.
enum MissingRoutes {
    /// Each remedy with its routes, which include the paths below them.
    private static let remedies: [(paths: [String], sentence: String)] = [
        (
            ["/api/copy", "/api/create", "/api/push", "/api/blobs"],
            "To add or name a model, use bored pull or bored model import."
        ),
        (
            ["/audio", "/realtime", "/tts", "/images", "/videos"],
            "This server has no models for speech, and generates no images."
        ),
        (["/messages/batches"], "Anthropic's batches are not supported. Use /v1/batches."),
        (["/uploads"], "Uploads in parts are not supported. Send the whole file to /v1/files."),
        (
            ["/responses", "/conversations", "/chat/completions"],
            "This server stores no responses. Set 'store' to false, and send the whole chat."
        ),
        (["/score", "/classify", "/pooling"], "Use /v1/rerank or /v1/embeddings."),
        (["/embedding", "/embed", "/v2/embed"], "Embeddings are at /v1/embeddings."),
        (["/props", "/slots"], "/v1/models describes the models, and /metrics the load."),
        (
            ["/tokenizer_info"],
            "This server has several tokenizers. Name the model in a request to /tokenize."
        ),
        (
            ["/lora-adapters", "/load_lora_adapter", "/unload_lora_adapter"],
            "Import an adapter as a model with bored model import, and name that in 'model'."
        ),
        (["/moderations"], "This server does no moderation."),
        (["/fine_tuning"], "To fine-tune a model, use bored train."),
    ]

    /// - Parameter path: The requested one, without its `/v1` prefix.
    static func remedy(for path: String) -> String {
        // Such a path ends with a route, so the client's base URL has too much of it.
        let isDoubled = ["/completions", "/messages", "/models"].contains { path.hasSuffix($0) }
        let known = remedies.first { $0.paths.contains { path == $0 || path.hasPrefix($0 + "/") } }
        return (isDoubled ? nil : known?.sentence)
            ?? "Set the client's base URL to http://HOST:PORT/v1."
    }
}
