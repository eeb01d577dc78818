import JSON
import Primitives
import TextGeneration
import Tokenizers

/// The input of `bored prompt`: raw text to continue, or a chat.
enum PromptText {
    case raw(String)
    case chat(ChatFile)

    /// Builds the input of `bored prompt` from its text operand, `--messages`, `--system` and
    /// `--raw`.
    init(_ settings: Settings) throws {
        let text = try settings.operands.first.map(Self.read)
        let (path, system) = (settings.string("messages"), settings.string("system"))
        if settings.flag("raw") {
            guard path == nil, system == nil else {
                throw UsageError("--raw cannot be combined with --messages or --system.")
            }
            guard let text else { throw UsageError("bored prompt needs TEXT.") }
            self = .raw(text)
            return
        }
        guard text != nil || path != nil else {
            throw UsageError("bored prompt needs TEXT or --messages FILE.")
        }
        var chat = try path.map { try ChatFile(path: $0) } ?? ChatFile([])
        if let system {
            chat.messages.insert(ChatMessage(role: "system", content: system).json, at: 0)
        }
        if let text { chat.messages.append(ChatMessage(role: "user", content: text).json) }
        guard !chat.messages.isEmpty else {
            throw CommandError("There are no messages in \(path ?? "the chat").")
        }
        self = .chat(chat)
    }

    private static func read(_ operand: String) throws -> String {
        operand == "-" ? try TextFile.read(operand) : operand
    }

    /// Tokenizes the input of `bored prompt`, applying the model's chat template unless the text is
    /// raw.
    func ids(for model: TextModel) throws -> [Int] {
        switch self {
        case .raw(let text): try model.promptIDs(for: text, isRaw: true)
        case .chat(let chat):
            try model.promptIDs(
                forChat: chat.messages, tools: chat.tools, documents: chat.documents,
                others: chat.others)
        }
    }
}

/// A chat loaded from JSON: a list of messages, or an object with `messages`, `tools` and other
/// template variables.
struct ChatFile {
    var messages: [JSONValue]
    var tools = JSONValue.null
    var documents = JSONValue.null
    var others = JSONObject()

    init(_ messages: [JSONValue]) { self.messages = messages }

    /// Reads a chat's messages and template variables from a JSON file; the path `-` means standard
    /// input.
    init(path: String) throws {
        let json = try TextFile.json(path)
        guard let messages = json.array ?? json["messages"]?.array,
            messages.allSatisfy({ $0["role"]?.string != nil })
        else {
            throw CommandError(
                "\(path) is not a list of messages. Expected [{\"role\": \"user\", \"content\": "
                    + "\"Hi\"}], alone or under the key \"messages\".")
        }
        self.messages = messages
        guard let object = json.object else { return }
        for (name, value) in zip(object.keys, object.values) {
            switch name {
            case "messages": break
            case "tools": tools = value
            case "documents": documents = value
            default: others.add(value, for: name)
            }
        }
    }
}
