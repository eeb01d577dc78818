/// What a person wants who typed something in a chat.
public enum ChatInput: Hashable, Sendable {
    case message(String)
    case command(SlashCommand, argument: String)
    /// It looks like a command, and is none.
    case unknown(String)

    /// A slash and letters alone begin a command; anything else behind a slash, such as the path
    /// `/etc/hosts`, a comment or a fraction, belongs to a message. A space before the slash makes
    /// every line a message.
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
            // Nobody pastes a command of many lines.
            self = text.contains("\n") ? .message(text) : .unknown(String(word))
        }
    }

    private static func argument(_ text: Substring) -> String {
        let text = text.drop { $0.isWhitespace }
        let end = text.lastIndex { !$0.isWhitespace }.map { text.index(after: $0) }
        return String(text[..<(end ?? text.startIndex)])
    }
}

/// The commands of a chat.
public enum SlashCommand: String, CaseIterable, Sendable {
    case help, system, model, seed, retry, clear, save, load, stats, exit

    /// By its name, or by one that other programs have for it.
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
        case .system: "/system [TEXT]"
        case .model: "/model [NAME]"
        case .seed: "/seed [N]"
        case .save: "/save FILE"
        case .load: "/load FILE"
        default: "/" + rawValue
        }
    }

    var summary: String {
        switch self {
        case .help: "shows this"
        case .system: "sets the system message; - takes it away"
        case .model: "asks another model from now on"
        case .seed: "the same seed gives the same answer; - draws a new one for each"
        case .retry: "answers the last message again, with another seed"
        case .clear: "begins a new conversation"
        case .save: "writes the conversation to a file, which bored prompt --messages reads, too"
        case .load: "goes on with the conversation of a file"
        case .stats: "shows speed, length and seed of the last answer"
        case .exit: "leaves; so does Ctrl-D"
        }
    }

    static var overview: String {
        let rows = allCases.map { ($0.form, $0.summary) }
        return
            (Help.table(rows) + [
                "",
                "  \"\"\" begins and ends a message of many lines; pasted text may have many.",
                "  Ctrl-C stops an answer. A space before a slash makes a message of the line.",
            ]).joined(separator: "\n")
    }
}

/// Puts a message together that was typed between `"""`, line by line.
public struct ChatLines {
    private static let mark = "\"\"\""
    private var lines: [String]?

    public init() {}

    /// Whether more lines belong to the message.
    public var isOpen: Bool { lines != nil }

    /// The text that the line completes; nil while more lines belong to it.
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
        // Pasted text has all of its lines.
        if line.contains("\n") { return line }
        let first = String(command + rest)
        lines = first.isEmpty ? [] : [first]
        return nil
    }

    /// What there is of it, where the input has ended; nil if none was begun.
    public mutating func close() -> String? {
        defer { lines = nil }
        return lines?.joined(separator: "\n")
    }

    /// A mark at the beginning of the line, or behind a command.
    private static func start(_ line: String) -> Range<String.Index>? {
        guard let range = line.firstRange(of: mark) else { return nil }
        let before = line[..<range.lowerBound]
        let isBehindCommand =
            before.hasPrefix("/") && before.last == " " && before.count(where: { $0 == " " }) == 1
        return before.isEmpty || isBehindCommand ? range : nil
    }
}
