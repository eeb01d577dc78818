import JSON
import Primitives
import Store

/// `bored service set`: changes options of the installed node or API server and restarts it.
enum ServiceSetCommand: Command {
    static let specification: CommandSpecification = {
        var command = CommandSpecification(
            "service set", "change options of the installed node or API server (needs sudo)",
            notes: [
                "Takes the options of bored node and bored serve, saves those on the command line",
                "in \(SystemService.node.settingsPath) or \(SystemService.server.settingsPath),",
                "and restarts that service. A name that both commands have means the node's",
                "option; the server's begins with --api-. Other options keep their values, and a",
                "repeatable one replaces its whole list. If a service does not start, its previous",
                "settings are restored.",
            ])
        // The initializer would expand `--peer` and `--kernel` a second time.
        command.options = ServiceSetting.all.map(\.option) + ServiceSetting.reserved
        return command
    }()

    static func run(_ settings: Settings) throws -> Int32 {
        guard !settings.typedNames.isEmpty else {
            throw UsageError(
                "bored service set needs an option, such as --memory 8G. See bored service set "
                    + "--help.")
        }
        let changes = try settings.typedNames.sorted().map { name in
            let setting = try ServiceSetting.named(name.rawValue)
            return (setting, try setting.text(in: settings) as String?)
        }
        if settings.typedNames.contains(.listen) {
            Console.note("(--listen is the node's UDP port. The API server's is --api-listen.)")
        }
        try InstalledServices(settings).change(changes)
        return 0
    }
}

/// `bored service unset`: returns options of the installed services to their defaults.
enum ServiceUnsetCommand: Command {
    static let specification = CommandSpecification(
        "service unset", "return the installed services' options to their defaults (needs sudo)",
        operands: "OPTION...", operandCount: 1...ServiceSetting.all.count,
        notes: [
            "OPTION is the name of an option of bored service set, without the dashes. The service",
            "restarts; if it does not start, its previous settings are restored.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let changes = try settings.operands.map { (try ServiceSetting.named($0), String?.none) }
        try InstalledServices(settings).change(changes)
        return 0
    }
}

/// `bored service show`: lists the options that are set for the installed services.
enum ServiceShowCommand: Command {
    static let specification = CommandSpecification(
        "service show", "list the options that are set for the installed services",
        options: [.json],
        notes: [
            "Options that are not listed have the defaults in bored service set --help. Only root",
            "sees the API server's options, and its key is never shown.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard Installation.isPresent else { throw InstalledServices.notInstalled }
        let (node, server) = (
            try SystemService.node.settings(), try? SystemService.server.settings()
        )
        let values = ServiceSetting.all.compactMap { setting in
            let text = (setting.service == .node ? node : server)?[setting.option.environmentName]
            return text.flatMap { $0.isEmpty ? nil : (setting.option, $0) }
        }
        guard !settings.wantsJSON else {
            Console.line(json(values.filter { $0.0.name != .key }).text)
            return 0
        }
        if values.isEmpty {
            let options = server == nil ? "Every option of the node" : "Every option"
            Console.line("\(options) has its default. To change one, run: sudo bored service set")
        } else {
            let rows = values.map {
                [$0.name.rawValue, $0.name == .key ? "(hidden)" : TerminalText.shown($1)]
            }
            Console.line(columns([["option", "value"]] + rows).joined(separator: "\n"))
        }
        if server == nil { Console.note("(To see the API server's options too, use sudo.)") }
        return 0
    }

    /// The options as a JSON object, in the format that `--config` reads.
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
