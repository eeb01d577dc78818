public import Images
import Primitives

/// Why a model can't serve a request as it is written. Retrying won't help.
public enum InvalidRequest: Error, Hashable, Sendable, CustomStringConvertible {
    case unknownModel(name: String, available: [String])
    /// The request is for text, but its model only produces embeddings.
    case embeddingModel(String)
    /// The request is for text, but its model only reranks documents.
    case reranker(String)
    /// The request's model only drafts tokens for another.
    case draftHead(String)
    /// The prompt leaves no room for a response. `imageTokenCount` is its images' share, if known.
    case contextLengthExceeded(tokenCount: Int, limit: Int, imageTokenCount: Int? = nil)
    /// The request continues an assistant message, but a grammar must match from the response's
    /// first character.
    case constrainedContinuation
    /// The response format's schema or regular expression is invalid, or is not supported.
    case invalidSchema(String)
    /// A field of the request has a token ID that the model lacks.
    case unknownToken(Int, field: String, vocabularySize: Int)
    case invalidTool(name: String, reason: String)
    /// The model's chat template failed on the messages, for the reason in this sentence.
    case template(String)
    /// The request has a suffix, but its model has no fill-in-the-middle tokens.
    case noInfill(model: String)
    /// The request has a user's image, but its model reads only text. `others` accept images.
    case acceptsNoImages(model: String, others: [String])
    case tooManyImages(Int)
    /// An image can't be decoded. `name` is its path or its place in the request.
    case image(ImageError, name: String)

    public var description: String {
        switch self {
        case .unknownModel(let name, let available):
            let shown = available.prefix(Limits.namedModelCount).joined(separator: ", ")
            let more = available.count > Limits.namedModelCount ? ", and more" : ""
            return "The model '\(name)' does not exist. "
                + (available.isEmpty
                    ? "No models are available." : "Available models: \(shown)\(more).")
        case .embeddingModel(let name):
            return "'\(name)' is an embedding model and can't generate text. Choose another model."
        case .draftHead(let name):
            return "\(name) is a draft head, which only speeds up the model that it was trained "
                + "for. Use that model instead."
        case .reranker(let name):
            return "'\(name)' is a reranker and can't generate text. Use it with /v1/rerank, or "
                + "choose another model."
        case .contextLengthExceeded(let tokenCount, let limit, let imageTokenCount):
            // API clients detect the opening words, and shorten the chat.
            let images = imageTokenCount.map {
                " Its images take \($0) tokens, which --image-tokens reduces."
            }
            return "This model's maximum context length is \(limit) tokens. However, the prompt "
                + "has \(tokenCount) tokens, which leaves no room for a response. Shorten the "
                + "prompt.\(images ?? "")"
        case .constrainedContinuation:
            return "A final assistant message can't be continued when a response format or a tool "
                + "call is required. End with a user message."
        case .invalidSchema(let sentence), .template(let sentence): return sentence
        case .unknownToken(let id, let field, let count):
            return "'\(field)' has the token ID \(id), but this model's end at \(count - 1). IDs "
                + "differ between models, so look them up with its own tokenizer."
        case .invalidTool(let name, let reason):
            return "Invalid parameters for the tool '\(name)': \(reason)"
        case .acceptsNoImages(let name, let others):
            let shown = Set(others).sorted().prefix(Limits.namedModelCount).joined(separator: ", ")
            return "'\(name)' does not accept images. "
                + (others.isEmpty
                    ? "Download a vision model with bored pull." : "Models that do: \(shown).")
        case .noInfill(let name):
            return "'\(name)' can't use a suffix, because it has no fill-in-the-middle tokens. "
                + "Choose a code model, such as Qwen2.5-Coder or Granite 4."
        case .tooManyImages(let count):
            return "The chat has \(count) images, but a request can have at most "
                + "\(Limits.imageCount). Remove some, or start a new chat."
        case .image(let error, let name):
            return error.isOfThisComputer ? "\(error)" : "Can't use \(name). \(error)"
        }
    }
}

extension ImageError {
    /// Whether decoding failed for lack of memory, so that the image may be sound.
    public var isOfThisComputer: Bool {
        switch self {
        case .outOfMemory: true
        default: false
        }
    }
}
