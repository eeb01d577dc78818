import Images
public import JSON
import Primitives

extension Chat {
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

    /// The image that a content part refers to, if any.
    public func image(in part: JSONValue) -> ChatImage? {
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
