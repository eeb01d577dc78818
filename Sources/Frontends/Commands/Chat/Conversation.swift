import Chats
import Gateway
import JSON
import Tokenizers

/// The messages of a chat: an optional system message followed by complete turns.
struct Conversation: Hashable, Sendable {
    /// A conversation's messages, images and chat template variables, such as `enable_thinking`.
    private(set) var chat = Chat(messages: [])

    private(set) var messages: [JSONValue] {
        get { chat.messages }
        set { chat.messages = newValue }
    }

    /// A conversation's system message. Setting nil removes it.
    var system: String? {
        get { hasSystem ? messages[0]["content"]?.string : nil }
        set {
            if hasSystem { messages.removeFirst() }
            guard let newValue else { return }
            messages.insert(ChatMessage(role: "system", content: newValue).json, at: 0)
        }
    }

    /// The beginning of the user's first message, on one line.
    var title: String {
        let text = messages.first { $0["role"]?.string == "user" }?["content"]
        let parts = text?.array?.compactMap { $0["text"]?.string } ?? [text?.string ?? ""]
        let words = parts.joined(separator: " ").prefix(1_000).split(whereSeparator: \.isWhitespace)
            .joined(separator: " ")
        return words.count > 40 ? words.prefix(37) + "..." : words
    }

    /// Whether a conversation ends with a user or tool message, which awaits the model's response.
    var isQuestion: Bool { ["user", "tool"].contains(messages.last?["role"]?.string) }

    mutating func ask(_ text: String, about images: [ChatImage]) { chat.ask(text, about: images) }

    mutating func answer(_ text: String) {
        messages.append(ChatMessage(role: "assistant", content: text).json)
    }

    /// Removes the last message of a conversation.
    mutating func takeBack() { messages.removeLast() }

    /// Removes a conversation's last response so that it can be regenerated. Returns false if no
    /// message is left to respond to.
    mutating func reopen() -> Bool {
        if messages.last?["role"]?.string == "assistant" { takeBack() }
        return isQuestion
    }

    /// Removes all messages of a conversation except the system message.
    mutating func clear() {
        messages.removeSubrange((hasSystem ? 1 : 0)...)
        chat.images = []
    }

    private var hasSystem: Bool { messages.first?["role"]?.string == "system" }
}

extension Conversation {
    /// The conversation in the format of `bored prompt --messages`, one message per line. Images
    /// are included as data URLs.
    var json: String { json(variables: chat.variables) }

    func json(variables: JSONObject) -> String {
        let lines = chat.savedMessages.map { "  " + JSONText.of($0) }.joined(separator: ",\n")
        let list = "[\n" + lines + "\n]"
        guard !variables.keys.isEmpty else { return list + "\n" }
        var object = JSONLine()
        object.add("messages", raw: list)
        for (name, value) in zip(variables.keys, variables.values) {
            object.add(name, raw: JSONText.of(value))
        }
        return object.text + "\n"
    }

    init(_ file: ChatFile) throws(CommandError) {
        chat = try file.chat()
    }
}
