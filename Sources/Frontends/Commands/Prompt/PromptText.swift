import Chats
import Gateway
import JSON
import Primitives
import Tokenizers

/// The input of `bored prompt`: raw text to continue, or a chat.
enum PromptText {
    /// Builds the input of `bored prompt` from its text operand, `--image`, `--messages`,
    /// `--system` and `--raw`.
    static func prompt(_ settings: Settings) throws -> AnswerRequest.Prompt {
        try Self.checkImageOptions(settings)
        let text = try settings.operands.first.map(Self.read)
        let (path, system) = (settings.string(.messages), settings.string(.system))
        if settings.flag(.raw) {
            guard path == nil, system == nil else {
                throw UsageError("--raw cannot be combined with --messages or --system.")
            }
            guard settings.list(.image).isEmpty else {
                throw UsageError("--raw cannot be combined with --image, which needs the template.")
            }
            guard let text else { throw UsageError("bored prompt needs TEXT.") }
            return .plainText(text)
        }
        guard text != nil || path != nil else {
            throw UsageError("bored prompt needs TEXT or --messages FILE.")
        }
        let file = try path.map { try ChatFile(path: $0) } ?? ChatFile([])
        var chat = try file.chat()
        if let system {
            chat.messages.insert(ChatMessage(role: "system", content: system).json, at: 0)
        }
        let images = try settings.list(.image).map(ChatImage.init(option:))
        if text != nil || !images.isEmpty { chat.ask(text ?? "", about: images) }
        guard !chat.messages.isEmpty else {
            throw CommandError("There are no messages in \(path ?? "the chat").")
        }
        let parts = file.messages.flatMap { $0["content"]?.array ?? [] }
        guard !parts.contains(where: { $0["type"]?.string == "image" && $0["image_url"] == nil })
        else {
            throw CommandError(
                "A message can have only text and image_url parts. Give its image as a data URL, "
                    + "or with --image.")
        }
        chat.writtenTools = file.tools
        return .chat(chat)
    }

    /// Rejects uses of `--image` that would ask something else than the user meant.
    private static func checkImageOptions(_ settings: Settings) throws(UsageError) {
        let (images, operand) = (settings.list(.image), settings.operands.first)
        guard !images.isEmpty else { return }
        guard (images + [operand, settings.string(.messages)]).count(where: { $0 == "-" }) < 2
        else { throw UsageError("Only one input can come from standard input.") }
        // The shell expands `--image *.png` to one option and an operand.
        if let operand, (try? ChatImage(path: operand)) != nil {
            throw UsageError(
                "The prompt '\(operand)' is an image file. Give each image its own --image, and "
                    + "add a question.")
        }
    }

    static func read(_ operand: String) throws -> String {
        operand == "-" ? try TextFile.read(operand) : operand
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

    /// A chat file's messages and template variables, with the images in its data URLs read.
    func chat() throws(CommandError) -> Chat {
        do {
            var chat = try Chat(saved: messages)
            chat.variables = others
            if documents != .null { chat.variables.add(documents, for: "documents") }
            return chat
        } catch {
            throw CommandError(error.message)
        }
    }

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
