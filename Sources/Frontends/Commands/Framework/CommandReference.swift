/// Generates the manual's page on commands, from the same specifications as the help text.
public enum CommandReference {
    public static var page: String {
        let commands = Program.specifications
        var lines = [
            "# Commands", "",
            "This page has every command with its options, as `bored COMMAND --help` and the man",
            "pages do. An option can also be set by its environment variable, or in a JSON file:",
            "see [Configuration](cli.md#configuration).", "", "| Command | Purpose |",
            "| --- | --- |",
        ]
        lines += commands.map { command in
            let anchor = "#bored-" + command.name.replacing(" ", with: "-")
            return "| [`\(command.name)`](\(anchor)) | \(sentence(command.summary)) |"
        }
        lines += [
            "", "## Exit codes", "",
            "A command exits with 0 on success, 1 on failure and 64 on a usage error, unless its",
            "section lists other codes.",
        ]
        return (lines + commands.flatMap(section)).joined(separator: "\n") + "\n"
    }

    private static func section(of command: CommandSpecification) -> [String] {
        let usage = ["bored", command.name, command.operands, "[options]"].filter { !$0.isEmpty }
        var lines = [
            "", "## bored \(command.name)", "", sentence(command.summary) + ".", "", "```",
            usage.joined(separator: " "), "```",
        ]
        lines += ["", "```sh"] + command.examples + ["```"]
        for note in Help.paragraphs(command.notes) { lines += ["", sentence(note)] }
        guard !command.options.isEmpty else { return lines }
        lines += ["", "| Option | Meaning | Default | Variable |", "| --- | --- | --- | --- |"]
        let groups = [nil] + OptionGroups.all.map(\.key)
        return lines
            + groups.flatMap { group in command.options.filter { $0.group(in: command) == group } }
            .map(row)
    }

    private static func row(of option: OptionSpecification) -> String {
        let repeated = if case .list = option.kind { "..." } else { "" }
        let form = option.form.isEmpty ? "" : " \(option.form)\(repeated)"
        let cells = [
            "`--\(option.name)\(form)`", sentence(option.help),
            option.standard.map { "`\($0)`" } ?? "", "`\(option.environmentName)`",
        ]
        let escaped = cells.map { $0.replacing("|", with: "\\|") }
        return "| " + escaped.joined(separator: " | ") + " |"
    }

    /// Capitalizes plain text, and escapes what Markdown would take for markup.
    private static func sentence(_ text: String) -> String {
        let isWord = text.prefix { $0 != " " }.allSatisfy { $0.isLetter || "-:,'".contains($0) }
        let text =
            isWord && !text.hasPrefix("bored ")
            ? text.prefix(1).uppercased() + text.dropFirst() : text
        return text.map { "\\`*<[~$".contains($0) ? "\\\($0)" : "\($0)" }.joined()
    }
}
