import Runtime

/// The manual page, made from the same specifications as the help texts (man(7)).
public enum Manual {
    public static func page(of commands: [CommandSpecification]) -> String {
        var lines = [
            ".TH BORED 1 \"\" \"bored \(escaped(Program.version))\" \"User Commands\"",
            ".SH NAME", "bored \\- large language models, run together by idle computers",
            ".SH SYNOPSIS", ".B bored", ".I COMMAND", "[options]", ".br", ".B bored help",
            "[\\fICOMMAND\\fR]", ".br", ".B bored \\-\\-version", ".SH DESCRIPTION",
            escaped(Program.about), ".SH COMMANDS",
        ]
        for command in commands { lines += section(of: command) }
        lines += [
            ".SH CONFIGURATION",
            "Every option can also be set in the environment, under the name in parentheses, or in",
            "the JSON object that \\fB\\-\\-config\\fR or \\fBBORED_CONFIG\\fR names. The command",
            "line comes first, then the environment, then the file. A list is an array in the",
            "file, and has commas between its elements in the environment.",
            ".SH EXIT STATUS",
            "0 on success, 1 on failure, 64 after a mistake in the command line, unless the",
            "command says otherwise.",
            ".SH FILES", ".TP", ".I ~/.bored",
            "Keys, peers and models, unless \\fB\\-\\-data\\fR names another directory.",
            ".TP", ".I /var/lib/bored", "The same of the services bored\\-node and bored\\-serve.",
            ".TP", ".I /etc/bored/node.env\\fR, \\fI/etc/bored/serve.env",
            "Settings of these services, each explained.",
        ]
        return lines.joined(separator: "\n") + "\n"
    }

    /// The page of one command: bored-prompt(1), as `man bored prompt` finds it, too.
    public static func page(
        of command: CommandSpecification, among commands: [CommandSpecification]
    ) -> String {
        let name = name(of: command)
        let operands = command.operands.isEmpty ? "" : "\\fI\(escaped(command.operands))\\fR "
        var lines = [
            ".TH \(escaped(name.uppercased())) 1 \"\" \"bored \(escaped(Program.version))\" "
                + "\"User Commands\"",
            ".SH NAME", "\(escaped(name)) \\- \(escaped(command.summary))",
            ".SH SYNOPSIS", ".B bored \(escaped(command.name))", "\(operands)[options]",
        ]
        let notes = Help.paragraphs(command.notes)
        if !notes.isEmpty { lines.append(".SH DESCRIPTION") }
        for note in notes { lines += [".PP", escaped(note)] }
        lines += [".SH OPTIONS"] + options(of: command)
        lines += [".TP", "\\fB\\-\\-help\\fR", "show the same in short"]
        lines += [
            ".PP", "The names in parentheses are those of the same options in the environment; see",
            "CONFIGURATION in \\fBbored\\fR(1).", ".SH SEE ALSO",
        ]
        let group = command.name.split(separator: " ")[0]
        let others = commands.filter { other in
            other.name != command.name && other.name.split(separator: " ")[0] == group
        }
        let pages = ["bored"] + others.map { Self.name(of: $0) }
        lines.append(pages.map { "\\fB\(escaped($0))\\fR(1)" }.joined(separator: ", "))
        return lines.joined(separator: "\n") + "\n"
    }

    /// Writes the page of the program and those of its commands: `bored.1`, `bored-prompt.1`.
    static func write(_ commands: [CommandSpecification], into folder: String) throws {
        let pages =
            [("bored", page(of: commands))]
            + commands.map { (name(of: $0), page(of: $0, among: commands)) }
        do throws(SystemError) {
            for (name, text) in pages {
                try TerminalFile.replace("\(folder)/\(name).1", with: text, mode: 0o644)
            }
        } catch {
            throw CommandError("Manual pages can't be written to \(folder): \(error.reason).")
        }
    }

    private static func name(of command: CommandSpecification) -> String {
        "bored-" + command.name.replacing(" ", with: "-")
    }

    private static func section(of command: CommandSpecification) -> [String] {
        let operands = command.operands.isEmpty ? "" : " \\fI\(escaped(command.operands))\\fR"
        var lines = [".SS bored \(escaped(command.name))\(operands)", escaped(command.summary)]
        lines += options(of: command)
        if !command.notes.isEmpty { lines.append(".PP") }
        return lines + command.notes.map(escaped)
    }

    private static func options(of command: CommandSpecification) -> [String] {
        command.options.flatMap { option in
            let form = option.form.isEmpty ? "" : " \\fI\(escaped(option.form))\\fR"
            let standard = option.standard.map { " [\($0)]" } ?? ""
            return [
                ".TP", "\\fB\\-\\-\(escaped(option.name))\\fR\(form)",
                escaped("\(option.help)\(standard) (\(option.environmentName))"),
            ]
        }
    }

    /// Text as groff prints it: a plain hyphen would become another character, and a line that
    /// begins with a dot or an apostrophe would be a request.
    private static func escaped(_ text: String) -> String {
        let text = text.replacing("\\", with: "\\e").replacing("-", with: "\\-")
        return text.hasPrefix(".") || text.hasPrefix("'") ? "\\&" + text : text
    }
}
