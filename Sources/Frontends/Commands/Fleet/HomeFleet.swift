import Discovery
import FleetAdministration
import Identity
import Platform
import Primitives
import Store

/// The fleet that `bored invite` creates for one household, and its invite codes.
enum HomeFleet {
    /// The local node, if it has chosen no mesh yet and other computers can reach it.
    static func founder(_ settings: Settings) throws -> NodeID? {
        let directory = try settings.dataDirectory()
        guard let node = settings.askedNode(directory), node.hasChosenMesh == false,
            Fleet(swarm: node.swarm) == nil, !settings.hasInvited(directory),
            !node.address.isLoopback
        else { return nil }
        return node.id
    }

    /// Creates the fleet, moves this computer into it, and returns the name of its swarm. A key
    /// from before the computer left or was reinstalled brings it back into the same fleet.
    static func create(for node: NodeID, _ settings: Settings) throws -> String {
        let computer = try LocalComputer(settings)
        let keyDirectory = try FleetKeyDirectory(settings, isForService: computer.isInstalled)
        let (own, path) = try keyDirectory.use { directory in
            let lock = try directory.lockRoster()
            var roster =
                try directory.roster() == nil
                ? Roster(name: Roster.homeName, seed: Bytes32(SystemEntropy.bytes(32)))
                : directory.currentRoster(at: WallTime.now().seconds)
            let own = try Admission.admit(node, to: &roster, settings)
            try directory.keep(roster, holding: lock)
            return (own, directory.rosterPath)
        }
        try computer.move(to: own)
        Console.note("(This computer is now in your fleet, whose key is \(path). Back it up.)")
        return own.swarm
    }

    /// A code with which any number of computers get a certificate each.
    static func invitation(to swarm: String, _ settings: Settings) throws -> Invitation {
        let roster = try FleetKeyDirectory(settings).use { try $0.roster() }
        guard let roster, roster.fleet.swarmName == swarm else {
            throw CommandError(
                "Only the user who created this fleet has its key. Run bored invite on that "
                    + "computer, or use the code with which this one joined.")
        }
        guard roster.delegation == nil else {
            throw CommandError(
                "An administrator invites one computer at a time, with bored fleet invite.")
        }
        return try Appointment.code(.enrollment, settings) { roster in
            var number = 1
            while !roster.members(named: "invite-\(number)").isEmpty { number += 1 }
            return ("invite-\(number)", 1)
        }.code
    }
}
