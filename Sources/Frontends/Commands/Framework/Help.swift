import Platform
import TextInput

/// Formats help text to the terminal's width, or to 80 columns without a terminal.
public enum Help {
    /// The maximum width of help text in columns. Longer lines are hard to read, even on a wide
    /// terminal.
    private static let longestLine = 100

    private static var width: Int {
        let width = Terminal.columnCount() ?? Terminal.usualColumnCount
        return max(40, min(width, longestLine))
    }

    /// How much of a command's options its help shows.
    public enum Detail {
        /// Describes the common options, and names the others.
        case brief
        case full
        /// Also lists the environment variables, for scripts that look for one.
        case listing
    }

    /// The output of `bored COMMAND --help`.
    public static func text(of command: CommandSpecification, _ detail: Detail) -> String {
        let operands = command.operands.isEmpty ? "" : " " + command.operands
        var lines = ["usage: bored \(command.name)\(operands) [options]", "", command.summary]
        lines += ["", "examples:"] + command.examples.map { "  " + $0 }
        func row(_ option: OptionSpecification) -> (String, String) {
            let repeated = if case .list = option.kind { "..." } else { "" }
            let standard = option.standard.map { " [\($0)]" } ?? ""
            return ("--\(option.name) \(option.form)\(repeated)", option.help + standard)
        }
        let common = command.commonOptions.compactMap(command.option)
        let others = command.options.filter { !common.contains($0) }
        if common.isEmpty {
            lines += ["", "options:"] + table(others.map(row) + [("--help", "show this help")])
        } else if detail == .brief {
            lines += ["", "common options:"] + table(common.map(row))
            lines += ["", "other options, which bored help \(command.name) describes:"]
            lines.append("  " + others.map { "--\($0.name)" }.joined(separator: " "))
        } else {
            lines += ["", "common options:"] + table(common.map(row))
            for title in [nil] + OptionGroups.all.map(\.key) {
                var rows = others.filter { $0.group(in: command) == title }.map(row)
                if title == "general" { rows.append(("--help", "show this help")) }
                if !rows.isEmpty { lines += ["", (title ?? "other options") + ":"] + table(rows) }
            }
        }
        if !command.notes.isEmpty { lines += [""] + paragraphs(command.notes) }
        if detail == .listing, !command.options.isEmpty {
            lines += ["", "environment (see man \(Manual.name(of: command))):"]
            lines.append("  " + command.options.map(\.environmentName).joined(separator: " "))
        }
        return text(lines)
    }

    /// The output of `bored --help`, which fits a terminal of 24 lines.
    static var front: String {
        var lines = [Program.about, "usage: bored COMMAND [options]", ""]
        lines += table(specifications(HelpTopic.everyday).map { ($0.name, $0.summary) })
        lines += [
            "", "For details, run bored help COMMAND. For more commands, run bored help TOPIC:",
        ]
        lines += table(HelpTopic.all.map { ($0.name, $0.summary) } + [("all", "every command")])
        lines.append("Problems: bored help troubleshooting. Manual: \(manualPath)")
        return text(lines)
    }

    /// The manual's directory: beside this program's, or else where the package puts it.
    static var manualPath: String {
        let prefix = Files.parent(of: Files.parent(of: ChildProcess.namedOwnPath))
        let ending = "/share/doc/bored/manual"
        return (Files.isDirectory(prefix + ending) ? prefix : "/usr") + ending
    }

    private static var troubleshooting: String {
        let steps = [
            ("bored status", "says what is wrong with your computers and models, and what to do"),
            ("bored doctor", "checks this computer: its disk, clock, network and services"),
            ("bored logs", "shows what this computer's node and API server have reported"),
            ("bored health", "shows which computer holds which layers"),
        ]
        return text(
            ["If something doesn't work, try these in order:", ""] + table(steps)
                + ["", "The manual has a troubleshooting page by symptom, in \(manualPath)."])
    }

    /// The output of `bored help TOPIC`, or nil if there is no such topic.
    static func text(ofTopic name: String) -> String? {
        guard name != "troubleshooting" else { return troubleshooting }
        guard name != "all" else { return overview(Program.specifications, about: Program.about) }
        return HelpTopic.all.first { $0.name == name }.map {
            overview(specifications($0.commands), about: $0.summary)
        }
    }

    private static func specifications(_ names: [String]) -> [CommandSpecification] {
        let all = Program.specifications
        return names.flatMap { name in all.filter { $0.name == name } }
    }

    /// A list of commands.
    public static func overview(_ commands: [CommandSpecification], about: String) -> String {
        var lines = ["usage: bored COMMAND [options]", "", about, "", "commands:"]
        lines += table(commands.map { ($0.name, $0.summary) })
        lines += ["", "Run bored COMMAND --help for details."]
        return text(lines)
    }

    private static func text(_ lines: [String]) -> String {
        lines.flatMap { TextLines.wrap($0, width: width) }.joined(separator: "\n") + "\n"
    }

    /// Joins the lines of a command's help notes into paragraphs. Exit codes start a paragraph
    /// of their own.
    static func paragraphs(_ notes: [String]) -> [String] {
        notes.reduce(into: []) { paragraphs, line in
            if paragraphs.isEmpty || line.hasPrefix("exit codes:") {
                paragraphs.append(line)
            } else {
                paragraphs[paragraphs.count - 1] += " " + line
            }
        }
    }

    /// What users of other programs type, and the nearest command.
    private static let synonyms = [
        "create": "model import", "download": "pull", "get": "pull", "delete": "rm",
        "remove": "rm (a model) or bored revoke (a computer)", "kick": "revoke",
        "members": "fleet list", "computers": "status",

        "models": "list", "pin": "model load", "unpin": "stop", "up": "join",
        "share": "page --share",
        "version": "--version", "log": "logs", "troubleshoot": "help troubleshooting",
    ]

    /// Finds a command by name. The error for an unknown name suggests the closest match.
    public static func command(_ name: String, among commands: [CommandSpecification])
        throws(UsageError) -> CommandSpecification
    {
        if let command = commands.first(where: { $0.name == name }) { return command }
        guard !["update", "upgrade", "uninstall"].contains(name) else {
            throw UsageError(
                "Unknown command '\(name)'. To \(name) BoredMesh, use what installed it: "
                    + "install.sh, apt, pipx or uv.")
        }
        guard !["search", "find"].contains(name) else {
            throw UsageError(
                "Unknown command '\(name)'. To look for a model on Hugging Face, run: bored pull "
                    + "NAME")
        }
        let near =
            synonyms[name] ?? commands.first { $0.name.hasSuffix(" " + name) }?.name
            ?? nearest(to: name, among: commands.map(\.name))
        let hint = near.map { ". Did you mean bored \($0)?" } ?? ". See bored --help."
        throw UsageError("Unknown command '\(name)'\(hint)")
    }

    /// Lays out help text in two columns, such as options and their descriptions, word-wrapping the
    /// right one.
    static func table(_ rows: [(String, String)]) -> [String] {
        let longest = rows.map { $0.0.count }.max() ?? 0
        let column = min(32, longest + 4, width / 2)
        return rows.flatMap { left, right in
            let lines = TextLines.wrap(right, width: width - column)
            // A long left cell gets a line of its own.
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

/// `bored help`: prints help text, man pages and shell completions.
enum HelpCommand: Command {
    static let specification = CommandSpecification(
        "help", "show help, man pages or shell completions", operands: "[COMMAND]",
        operandCount: 0...2,
        options: [
            .init(.manual, .flag, "print the man page for COMMAND, or for all commands"),
            .init(
                .manuals, .value("DIR"),
                "write all man pages to DIR: bored.1, bored-prompt.1 and so on"),
            .init(.completions, .value("SHELL"), "print completions for bash, zsh or fish"),
            .init(
                .modelNames, .flag, "list available model names, for shell completion"),
        ],
        notes: ["The installer, the package and make install set up man pages and completions."])

    static func run(_ settings: Settings) throws -> Int32 {
        let commands = Program.specifications
        if let folder = settings.string(.manuals) {
            try Manual.write(commands, into: folder)
        } else if settings.flag(.manual) {
            Console.out(
                settings.operands.isEmpty
                    ? Manual.page(of: commands)
                    : Manual.page(
                        of: try Help.command(
                            settings.operands.joined(separator: " "), among: commands),
                        among: commands))
        } else if let name = settings.string(.completions) {
            guard let shell = Completions.Shell(rawValue: name) else {
                throw UsageError("--completions takes bash, zsh or fish, not '\(name)'.")
            }
            Console.out(Completions.script(for: shell, of: commands))
        } else if settings.flag(.modelNames) {
            for name in AvailableModels.names() { Console.line(name) }
        } else {
            Console.out(Help.front)
        }
        return 0
    }
}
