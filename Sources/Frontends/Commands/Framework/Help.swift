/// Help texts, aligned. They fit the terminal, or else one of the usual 80 columns.
public enum Help {
    /// Longer lines are hard to read, also where there is room.
    private static let longestLine = 100

    private static var width: Int {
        let width = Terminal.columnCount() ?? Terminal.usualColumnCount
        return max(40, min(width, longestLine))
    }

    /// What `bored COMMAND --help` prints.
    public static func text(of command: CommandSpecification) -> String {
        let operands = command.operands.isEmpty ? "" : " " + command.operands
        var lines = ["usage: bored \(command.name)\(operands) [options]", "", command.summary]
        var rows: [(String, String)] = command.options.map { option in
            let repeated = if case .list = option.kind { "..." } else { "" }
            let left = "--\(option.name) \(option.form)\(repeated)"
            let standard = option.standard.map { " [\($0)]" } ?? ""
            return (left, "\(option.help)\(standard) (\(option.environmentName))")
        }
        rows.append(("--help", "this text"))
        lines += ["", "options:"] + table(rows)
        if !command.notes.isEmpty { lines += [""] + paragraphs(command.notes) }
        return text(lines)
    }

    /// What `bored --help` prints.
    public static func overview(_ commands: [CommandSpecification], about: String) -> String {
        var lines = ["usage: bored COMMAND [options]", "", about, "", "commands:"]
        lines += table(commands.map { ($0.name, $0.summary) })
        lines += ["", "bored COMMAND --help tells more of each."]
        return text(lines)
    }

    private static func text(_ lines: [String]) -> String {
        lines.flatMap { TextLines.wrap($0, width: width) }.joined(separator: "\n") + "\n"
    }

    /// Notes as one text, but for lines that stand by themselves: examples and exit codes.
    static func paragraphs(_ notes: [String]) -> [String] {
        notes.reduce(into: []) { paragraphs, line in
            let standsAlone = ["exit codes:", "example:"].contains { line.hasPrefix($0) }
            let isBehindOne = paragraphs.last?.hasPrefix("example:") ?? true
            if standsAlone || isBehindOne {
                paragraphs.append(line)
            } else {
                paragraphs[paragraphs.count - 1] += " " + line
            }
        }
    }

    /// The command of a name, or the sentence that names the nearest.
    public static func command(_ name: String, among commands: [CommandSpecification])
        throws(UsageError) -> CommandSpecification
    {
        if let command = commands.first(where: { $0.name == name }) { return command }
        let near = nearest(to: name, among: commands.map(\.name))
        let hint = near.map { ": did you mean bored \($0)?" } ?? ": see bored --help."
        throw UsageError("There is no command '\(name)'\(hint)")
    }

    /// Two columns; the right one is broken between words.
    static func table(_ rows: [(String, String)]) -> [String] {
        let longest = rows.map { $0.0.count }.max() ?? 0
        let column = min(32, longest + 4, width / 2)
        return rows.flatMap { left, right in
            let lines = TextLines.wrap(right, width: width - column)
            // A long left text has its line for itself.
            let isShort = left.count + 4 <= column
            let padding = String(repeating: " ", count: max(0, column - left.count - 2))
            let first = "  " + left + (isShort ? padding + (lines.first ?? "") : "")
            let rest = lines.dropFirst(isShort ? 1 : 0).map { line in
                String(repeating: " ", count: column) + line
            }
            return ([first] + rest).map(\.trimmingTrailingSpaces)
        }
    }
}

/// `bored help`: the same texts for people, for `man` and for shells.
enum HelpCommand: Command {
    static let specification = CommandSpecification(
        "help", "shows what a command does and takes", operands: "[COMMAND]",
        operandCount: 0...2,
        options: [
            .init("manual", .flag, "the manual page, as man(1) reads it; of COMMAND, or of all"),
            .init(
                "manuals", .value("DIR"),
                "write all manual pages into a folder: bored.1, bored-prompt.1 and so on"),
            .init("completions", .value("SHELL"), "completions for bash, zsh or fish"),
            .init(
                "model-names", .flag, "the names of models that can be asked, as shells want them"),
        ],
        notes: ["make install puts manual pages and completions where they are looked for."])

    static func run(_ settings: Settings) throws -> Int32 {
        let commands = Program.specifications
        if let folder = settings.string("manuals") {
            try Manual.write(commands, into: folder)
        } else if settings.flag("manual") {
            Console.out(
                settings.operands.isEmpty
                    ? Manual.page(of: commands)
                    : Manual.page(
                        of: try Help.command(
                            settings.operands.joined(separator: " "), among: commands),
                        among: commands))
        } else if let name = settings.string("completions") {
            guard let shell = Completions.Shell(rawValue: name) else {
                throw UsageError("--completions takes bash, zsh or fish, not '\(name)'.")
            }
            Console.out(Completions.script(for: shell, of: commands))
        } else if settings.flag("model-names") {
            for name in AvailableModels.names() { Console.line(name) }
        } else {
            Console.out(Help.overview(commands, about: Program.about))
        }
        return 0
    }
}
