import JSON
import Primitives
import Store

/// `bored service set`: changes options of the installed node and restarts it.
enum ServiceSetCommand: Command {
    static let specification: CommandSpecification = {
        var command = CommandSpecification(
            "service set", "change options of the installed node and restart it (needs sudo)",
            notes: [
                "example: sudo bored service set --memory 8G --hours 22:00-07:00",
                "Takes the options of bored node and saves those on the command line in",
                "\(ServiceSwarm.nodeSettingsPath). Other options keep their values, and a",
                "repeatable one replaces its whole list. If the node does not start, the previous",
                "settings are restored.",
            ])
        // The initializer would expand `--peer` and `--kernel` a second time.
        command.options = InstalledNodeOptions.settable + InstalledNodeOptions.reserved
        return command
    }()

    static func run(_ settings: Settings) throws -> Int32 {
        guard !settings.typedNames.isEmpty else {
            throw UsageError(
                "bored service set needs an option, such as --memory 8G. See bored service set "
                    + "--help.")
        }
        let changes = try settings.typedNames.sorted().map { name in
            let option = try InstalledNodeOptions.option(named: name.rawValue)
            return (option, try InstalledNodeOptions.text(of: option, in: settings))
        }
        if settings.typedNames.contains(.listen) {
            Console.note(
                "(--listen is the node's UDP port. For the web UI, see bored page --share.)")
        }
        try InstalledNode(settings).change { file in
            for (option, text) in changes { file[option.environmentName] = text }
        }
        return 0
    }
}

/// `bored service unset`: returns options of the installed node to their defaults.
enum ServiceUnsetCommand: Command {
    static let specification = CommandSpecification(
        "service unset", "return options of the installed node to their defaults (needs sudo)",
        operands: "OPTION...", operandCount: 1...InstalledNodeOptions.settable.count,
        notes: [
            "example: sudo bored service unset memory hours",
            "OPTION is the name of an option of bored service set, without the dashes. The node",
            "restarts; if it does not start, the previous settings are restored.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let options = try settings.operands.map(InstalledNodeOptions.option)
        try InstalledNode(settings).change { file in
            for option in options { file[option.environmentName] = nil }
        }
        return 0
    }
}

/// `bored service show`: lists the options that are set for the installed node.
enum ServiceShowCommand: Command {
    static let specification = CommandSpecification(
        "service show", "list the options that are set for the installed node", options: [.json],
        notes: ["Options that are not listed have the defaults in bored node --help."])

    static func run(_ settings: Settings) throws -> Int32 {
        guard Installation.isPresent else { throw InstalledNode.notInstalled }
        let file = try NodeSettingsFile.read()
        let values = InstalledNodeOptions.settable.compactMap { option in
            file[option.environmentName].flatMap { $0.isEmpty ? nil : (option, $0) }
        }
        if settings.wantsJSON {
            Console.line(json(values).text)
        } else if values.isEmpty {
            Console.line("Every option has its default. To change one, run: sudo bored service set")
        } else {
            let rows = values.map { [$0.name.rawValue, TerminalText.shown($1)] }
            Console.line(columns([["option", "value"]] + rows).joined(separator: "\n"))
        }
        return 0
    }

    /// The installed node's options as a JSON object, in the format that `--config` reads.
    private static func json(_ values: [(OptionSpecification, String)]) -> JSONLine {
        var line = JSONLine()
        for (option, text) in values {
            switch option.kind {
            case .flag: line.add(option.name.rawValue, ["1", "true"].contains(text))
            case .value: line.add(option.name.rawValue, text)
            case .list:
                line.add(
                    option.name.rawValue,
                    text.split(separator: ",").map { String($0.trimmingSpaces) })
            }
        }
        return line
    }
}
