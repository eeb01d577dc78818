import Chats
import JSON

extension ContentReader {
    /// Whether a content part that is neither a text nor an image holds only text and images.
    static func isText(_ part: RequestFields, type: String) -> Bool {
        let source = part["source"]?["type"]?.string
        return type == "search_result"
            || type == "document" && (source == "text" || source == "content")
    }

    /// Reads a content part other than a text or an image. The result is the text and images that
    /// the part contains, or else a note that the model can't see it.
    mutating func content(
        other part: RequestFields, type: String, by author: Author
    ) throws(GatewayError) -> MessageContent {
        func note(_ subject: String) -> MessageContent {
            MessageContent(ToolOutput.note(for: subject))
        }
        func text(_ fields: RequestFields, _ name: String) throws(GatewayError) -> MessageContent? {
            try fields.string(name).map { MessageContent($0) }
        }
        switch type {
        case "audio", "audio_url", "input_audio": return note("An audio recording")
        case "file", "input_file": return note("A file")
        case "document":
            guard let source = try part.object("source") else { return note("A document") }
            let body =
                switch try source.string("type") {
                case "text": try text(source, "data")
                case "content": try content(source, "content", by: author)
                default: MessageContent?.none
                }
            return [try text(part, "title"), body ?? note("A document")].compactMap { $0 }.lines
        case "search_result":
            let heading = [try text(part, "title"), try text(part, "source")]
            return (heading + [try content(part, "content", by: author)]).compactMap { $0 }.lines
        case "tool_reference":
            return MessageContent("Tool: " + (try part.string("tool_name") ?? ""))
        default: return note("Content of type '\(type)'")
        }
    }
}
