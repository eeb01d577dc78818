import Glibc
import Identity
import Membership
import Platform
import Primitives
import Store
import TextInput

/// `bored logs`: shows what the installed services wrote to systemd's journal, or says where else
/// the log is.
enum LogsCommand: Command {
    static let specification = CommandSpecification(
        "logs", "show the log of this computer's node and API server", operands: "[node|serve]",
        operandCount: 0...1,
        options: [
            .init(.follow, .flag, "keep showing new lines, until Ctrl-C"),
            .init(.lines, .value("N"), "how many of the latest lines to show", standard: "50"),
            .data,
        ],
        notes: [
            "The installed services log to systemd's journal. A node that was started in another",
            "way logs to its standard error, and this command says where that leads.",
            "exit codes: 0 shown, 1 the log is elsewhere or may not be read, 64 usage error.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let services = try settings.operands.first.map { [try service(named: $0)] }
        let count = try settings.integer(.lines, in: 0...1_000_000) ?? 0
        let path = settings.mesh.data ?? DataDirectory.defaultPath(environment: environmentValue)
        let isInstalled = Installation.isPresent && Systemd.isRunning
        let isOwn = Files.isDirectory(path) && !(isInstalled && path == Installation.path)
        let node = isOwn && services != [.server] ? try DataDirectory(path).runningNode() : nil
        guard isInstalled, settings.mesh.data ?? Installation.path == Installation.path else {
            throw CommandError(place(ofLogOf: node, isServer: services == [.server]))
        }
        if let node { Console.note("(\(place(ofLogOf: node, isServer: false)))") }
        guard mayReadJournal else {
            throw CommandError(
                "Only root and the groups adm and systemd-journal may read the services' log. Run: "
                    + TargetDirectory.commandForRoot(Array(CommandLine.arguments.dropFirst())))
        }
        let arguments =
            ["journalctl", "--no-pager", "--no-hostname", "--lines=\(count)"]
            + (services ?? SystemService.allCases).map { "--unit=" + $0.unit }
            + (settings.flag(.follow) ? ["--follow"] : [])
        Console.flush()
        // The strings are not freed, because this process is replaced or about to end.
        unsafe execvp(arguments[0], arguments.map { unsafe strdup($0) } + [nil])
        throw CommandError("Cannot run journalctl: \(SystemError.last("execvp").reason).")
    }

    private static func service(named word: String) throws(UsageError) -> SystemService {
        let name = String(word.trimmingPrefix("bored-"))
        guard let service = name == "server" ? .server : SystemService(rawValue: name) else {
            throw UsageError(
                "bored logs takes node or serve, not '\(word)'. For another computer's log, run it "
                    + "there.")
        }
        return service
    }

    /// Without access to these files, journalctl succeeds and shows nothing.
    private static var mayReadJournal: Bool {
        geteuid() == 0
            || ["/var/log/journal/", "/run/log/journal/"].contains { top in
                // The C string outlives the call.
                Files.list(top).contains { unsafe access(top + $0 + "/system.journal", R_OK) == 0 }
            }
    }

    /// Says where a process logs that is not the installed service.
    private static func place(ofLogOf node: RunningNode?, isServer: Bool) -> String {
        let containers = "For a container, run docker compose logs or docker logs NAME on its host."
        guard let node else {
            return
                (isServer ? "" : "No node is running with this data directory. ")
                + "Unless it is the installed service, bored \(isServer ? "serve" : "node") logs "
                + "to the terminal in which it was started. \(containers)"
        }
        let target = Files.linkTarget("/proc/\(node.processID)/fd/2") ?? ""
        let start = "The node with process ID \(node.processID) is not the installed service"
        if target == "/dev/null" { return "\(start), and its log is discarded." }
        if target.hasPrefix("/dev/") { return "\(start). It logs to the terminal \(target)." }
        if target.hasPrefix("/") {
            return "\(start). To read its log, run: tail -f \(shellQuoted(target))"
        }
        return "\(start). It logs to the program that started it. \(containers)"
    }
}
