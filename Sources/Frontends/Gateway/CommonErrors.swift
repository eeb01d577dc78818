import Primitives

/// Errors shared by several APIs and by the service.
extension GatewayError {
    /// The error for an overlong prompt. Clients detect its opening words and shorten the chat.
    /// `parameter` is the field that contains the prompt.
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

    /// The error for continuing a partial response under a grammar, which must match from the
    /// response's first character.
    static let heldAndBegun = GatewayError(
        .invalidRequest,
        "A final assistant message can't be continued when a response format or a tool call is "
            + "required. End with a user message.", parameter: "messages")

    /// The error for an unsupported field that would affect the output.
    static func unsupported(_ field: String, _ advice: String) -> GatewayError {
        GatewayError(
            .invalidRequest, "'\(field)' is not supported: \(advice).", parameter: field,
            code: "unsupported_parameter")
    }
}
