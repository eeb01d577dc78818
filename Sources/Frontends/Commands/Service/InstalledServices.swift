import APIServer
import Glibc
import Identity
import Platform
import Primitives
import Store

/// Changes the settings of the node and the API server that systemd runs, and undoes a change that
/// keeps one from starting.
struct InstalledServices {
    /// How long a service may take to start before a change of its settings is undone.
    private static let startTime = Interval.seconds(30)
    private let target: TargetDirectory

    static let notInstalled = CommandError(
        "The service is not installed or has never started. Check systemctl status bored-node, or "
            + "pass the options to bored node or bored serve.")

    /// Throws unless the service is installed and this process runs as root.
    init(_ settings: Settings) throws {
        guard Installation.isPresent else { throw Self.notInstalled }
        target = try TargetDirectory(settings, isForChanges: true, isOfService: true)
    }

    /// Saves settings if all are valid, and restarts their services, except one that the
    /// administrator has stopped. A value of nil restores the default.
    func change(_ changes: [(setting: ServiceSetting, value: String?)]) throws {
        let files = try ServiceSettingsFiles()
        defer { withExtendedLifetime(files) {} }
        var edits: [(SystemService, EnvironmentFile, EnvironmentFile)] = []
        for service in SystemService.allCases {
            let own = changes.filter { $0.setting.service == service }
            guard !own.isEmpty else { continue }
            let old = try service.settings()
            var new = old
            for (setting, value) in own { new[setting.option.environmentName] = value }
            try ServiceSetting.validate(new, of: service)
            edits.append((service, old, new))
        }
        for (service, old, new) in edits { try replace(old, with: new, of: service, in: files) }
    }

    private func replace(
        _ old: EnvironmentFile, with new: EnvironmentFile, of service: SystemService,
        in files: ServiceSettingsFiles
    ) throws {
        let (before, isActive) = (runningNode, Systemd.control(["is-active", service.unit]))
        guard new != old || (service == .node ? before == nil : !isActive) else {
            return Console.line("Nothing changed. The \(service.title) has these settings.")
        }
        try files.save(new, for: service)
        guard isActive || Systemd.hasFailed(service.unit) else {
            return Console.line(
                "Saved. The settings apply when the service bored-\(service.rawValue) starts.")
        }
        guard restart(service, with: new) else {
            try files.save(old, for: service)
            let state =
                restart(service, with: old)
                ? "it is running" : "it does not start with those either"
            throw CommandError(
                "The \(service.title) did not start with the new settings. The previous ones are "
                    + "restored, and \(state). For the cause, run: sudo bored logs "
                    + service.rawValue)
        }
        // The API server looks up the node's address only when it starts.
        if service == .node, runningNode?.address != before?.address {
            _ = Systemd.control(["try-restart", "bored-serve"])
        }
        Console.line("The \(service.title) is running with the new settings.")
    }

    private var runningNode: RunningNode? { try? target.change { $0.runningNode() } }

    /// Restarts a service and waits until it runs; false if it fails or takes too long.
    private func restart(_ service: SystemService, with file: EnvironmentFile) -> Bool {
        switch service {
        case .node: return Systemd.restart(service.unit) && awaitNode() != nil
        case .server:
            // Each run publishes a new token once it listens. A response on the port would prove
            // less, because it might come from another server.
            let first = file["BORED_LISTEN"]?.split(separator: ",").first
            let address =
                first.flatMap { PeerAddress(String($0.trimmingSpaces)) } ?? LocalServer.usualAddress
            var token: String? { OwnerToken.find(for: address, in: [Installation.path]) }
            let before = token
            return Systemd.restart(service.unit)
                && wait(for: service) { token == before ? nil : token } != nil
        }
    }

    func awaitNode() -> RunningNode? {
        // A node lists its models once the last step of its start that can fail is done.
        wait(for: .node) { runningNode.flatMap { $0.models.isEmpty ? nil : $0 } }
    }

    private func wait<Sign>(for service: SystemService, until look: () -> Sign?) -> Sign? {
        let end = SystemClock.now() + Self.startTime
        while SystemClock.now() < end, !Systemd.hasFailed(service.unit) {
            if let sign = look() { return sign }
            usleep(100_000)
        }
        return nil
    }
}

extension SystemService {
    var title: String { self == .node ? "node" : "API server" }
}
