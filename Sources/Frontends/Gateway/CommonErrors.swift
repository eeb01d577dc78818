public import Chats

/// Request errors shared by the OpenAI, Anthropic and Ollama APIs.
extension GatewayError {
    /// Gives the reason why a model can't serve a request its status, field and code.
    public init(_ problem: InvalidRequest) {
        self.init(.invalidRequest, problem.description, parameter: "messages")
        switch problem {
        case .unknownModel: (kind, parameter, code) = (.notFound, "model", "model_not_found")
        case .embeddingModel, .reranker, .draftHead: parameter = "model"
        case .contextLengthExceeded: code = "context_length_exceeded"
        case .constrainedContinuation, .template, .tooManyImages: break
        case .invalidSchema: parameter = "response_format"
        case .unknownToken(_, let field, _): parameter = field
        case .invalidTool: parameter = "tools"
        case .noInfill: (parameter, code) = ("suffix", "unsupported_parameter")
        case .acceptsNoImages: (parameter, code) = ("model", "images_not_supported")
        case .image(let error, _) where error.isOfThisComputer: (kind, parameter) = (.failed, nil)
        case .image: code = "invalid_image"
        }
    }

    /// The error for a content part with no usable image. `reason` is a sentence with the remedy.
    static func unusableImage(_ name: String, _ reason: String, parameter: String) -> GatewayError {
        GatewayError(
            .invalidRequest, "\(name) is an image that can't be used. \(reason)",
            parameter: parameter, code: "invalid_image")
    }

    /// The error for a request field that the server does not support and can't ignore, because it
    /// would affect the output.
    static func unsupported(_ field: String, _ advice: String) -> GatewayError {
        GatewayError(
            .invalidRequest, "'\(field)' is not supported: \(advice).", parameter: field,
            code: "unsupported_parameter")
    }
}
