import Chats
import JSON
import Primitives

/// The OpenAI-compatible `/v1/models` endpoints, which list models and retrieve one.
extension OpenAI {
    static func models(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let created = call.secondsSince1970
        let wanted: String? = Gateway.match(call.path)?.id
        return .models(describing: wanted) { models throws(GatewayError) in
            guard let wanted else {
                var list = JSONLine()
                list.add("object", "list")
                let models = models.withNamesOfTheirOwn
                list.add("data", models.map { line(for: $0, created: created) })
                // Anthropic's clients expect pagination fields.
                list.add("has_more", false)
                list.add("first_id", raw: models.first.map { JSONText.quoted($0.name) } ?? "null")
                list.add("last_id", raw: models.last.map { JSONText.quoted($0.name) } ?? "null")
                return GatewayReply(body: list.text)
            }
            let model = try ModelTraits.named(wanted, in: models)
            return GatewayReply(body: line(for: model, created: created).text)
        }
    }

    /// Serializes one model for `/v1/models`, with its context length under every field name that
    /// clients look for.
    private static func line(for model: ModelTraits, created: Int) -> JSONLine {
        var meta = JSONLine()
        meta.add("n_ctx", model.contextLength)
        meta.add("size", model.byteCount)
        var line = JSONLine()
        line.add("id", model.name)
        line.add("object", "model")
        line.add("created", created)
        line.add("owned_by", "bored")
        // Anthropic's equivalents of the fields above.
        line.add("type", "model")
        line.add("display_name", model.name)
        line.add("created_at", UTCTime(unixSeconds: created).timestamp)
        line.add("max_model_len", model.contextLength)
        line.add("context_length", model.contextLength)
        line.add("usable_context_length", model.usableContextLength ?? model.contextLength)
        line.add("meta", meta)
        line.add("kind", model.kind)
        line.add("accepts_images", model.acceptsImages)
        // Anthropic's equivalents.
        line.add("max_input_tokens", model.contextLength)
        line.add("max_tokens", model.contextLength)
        line.add("lifecycle", "active")
        line.add("capabilities", capabilities(of: model))
        return line
    }

    /// A model's capabilities in Anthropic's format, whose client libraries require every one.
    /// Reasoning is known only once the chat template has been loaded, which lists don't do.
    private static func capabilities(of model: ModelTraits) -> JSONLine {
        func support(_ isSupported: Bool, parts: [String] = []) -> JSONLine {
            var line = JSONLine()
            line.add("supported", isSupported)
            for part in parts { line.add(part, support(isSupported)) }
            return line
        }
        var types = JSONLine()
        for type in ["enabled", "adaptive"] { types.add(type, support(model.thinks)) }
        types.add("disabled", support(true))
        types.add("between_tools", support(false))
        var thinking = support(model.thinks)
        thinking.add("types", types)
        var line = JSONLine()
        line.add("image_input", support(model.acceptsImages))
        line.add("structured_outputs", support(model.generatesText))
        line.add("thinking", thinking)
        line.add("effort", support(model.thinks, parts: ["low", "medium", "high", "xhigh", "max"]))
        line.add("server_tools", support(false, parts: ["code_execution", "web_search"]))
        let lacking = [
            "async_tools", "batch", "citations", "code_execution", "context_management",
            "pdf_input",
        ]
        for name in lacking { line.add(name, support(false)) }
        return line
    }
}
