public import Chats
public import JSON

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
}
