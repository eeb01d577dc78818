import JSON

/// Converts what a tool returned to text, in any API's format.
///
/// Models read only text, but users can't remove a screenshot that a tool left in a chat. Rejecting
/// it would fail every later request, so a note tells the model what was left out.
enum ToolOutput {
    /// The text that stands for an image from a tool in the model's prompt.
    static let imageNote = note(for: "An image")

    /// The text that stands for a content part from a tool, other than a plain text part: the text
    /// that it contains, or else a note that the model can't see it.
    static func text(of part: RequestFields, type: String) throws(GatewayError) -> String {
        switch type {
        case "image", "image_url", "input_image": return imageNote
        case "audio", "audio_url", "input_audio": return note(for: "An audio recording")
        case "file", "input_file": return note(for: "A file")
        case "document":
            guard let source = try part.object("source") else { return note(for: "A document") }
            let text =
                switch try source.string("type") {
                case "text": try source.string("data")
                case "content": try ChatMessages.text(source, "content", isFromTool: true)
                default: String?.none
                }
            return lines(try part.string("title"), text ?? note(for: "A document"))
        case "search_result":
            return lines(
                try part.string("title"), try part.string("source"),
                try ChatMessages.text(part, "content", isFromTool: true))
        case "tool_reference": return "Tool: " + (try part.string("tool_name") ?? "")
        default: return note(for: "Content of type '\(type)'")
        }
    }

    private static func note(for subject: String) -> String {
        "[\(subject) was left out here, because you can only read text.]"
    }

    private static func lines(_ texts: String?...) -> String {
        texts.compactMap { $0 }.joined(separator: "\n")
    }
}
