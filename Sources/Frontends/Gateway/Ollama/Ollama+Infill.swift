import Chats

extension Ollama {
    /// Handles a request to `/api/generate` that has a `suffix`.
    static func fill(before suffix: String, _ fields: RequestFields, _ call: GatewayCall)
        throws(GatewayError) -> GatewayAction
    {
        let other = fields.isOn("images") ? "images" : nil
        if let name = try fields.bool("raw") == true ? "raw" : other {
            throw fields.wrong("suffix", "'suffix' can't be combined with '\(name)'.")
        }
        let infill = Infill(prefix: try fields.string("prompt") ?? "", suffix: suffix)
        let request = try OllamaRequest.read(fields, .infill(infill), call)
        let isStream = try fields.bool("stream") ?? true
        return .answer(request, OllamaWriter(call, nil, request, .completion, isStream: isStream))
    }
}
