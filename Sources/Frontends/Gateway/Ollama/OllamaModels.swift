import Chats
import JSON
import Primitives

/// The Ollama-compatible endpoints that report the API version and list and describe models.
extension Ollama {
    /// The Ollama version whose API is implemented. Clients check for a minimum version.
    private static let release = "0.14.0"

    static func version(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        var line = JSONLine()
        line.add("version", release)
        return .reply(GatewayReply(body: line.text))
    }

    static func tags(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let time = UTCTime(unixSeconds: call.secondsSince1970).timestamp
        return .models { models throws(GatewayError) in
            list(models) { $0.add("modified_at", time) }
        }
    }

    /// Handles Ollama's `/api/ps`, which lists loaded models.
    static func running(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let time = UTCTime(unixSeconds: call.secondsSince1970 + 86_400).timestamp
        return .models { models throws(GatewayError) in
            list(models.filter { !$0.needsLoading && $0.isLoaded }) { line in
                line.add("expires_at", time)
                line.add("size_vram", 0)
            }
        }
    }

    /// The model that a request deletes.
    static func managedModel(in body: [UInt8]) throws(GatewayError) -> String {
        try OllamaRequest.modelName(RequestFields(body))
    }

    static func show(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let name = try OllamaRequest.modelName(fields)
        let time = UTCTime(unixSeconds: call.secondsSince1970).timestamp
        return .models(describing: name) { models throws(GatewayError) in
            let model = try ModelTraits.named(name, in: models)
            var information = JSONLine()
            // Clients look up the context length under the architecture's name.
            information.add("general.architecture", "bored")
            information.add("bored.context_length", model.contextLength)
            var line = JSONLine()
            line.add("modelfile", "FROM " + model.name)
            line.add("parameters", model.advisedSampling.lines)
            // Continue sends a suffix only if the template names it as Ollama's do.
            let comment = model.acceptsSuffix ? "{#- Requests may have a .Suffix #}" : ""
            line.add("template", (model.chatTemplate ?? "") + comment)
            line.add("details", OllamaModels.details)
            line.add("model_info", information)
            line.add("capabilities", capabilities(of: model))
            line.add("modified_at", time)
            return GatewayReply(body: line.text)
        }
    }

    /// What a model can do, in the words of Ollama's API. Reasoning and insertion are known only
    /// once the tokenizer has been loaded, which lists of models don't do.
    private static func capabilities(of model: ModelTraits) -> [String] {
        guard model.generatesText else { return [model.isReranker ? "rerank" : "embedding"] }
        return ["completion", "tools"] + (model.thinks ? ["thinking"] : [])
            + (model.acceptsImages ? ["vision"] : []) + (model.acceptsSuffix ? ["insert"] : [])
    }

    private static func list(
        _ models: [ModelTraits], _ fill: (inout JSONLine) -> Void
    ) -> GatewayReply {
        let lines = models.withNamesOfTheirOwn.map { model in
            var line = JSONLine()
            line.add("name", model.name)
            line.add("model", model.name)
            line.add("size", model.byteCount)
            line.add("digest", model.digest)
            line.add("context_length", model.contextLength)
            line.add("details", OllamaModels.details)
            line.add("capabilities", capabilities(of: model))
            fill(&line)
            return line
        }
        var line = JSONLine()
        line.add("models", lines)
        return GatewayReply(body: line.text)
    }
}

/// Constant parts of a model description in Ollama's format.
enum OllamaModels {
    /// The `details` object of an Ollama model description. Client libraries require every field,
    /// so unknown values are empty.
    static var details: JSONLine {
        var line = JSONLine()
        line.add("parent_model", "")
        line.add("format", "gguf")
        line.add("family", "bored")
        line.add("families", ["bored"])
        line.add("parameter_size", "")
        line.add("quantization_level", "")
        return line
    }
}
