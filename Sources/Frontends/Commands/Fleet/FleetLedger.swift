import Identity
import Membership
import MeshSession
import Platform
import Store

/// The data directory that has a fleet member's ledger, and the member that it belongs to.
struct FleetLedger {
    static let options: [OptionSpecification] = [
        .data,
        .init(.service, .flag, "use the installed service's ledger (needs sudo)"),
        .init(.join, .value("CODE"), "the member's invite code (default: the one already joined)"),
        .config, .json,
    ]

    let directory: TargetDirectory
    let membership: FleetMembership

    /// Finds the ledger that `--data` or `--service` names. Throws if it is not a fleet member's.
    init(_ settings: Settings) throws {
        directory = try TargetDirectory(settings, isForChanges: true)
        var choice = SwarmChoice(data: directory.path)
        choice.codes = settings.list(.join)
        let own = try Settings(client: choice)
        guard let membership = try directory.change({ _ in try own.membership() }) else {
            let remedy =
                settings.isBesideService && !directory.isOfService
                ? "For the installed service's ledger, run the command with sudo and --service."
                : "Pass the data directory of a member with --data, or its code with --join."
            throw CommandError("\(directory.path) has not joined a fleet. \(remedy)")
        }
        self.membership = membership
    }
}
