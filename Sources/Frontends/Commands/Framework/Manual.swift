import Platform

/// Generates man(7) pages from the same specifications as the help text.
public enum Manual {
    public static func page(of commands: [CommandSpecification]) -> String {
        var lines = [
            ".TH BORED 1 \"\" \"bored \(escaped(Program.version))\" \"User Commands\"",
            ".SH NAME", "bored \\- peer-to-peer LLM inference on idle computers",
            ".SH SYNOPSIS", ".B bored", ".I COMMAND", "[options]", ".br", ".B bored help",
            "[\\fICOMMAND\\fR]", ".br", ".B bored \\-\\-version", ".SH DESCRIPTION",
            escaped(Program.about), ".SH COMMANDS",
        ]
        for command in commands { lines += section(of: command) }
        lines += [
            ".SH CONFIGURATION",
            "Every option can also be set by the environment variable shown in parentheses, or in",
            "the JSON file named by \\fB\\-\\-config\\fR or \\fBBORED_CONFIG\\fR. The command line",
            "overrides the environment, which overrides the file. Lists are arrays in the file and",
            "comma-separated in the environment.",
            ".SH EXIT STATUS",
            "0 on success, 1 on failure and 64 on a usage error, unless the command documents",
            "other codes.",
            ".SH FILES", ".TP", ".I ~/.bored",
            "Keys, peers and models, unless \\fB\\-\\-data\\fR names another directory.",
            ".TP", ".I /var/lib/bored",
            "The data directory of the bored\\-node and bored\\-serve services.",
            ".TP", ".I /etc/bored/node.env\\fR, \\fI/etc/bored/serve.env",
            "Settings for these services, with comments.",
            ".TP", ".I /usr/share/doc/bored/manual", "The manual.",
        ]
        return lines.joined(separator: "\n") + "\n"
    }

    /// Generates the man page for one command, such as bored-prompt(1), which `man bored prompt`
    /// also finds.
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
        lines += [".SH EXAMPLES"] + examples(of: command)
        lines += [".SH OPTIONS"] + options(of: command)
        lines += [".TP", "\\fB\\-\\-help\\fR", "show this help"]
        lines += [
            ".PP",
            "The names in parentheses are the options' environment variables; see CONFIGURATION in",
            "\\fBbored\\fR(1).", ".SH SEE ALSO",
        ]
        let group = command.name.split(separator: " ")[0]
        let others = commands.filter { other in
            other.name != command.name && other.name.split(separator: " ")[0] == group
        }
        let pages = ["bored"] + others.map { Self.name(of: $0) }
        lines.append(pages.map { "\\fB\(escaped($0))\\fR(1)" }.joined(separator: ", "))
        return lines.joined(separator: "\n") + "\n"
    }

    /// Writes the man pages to a directory: `bored.1`, and one per command, such as
    /// `bored-prompt.1`.
    static func write(_ commands: [CommandSpecification], into folder: String) throws {
        let pages =
            [("bored", page(of: commands))]
            + commands.map { (name(of: $0), page(of: $0, among: commands)) }
        do throws(SystemError) {
            for (name, text) in pages {
                try Files.write(Array(text.utf8), to: "\(folder)/\(name).1", isShared: true)
            }
        } catch {
            throw CommandError("Cannot write man pages to \(folder): \(error.reason).")
        }
    }

    static func name(of command: CommandSpecification) -> String {
        "bored-" + command.name.replacing(" ", with: "-")
    }

    private static func section(of command: CommandSpecification) -> [String] {
        let operands = command.operands.isEmpty ? "" : " \\fI\(escaped(command.operands))\\fR"
        var lines = [".SS bored \(escaped(command.name))\(operands)", escaped(command.summary)]
        lines += examples(of: command) + options(of: command)
        for note in Help.paragraphs(command.notes) { lines += [".PP", escaped(note)] }
        return lines
    }

    private static func examples(of command: CommandSpecification) -> [String] {
        // groff would turn an apostrophe into a typographic one, which a shell does not take.
        [".PP", ".nf"] + command.examples.map { escaped($0).replacing("'", with: "\\(aq") } + [
            ".fi"
        ]
    }

    private static func options(of command: CommandSpecification) -> [String] {
        command.options.flatMap { option in
            let form = option.form.isEmpty ? "" : " \\fI\(escaped(option.form))\\fR"
            let standard = option.standard.map { " [\($0)]" } ?? ""
            return [
                ".TP", "\\fB\\-\\-\(escaped(option.name.rawValue))\\fR\(form)",
                escaped("\(option.help)\(standard) (\(option.environmentName))"),
            ]
        }
    }

    /// Escapes text for groff, which would render a plain hyphen as another character and treat a
    /// line that starts with a dot or an apostrophe as a request.
    private static func escaped(_ text: String) -> String {
        let text = text.replacing("\\", with: "\\e").replacing("-", with: "\\-")
        return text.hasPrefix(".") || text.hasPrefix("'") ? "\\&" + text : text
    }
}
