/// A line of chat input, classified as a message or a slash command.
public enum ChatInput: Hashable, Sendable {
    case message(String)
    case command(SlashCommand, argument: String)
    /// Chat input that looks like a slash command but matches none.
    case unknown(String)

    /// Classifies a line of chat input. A slash followed only by letters starts a command. Anything
    /// else, such as the path `/etc/hosts`, a comment or a fraction, is a message, as is any line
    /// with a space before the slash.
    public init(_ text: String) {
        let word = text.prefix { !$0.isWhitespace }
        let name = word.dropFirst().lowercased()
        let isName = name.allSatisfy { $0.isASCII && $0.isLetter } || name == "?"
        guard word.hasPrefix("/"), !name.isEmpty, isName else {
            self = .message(text)
            return
        }
        if let command = SlashCommand.of(name) {
            self = .command(command, argument: Self.argument(text.dropFirst(word.count)))
        } else {
            // Multi-line text is a pasted message, not a mistyped command.
            self = text.contains("\n") ? .message(text) : .unknown(String(word))
        }
    }

    private static func argument(_ text: Substring) -> String {
        let text = text.drop { $0.isWhitespace }
        let end = text.lastIndex { !$0.isWhitespace }.map { text.index(after: $0) }
        return String(text[..<(end ?? text.startIndex)])
    }
}

/// The slash commands available in a chat.
public enum SlashCommand: String, CaseIterable, Sendable {
    case help, image, system, model, seed, retry, clear, chats, forget, save, load, stats, exit

    /// Looks up a chat's slash command by its name or by an alias familiar from other programs.
    static func of(_ name: String) -> SlashCommand? {
        switch name {
        case "?": .help
        case "bye", "quit": .exit
        case "regen", "regenerate": .retry
        case "reset", "new": .clear
        default: SlashCommand(rawValue: name)
        }
    }

    var form: String {
        switch self {
        case .image: "/image FILE"
        case .system: "/system [TEXT]"
        case .model: "/model [NAME]"
        case .seed: "/seed [N]"
        case .chats: "/chats [N]"
        case .save: "/save FILE"
        case .load: "/load FILE"
        default: "/" + rawValue
        }
    }

    var summary: String {
        switch self {
        case .help: "show this help"
        case .image: "attach an image to the next message; - removes the attached ones"
        case .system: "set the system message; - removes it"
        case .model: "switch to another model"
        case .seed: "set the seed for reproducible responses; - picks a random one for each"
        case .retry: "regenerate the last response with a different seed"
        case .clear: "start a new conversation"
        case .chats: "list the kept chats, or continue number N"
        case .forget: "erase all kept chats and the input history"
        case .save: "save the conversation to a file, which bored prompt --messages also reads"
        case .load: "continue a conversation from a file"
        case .stats: "show the speed, length and seed of the last response"
        case .exit: "exit the chat (or press Ctrl-D)"
        }
    }

    static var overview: String {
        let rows = allCases.map { ($0.form, $0.summary) }
        return
            (Help.table(rows) + [
                "",
                "  Enclose a multi-line message in \"\"\". Pasted text can also span lines.",
                "  Ctrl-C stops a response. To send a line that starts with /, put a space first.",
            ]).joined(separator: "\n")
    }
}

/// Assembles a multi-line chat message typed between `"""` delimiters.
public struct ChatLines {
    private static let mark = "\"\"\""
    private var lines: [String]?

    public init() {}

    /// Whether the user has begun a multi-line chat message with `"""` and not yet closed it.
    public var isOpen: Bool { lines != nil }

    /// Takes a line of chat input and returns the message that it completes, or nil if a multi-line
    /// message continues.
    public mutating func add(_ line: String) -> String? {
        if lines != nil {
            guard line.hasSuffix(Self.mark) else {
                lines?.append(line)
                return nil
            }
            let last = String(line.dropLast(Self.mark.count))
            if !last.isEmpty { lines?.append(last) }
            return close()
        }
        guard let start = Self.start(line) else { return line }
        let (command, rest) = (line[..<start.lowerBound], line[start.upperBound...])
        if rest.hasSuffix(Self.mark) { return String(command + rest.dropLast(Self.mark.count)) }
        // Pasted text already contains all of its lines.
        if line.contains("\n") { return line }
        let first = String(command + rest)
        lines = first.isEmpty ? [] : [first]
        return nil
    }

    /// Ends the multi-line chat message being typed and returns it, or nil if there is none.
    public mutating func close() -> String? {
        defer { lines = nil }
        return lines?.joined(separator: "\n")
    }

    /// Finds the `"""` that opens a multi-line chat message, at the start of a line or right after
    /// a slash command.
    private static func start(_ line: String) -> Range<String.Index>? {
        guard let range = line.firstRange(of: mark) else { return nil }
        let before = line[..<range.lowerBound]
        let isBehindCommand =
            before.hasPrefix("/") && before.last == " " && before.count(where: { $0 == " " }) == 1
        return before.isEmpty || isBehindCommand ? range : nil
    }
}
