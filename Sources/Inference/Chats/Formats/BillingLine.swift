import JSON

/// Removes the accounting line with which Claude Code starts its system prompt, in whichever API a
/// proxy passes it on. The line changes with every request, so it would defeat the prefix cache.
enum BillingLine {
    private static let label = "x-anthropic-billing-header:"

    /// A chat's messages without the accounting line, and without any system message that consisted
    /// of that line alone.
    static func removed(from messages: [JSONValue]) -> [JSONValue] {
        messages.compactMap { message in
            guard message["role"]?.string == "system", let text = message["content"]?.string,
                text.hasPrefix(label)
            else { return message }
            let rest = afterFields(text.dropFirst(label.count)).drop(while: \.isWhitespace)
            if rest.isEmpty, messages.count > 1 { return nil }
            return message.with("content", .string(String(rest)))
        }
    }

    /// The text that follows the accounting line's `name=value;` fields. The line may have no line
    /// break, because a proxy can join a system prompt's blocks without one.
    private static func afterFields(_ text: Substring) -> Substring {
        var rest = text
        while true {
            let start = rest.drop { $0 == " " }
            let field = start.prefix { $0 != ";" && !$0.isWhitespace }
            guard field.contains("=") else { return rest }
            rest = start[field.endIndex...].drop { $0 == ";" }
        }
    }
}
