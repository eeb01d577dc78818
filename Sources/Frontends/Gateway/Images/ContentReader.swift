import Chats
import JSON

/// Parses the content of chat messages in any API's format, and collects their images.
struct ContentReader {
    /// Who wrote a message's content, which decides what happens to parts that are not text.
    enum Author {
        /// The content is a system message, which can have only text.
        case system
        /// The content is from the user or the assistant. Parts that can't be used are errors
        /// in the latest message.
        case participant
        /// The content is a tool's output. Parts that can't be used become notes for the model.
        case tool

        init(role: String, isFromTool: Bool) {
            self = isFromTool ? .tool : role == "system" ? .system : .participant
        }
    }

    private(set) var images: [ChatImage] = []
    /// Whether the message being read comes before a chat's latest. Clients resend such a message
    /// with every request, so an error about it would end the chat for good.
    var isInHistory = false

    /// Whether a part that can't be used becomes a note for the model, instead of an error.
    func takesNotes(from author: Author) -> Bool {
        author == .tool || author == .participant && isInHistory
    }

    /// Reads a message's content field: a string, or a list of parts, whose texts are joined by
    /// newlines. Returns nil if the field is absent.
    mutating func content(
        _ fields: RequestFields, _ name: String, by author: Author
    ) throws(GatewayError) -> MessageContent? {
        guard let value = fields[name] else { return nil }
        if let text = value.string { return MessageContent(text) }
        if author == .tool, value.array == nil { return MessageContent(value.text) }
        guard value.array != nil, let parts = try fields.objects(name) else {
            throw fields.wrong(
                name,
                "'\(fields.fullName(name))' must be a string or an array of content parts, not "
                    + "\(value.kind).")
        }
        var contents: [MessageContent] = []
        for part in parts { contents.append(try content(part: part, by: author)) }
        return contents.lines
    }

    /// Reads one typed part of a message's content, such as a text or an image.
    mutating func content(
        part: RequestFields, by author: Author
    ) throws(GatewayError) -> MessageContent {
        let type = try part.string("type") ?? "text"
        switch type {
        case "text", "input_text", "output_text":
            return MessageContent(try part.required("text", part.string("text")))
        case "refusal": return MessageContent(try part.required("refusal", part.string("refusal")))
        case "image_url", "input_image", "image":
            let name = "'\(part.fullName("").dropLast())'"
            return try add(name, by: author, parameter: part.fullName("type")) {
                () throws(ChatImage.Problem) in try ChatImage(part: part, name: name)
            }
        case _ where takesNotes(from: author) || Self.isText(part, type: type):
            return try content(other: part, type: type, by: author)
        default:
            throw part.wrong(
                "type",
                "'\(part.fullName("type"))' is '\(type)', but only text and images are supported.")
        }
    }

    /// Reads the `images` field of an Ollama request or message, which lists files in base64.
    mutating func listedImages(
        _ fields: RequestFields, by author: Author
    ) throws(GatewayError) -> [MessageContent] {
        guard fields.isOn("images"), let value = fields["images"] else {
            return []
        }
        var contents: [MessageContent] = []
        for (index, image) in (value.array ?? [value]).enumerated() {
            let name = "'\(fields.fullName("images"))[\(index)]'"
            let content = try add(name, by: author, parameter: fields.fullName("images")) {
                () throws(ChatImage.Problem) in
                try ChatImage(encoded: image.string ?? "", name: name)
            }
            contents.append(content)
        }
        return contents
    }

    private mutating func add(
        _ name: String, by author: Author, parameter: String,
        _ read: () throws(ChatImage.Problem) -> ChatImage
    ) throws(GatewayError) -> MessageContent {
        guard author != .system else {
            throw GatewayError(
                .invalidRequest,
                "\(name) is an image, but a system message can have only text. Put the image in "
                    + "a user message.", parameter: parameter)
        }
        do throws(ChatImage.Problem) {
            var image = try read()
            image.isOptional = takesNotes(from: author)
            images.append(image)
            return MessageContent([.image(index: images.count - 1)])
        } catch {
            guard takesNotes(from: author) else {
                throw .unusableImage(name, error.sentence, parameter: parameter)
            }
            return MessageContent([.unusableImage(error.sentence)])
        }
    }
}
