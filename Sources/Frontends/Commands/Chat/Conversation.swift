import Gateway
import JSON
import Tokenizers

/// A chat as it stands: whole turns, and perhaps a system message before them.
struct Conversation: Hashable, Sendable {
    /// As chat templates read them.
    private(set) var messages: [JSONValue]
    /// Other variables of the template, such as `enable_thinking`.
    private(set) var variables: JSONObject

    init(_ messages: [JSONValue] = [], variables: JSONObject = JSONObject()) {
        self.messages = messages
        self.variables = variables
    }

    /// Nil takes the system message away.
    var system: String? {
        get { hasSystem ? messages[0]["content"]?.string : nil }
        set {
            if hasSystem { messages.removeFirst() }
            guard let newValue else { return }
            messages.insert(ChatMessage(role: "system", content: newValue).json, at: 0)
        }
    }

    /// Whether the last message waits for an answer.
    var isQuestion: Bool { ["user", "tool"].contains(messages.last?["role"]?.string) }

    mutating func ask(_ text: String) {
        messages.append(ChatMessage(role: "user", content: text).json)
    }

    mutating func answer(_ text: String) {
        messages.append(ChatMessage(role: "assistant", content: text).json)
    }

    /// Takes the last message back.
    mutating func takeBack() { messages.removeLast() }

    /// Takes the last answer back, so that its question waits again; false where there is none.
    mutating func reopen() -> Bool {
        if messages.last?["role"]?.string == "assistant" { takeBack() }
        return isQuestion
    }

    /// Forgets everything but the system message.
    mutating func clear() { messages.removeSubrange((hasSystem ? 1 : 0)...) }

    var chat: Chat {
        var chat = Chat(messages: messages)
        chat.variables = variables
        return chat
    }

    private var hasSystem: Bool { messages.first?["role"]?.string == "system" }
}

extension Conversation {
    /// The file that `bored prompt --messages` reads, too: a message on each line.
    var json: String {
        let lines = messages.map { "  " + JSONText.of($0) }.joined(separator: ",\n")
        let list = "[\n" + lines + "\n]"
        guard !variables.keys.isEmpty else { return list + "\n" }
        var object = JSONLine()
        object.add("messages", raw: list)
        for (name, value) in zip(variables.keys, variables.values) {
            object.add(name, raw: JSONText.of(value))
        }
        return object.text + "\n"
    }

    init(_ file: ChatFile) {
        var variables = file.others
        if file.documents != .null { variables.add(file.documents, for: "documents") }
        self.init(file.messages, variables: variables)
    }
}
