import FleetAdministration
import JSON
import Membership
import Platform
import Primitives
import Store

/// `bored fleet backup`: copies what a fleet can't replace on this computer.
enum FleetBackupCommand: Command {
    static let specification = CommandSpecification(
        "fleet backup", "copy this computer's keys, policy, books, API keys and ledger",
        operands: "DIR", operandCount: 1...1,
        options: [.data, .service, .config, .json],
        notes: [
            "Nodes and servers can keep running. An earlier backup in DIR is replaced. Keep it "
                + "secret: it has keys."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.operands[0]
        show(
            try FleetBackup(at: path).write(from: try access(settings)), "Saved", "in \(path)",
            settings)
        return 0
    }

    fileprivate static func access(_ settings: Settings) throws -> FleetBackup.Access {
        guard settings.flag(.service) || settings.mesh.data != nil else {
            return try FleetKeyDirectory(settings).use
        }
        return try TargetDirectory(settings, isForChanges: true).change
    }

    fileprivate static func show(
        _ names: [String], _ verb: String, _ place: String, _ settings: Settings
    ) {
        var line = JSONLine()
        line.add("files", names)
        Console.line(
            settings.wantsJSON ? line.text : "\(verb) \(names.joined(separator: ", ")) \(place).")
    }
}

/// `bored fleet restore`: puts a backup into a data directory.
enum FleetRestoreCommand: Command {
    static let specification = CommandSpecification(
        "fleet restore", "restore a backup from bored fleet backup", operands: "DIR",
        operandCount: 1...1,
        options: [
            .init(
                .force, .flag, "move existing keys and databases aside",
                variable: "force-restoring"), .data, .service,
            .config, .json,
        ], notes: ["Stop the node and the API server first."])

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.operands[0]
        let (names, replaced) = try FleetBackup(at: path).restore(
            to: try FleetBackupCommand.access(settings), replaces: settings.flag(.force),
            at: SystemClock.wallSeconds())
        FleetBackupCommand.show(names, "Restored", "from \(path)", settings)
        if let replaced { Console.note("(The files that were replaced are in \(replaced).)") }
        if names.contains("fleet/roster"), names.contains("policy") {
            Console.note(
                "(Run bored fleet renew to catch up with the fleet, and bored fleet import with "
                    + "the statements and exports since the backup. Repeat any later bored fleet "
                    + "adjust or set, and give a new owner's first day with --since.)")
        }
        if names.contains("api-keys.db") {
            Console.note(
                "(API keys that were revoked since the backup work again. Check bored api-key "
                    + "list.)"
            )
        }
        return 0
    }
}
