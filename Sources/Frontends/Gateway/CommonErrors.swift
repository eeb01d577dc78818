import Primitives

/// Request errors shared by the OpenAI, Anthropic and Ollama APIs and by the service that runs
/// their requests.
extension GatewayError {
    /// The error for a prompt that exceeds the context length. Clients detect the message's opening
    /// words and shorten the chat. `parameter` is the request field that contains the prompt.
    public static func contextLengthExceeded(
        tokenCount: Int, limit: Int, parameter: String = "messages"
    ) -> GatewayError {
        GatewayError(
            .invalidRequest,
            "This model's maximum context length is \(limit) tokens. However, the prompt has "
                + "\(tokenCount) tokens, which leaves no room for a response. Shorten the prompt.",
            parameter: parameter, code: "context_length_exceeded")
    }

    /// The error for an unknown model. `parameter` is the field that names it.
    public static func modelNotFound(
        name: String, available: [String], parameter: String = "model"
    ) -> GatewayError {
        let shown = available.prefix(Limits.namedModelCount).joined(separator: ", ")
        let more = available.count > Limits.namedModelCount ? ", and more" : ""
        let others =
            available.isEmpty ? "No models are available." : "Available models: \(shown)\(more)."
        return GatewayError(
            .notFound, "The model '\(name)' does not exist. \(others)", parameter: parameter,
            code: "model_not_found")
    }

    /// The error for a request that both prefills the assistant's response and forces a response
    /// format or tool call. The grammar for those must match from the response's first character.
    static let heldAndBegun = GatewayError(
        .invalidRequest,
        "A final assistant message can't be continued when a response format or a tool call is "
            + "required. End with a user message.", parameter: "messages")

    /// The error for a request field that the server does not support and can't ignore, because it
    /// would affect the output.
    static func unsupported(_ field: String, _ advice: String) -> GatewayError {
        GatewayError(
            .invalidRequest, "'\(field)' is not supported: \(advice).", parameter: field,
            code: "unsupported_parameter")
    }
}
