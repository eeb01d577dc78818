public import Images
public import JSON
import Primitives

extension Chat {
    /// Reads a chat from a file's messages, whose images are `image_url` parts with data URLs as in
    /// OpenAI's API. Messages without such a part are kept exactly as they are.
    public init(saved messages: [JSONValue]) throws(GatewayError) {
        var reader = ContentReader()
        self.init(messages: messages)
        for (index, message) in messages.enumerated()
        where message["content"]?.array?.contains(where: { $0["image_url"] != nil }) == true {
            let fields = try RequestFields(message, named: "messages[\(index)]")
            let author = ContentReader.Author(
                role: message["role"]?.string ?? "", isFromTool: false)
            let content = try reader.content(fields, "content", by: author)
            self.messages[index] = message.with("content", content?.json ?? .null)
        }
        images = reader.images
    }

    /// A chat's messages with their images as data URLs, in the format that `init(saved:)` reads.
    public var savedMessages: [JSONValue] {
        messages.map { message in
            guard let parts = message["content"]?.array else { return message }
            return message.with("content", .array(parts.map { image(in: $0)?.part ?? $0 }))
        }
    }

    /// Appends a user message to a chat. Its images come before its text, as models expect.
    public mutating func ask(_ text: String, about attached: [ChatImage]) {
        let parts = attached.indices.map { MessageContent.Part.image(index: images.count + $0) }
        messages.append(.message("user", MessageContent(parts + [.text(text)])))
        images += attached
    }

    /// The images that a chat's messages contain, in their order in the prompt.
    public var shownImages: [ChatImage] { images.isEmpty ? [] : messages.flatMap(images(in:)) }

    func images(in message: JSONValue) -> [ChatImage] {
        (message["content"]?.array ?? []).compactMap(image(in:))
    }

    private func image(in part: JSONValue) -> ChatImage? {
        guard part["type"]?.string == "image", let index = part["index"]?.integer,
            images.indices.contains(index)
        else { return nil }
        return images[index]
    }

    /// A chat's messages with a note in place of each image from a tool that a model can't see.
    func messagesWithNotes(for model: ModelTraits) -> [JSONValue] {
        messages.map { message in
            guard message["content"]?.array != nil, case let content = MessageContent(of: message),
                content.hasImages
            else { return message }
            let parts = content.parts.map { part in
                switch part {
                case .text: MessageContent([part])
                case _ where !model.acceptsImages: MessageContent(ToolOutput.imageNote)
                case .image: MessageContent([part])
                case .unusableImage(let problem):
                    MessageContent("[An image was left out here. \(problem)]")
                }
            }
            return message.with("content", parts.lines.json)
        }
    }
}

extension AnswerRequest {
    /// The images in an API request's chat.
    public var images: [ChatImage] {
        guard case .chat(let chat) = prompts.first else { return [] }
        return chat.shownImages
    }

    /// Whether a request has an image from the user, which a text-only model must refuse.
    public var needsVision: Bool { images.contains { !$0.isFromTool } }
}

/// Errors about the images in a request.
extension GatewayError {
    /// The error for an image that can't be decoded. `name` is its path or its place in a request.
    public init(_ error: ImageError, ofImage name: String) {
        switch error {
        case .missingLibrary, .outOfMemory: self.init(.failed, "\(error)")
        default:
            self.init(
                .invalidRequest, "Can't use \(name). \(error)", parameter: "messages",
                code: "invalid_image")
        }
    }

    /// The error for a content part with no usable image. `reason` is a sentence with the remedy.
    static func unusableImage(_ name: String, _ reason: String, parameter: String) -> GatewayError {
        GatewayError(
            .invalidRequest, "\(name) is an image that can't be used. \(reason)",
            parameter: parameter, code: "invalid_image")
    }

    /// The error for a user's image in a request to a text-only model. `others` names the available
    /// models that accept images.
    public static func acceptsNoImages(model name: String, others: [String]) -> GatewayError {
        let shown = Set(others).sorted().prefix(Limits.namedModelCount).joined(separator: ", ")
        let advice =
            others.isEmpty
            ? "Download a vision model with bored model get." : "Models that do: \(shown)."
        return GatewayError(
            .invalidRequest, "'\(name)' does not accept images. \(advice)", parameter: "model",
            code: "images_not_supported")
    }

    /// The error for a chat with more images than one request may have.
    public static func tooManyImages(_ count: Int) -> GatewayError {
        GatewayError(
            .invalidRequest,
            "The chat has \(count) images, but a request can have at most \(Limits.imageCount). "
                + "Remove some, or start a new chat.", parameter: "messages")
    }
}
