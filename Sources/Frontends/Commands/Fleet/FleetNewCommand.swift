import Discovery
import FleetAdministration
import Identity
import Membership
import Platform
import Primitives
import Store

/// `bored fleet new`: creates a fleet, a swarm that only members can join.
enum FleetNewCommand: Command {
    static let specification = CommandSpecification(
        "fleet new", "create a private mesh that only members can join", operands: "NAME",
        operandCount: 1...1,
        options: Admission.terms + [.wholeComputer, .data, .config, .json],
        notes: [
            "This computer holds the fleet key and becomes the first member. With --service, the "
                + "key is kept in the data directory of the user who runs sudo, and repeating the "
                + "command renews the services' membership."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let name = try Admission.name(settings.operands[0])
        let service = settings.flag(.service) ? try settings.computer(.services) : nil
        let serviceID = try service.map { _ in
            try TargetDirectory(settings).change { try $0.keys().id }
        }
        let (roster, own, path) = try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = Roster(name: name, seed: Bytes32(SystemEntropy.bytes(32)))
            if let old = try directory.roster() {
                guard service != nil, old.name == name else {
                    throw CommandError(
                        "This data directory already holds the key of fleet \(old.name). Use "
                            + "--data DIR to create another fleet.")
                }
                roster = try directory.currentRoster(at: WallTime.now().seconds)
            }
            let own = try Admission.admit(
                try serviceID ?? directory.keys().id, to: &roster, settings)
            if let serviceID { roster.mergeNamesakes(into: serviceID) }
            try directory.keep(roster, holding: lock)
            if service == nil { try directory.keep(own) }
            return (roster, own, directory.rosterPath)
        }
        try service?.change(.join(own))
        FleetListCommand.show(roster, settings)
        let isPackaged = service == nil && settings.isBesideService
        let next = service == nil && !isPackaged ? "run bored node, then" : "add computers with"
        Console.note("(Back up \(path) and keep it secret. Next, \(next) bored fleet invite.)")
        if isPackaged {
            JoinCommand.noteServicesStay(
                "sudo bored fleet new \(shellQuoted(name)) --service")
        }
        return 0
    }
}
