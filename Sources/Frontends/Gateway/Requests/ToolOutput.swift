import Chats
import JSON

extension ContentReader {
    /// Reads a content part from a tool, other than a text or an image. The result is the text and
    /// images that the part contains, or else a note that the model can't see it.
    mutating func content(
        fromTool part: RequestFields, type: String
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
                case "content": try content(source, "content", by: .tool)
                default: MessageContent?.none
                }
            return [try text(part, "title"), body ?? note("A document")].compactMap { $0 }.lines
        case "search_result":
            let heading = [try text(part, "title"), try text(part, "source")]
            return (heading + [try content(part, "content", by: .tool)]).compactMap { $0 }.lines
        case "tool_reference":
            return MessageContent("Tool: " + (try part.string("tool_name") ?? ""))
        default: return note("Content of type '\(type)'")
        }
    }
}
