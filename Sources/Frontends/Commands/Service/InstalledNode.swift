import Glibc
import Identity
import Platform
import Primitives
import Store

/// Changes the settings of the node that systemd runs, and undoes a change that keeps it from
/// starting.
struct InstalledNode {
    private static let unit = "bored-node.service"
    /// How long the installed node may take to start before a change of its settings is undone.
    private static let startTime = Interval.seconds(30)
    private let target: TargetDirectory

    static let notInstalled = CommandError(
        "The service is not installed or has never started. Check systemctl status bored-node, or "
            + "pass the options to bored node.")

    /// Throws unless the service is installed and this process runs as root.
    init(_ settings: Settings) throws {
        guard Installation.isPresent else { throw Self.notInstalled }
        target = try TargetDirectory(settings, isForChanges: true, isOfService: true)
    }

    /// Edits the installed node's settings file, validates and saves the result, and restarts the
    /// node unless its administrator has stopped it.
    func change(_ edit: (inout EnvironmentFile) -> Void) throws {
        let file = try NodeSettingsFile()
        defer { withExtendedLifetime(file) {} }
        let old = try NodeSettingsFile.read()
        var new = old
        edit(&new)
        try InstalledNodeOptions.validate(new)
        let before = running
        guard new != old || before == nil else { return Console.line("Nothing changed.") }
        try file.save(new)
        guard Systemd.control(["is-active", Self.unit]) || Systemd.hasFailed(Self.unit) else {
            return Console.line("Saved. The settings apply when the service bored-node starts.")
        }
        guard let node = restart() else {
            try file.save(old)
            let state = restart() == nil ? "it does not start with those either" : "it is running"
            throw CommandError(
                "The node did not start with the new settings. The previous ones are restored, and "
                    + "\(state). For the cause, run: sudo journalctl -u bored-node -n 30")
        }
        // The gateway looks up the node's address only when it starts.
        if node.address != before?.address { _ = Systemd.control(["try-restart", "bored-serve"]) }
        Console.line("The node is running with the new settings.")
    }

    private var running: RunningNode? { try? target.change { $0.runningNode() } }

    /// Restarts the installed node and waits until it runs; nil if it fails or takes too long.
    private func restart() -> RunningNode? {
        Systemd.restart(Self.unit) ? awaitStart() : nil
    }

    func awaitStart() -> RunningNode? {
        let end = SystemClock.now() + Self.startTime
        while SystemClock.now() < end, !Systemd.hasFailed(Self.unit) {
            // A node lists its models once the last step of its start that can fail is done.
            if let node = running, !node.models.isEmpty { return node }
            usleep(100_000)
        }
        return nil
    }
}
