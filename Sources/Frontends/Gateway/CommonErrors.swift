import Primitives

/// Errors that more than one dialect has, and the service.
extension GatewayError {
    /// Clients know it by its first words and shorten the chat then. `parameter` is the field that
    /// has the prompt.
    public static func contextLengthExceeded(
        tokenCount: Int, limit: Int, parameter: String = "messages"
    ) -> GatewayError {
        GatewayError(
            .invalidRequest,
            "This model's maximum context length is \(limit) tokens. However, the prompt has "
                + "\(tokenCount) tokens, which leaves no room for a response. Shorten the prompt.",
            parameter: parameter, code: "context_length_exceeded")
    }

    /// `parameter` is the field that names the model.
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

    /// A form holds for the whole answer, of which the client has written a part.
    static let heldAndBegun = GatewayError(
        .invalidRequest,
        "A final assistant message can't be continued when a response format or a tool call is "
            + "required. End with a user message.", parameter: "messages")

    /// A field that would change the answer, and can't here.
    static func unsupported(_ field: String, _ advice: String) -> GatewayError {
        GatewayError(
            .invalidRequest, "'\(field)' is not supported: \(advice).", parameter: field,
            code: "unsupported_parameter")
    }
}
