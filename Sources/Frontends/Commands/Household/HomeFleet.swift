import Discovery
import FleetAdministration
import Identity
import Membership
import Platform
import Primitives
import Store

/// The fleet that `bored invite` creates for one household, and its invite codes.
enum HomeFleet {
    /// The local node, if it has chosen no mesh yet and other computers can reach it.
    static func founder(_ settings: Settings) throws -> NodeID? {
        let directory = try settings.dataDirectory()
        guard let node = settings.askedNode(directory), node.hasChosenMesh == false,
            !node.swarm.isFleet, !settings.hasInvited(directory),
            !node.address.isLoopback
        else { return nil }
        return node.id
    }

    /// Creates a fleet, and moves this computer into it. An operator's key keeps its own fleet.
    static func create(for node: NodeID, _ settings: Settings) throws {
        let computer = try settings.computer()
        try computer.requireMovable()
        let keyDirectory = try FleetKeyDirectory(settings, isForService: computer.isInstalled)
        let (own, name) = try keyDirectory.use { directory in
            if let former = try directory.setAsideHomeRoster() {
                Console.note(
                    "(No code or computer of your last fleet gets in. Its key is now in \(former).)"
                )
            }
            let lock = try directory.lockRoster()
            var roster =
                try directory.roster() == nil
                ? Roster(name: Roster.homeName, seed: Bytes32(SystemEntropy.bytes(32)))
                : directory.currentRoster(at: WallTime.now().seconds)
            let own = try Admission.admit(node, to: &roster, settings)
            try directory.keep(roster, holding: lock)
            return (own, roster.name)
        }
        try computer.change(.join(own))
        Console.note(
            own.isHome
                ? "(This computer is now in a new fleet.)"
                : "(This computer is back in fleet \(name), with all its members and codes.)")
    }

    static let fullList = CommandError(
        "The fleet has had \(Limits.listedMemberCount) computers or \(Limits.listedCodeCount) "
            + "codes, which is the limit. Run bored leave on each computer, and invite them again.")

    /// Lists a new code, with which any number of computers can join.
    ///
    /// - Parameter lifetime: In seconds. Nil for a script, which may put the code into a disk image.
    static func invitation(lifetime: UInt64?, in visit: inout HouseholdVisit) throws
        -> (code: Invitation, name: String)
    {
        try visit.requireMembership()
        guard visit.list.members.count < Limits.listedMemberCount,
            visit.list.codes.count < Limits.listedCodeCount
        else { throw fullList }
        let key = NodeKeys(onlySigningWith: Bytes32(SystemEntropy.bytes(32)))
        let signer = visit.roster.flatMap { $0.delegation == nil ? $0.keys : nil }
        // Only the key's holder counts, since two computers could take the same number.
        let name = signer == nil ? "invite-\(key.id.short.prefix(4))" : visit.list.nextCodeName
        let (own, now) = (visit.own.member, visit.now)
        var code = Invitation(
            swarm: visit.client.swarm,
            addresses: try InviteCommand.addresses(ofOwnNode: visit.client))
        let (delegation, hints) = visit.list.addCode(
            key, named: name, by: own, signer: signer, lifetime: lifetime, at: now)
        (code.secret, code.delegation, code.hints) = (key.signingSeed, delegation, hints)
        (code.isHome, code.rendezvousSecret) = (true, visit.rendezvousSecret)
        try visit.publish()
        guard !visit.informed.isEmpty else {
            throw CommandError("The local node has not taken the code. Restart it, and try again.")
        }
        visit.noteIfAlone()
        let older = visit.list.outdated.map(\.label).sorted().joined(separator: ", ")
        if !older.isEmpty, signer == nil || lifetime != nil {
            let fault = signer == nil ? "refuse the new computer" : "take the code after it expires"
            Console.note("(Until you update them, these will \(fault): \(older).)")
        }
        return (code, name)
    }

    /// An enrollment token of an operator's fleet.
    static func token(for swarm: Swarm, _ settings: Settings) throws -> Invitation {
        let roster = try FleetKeyDirectory(settings).use { try $0.roster() }
        guard let roster, .fleet(roster.fleet) == swarm else {
            throw CommandError("Only the holder of this fleet's key can invite. Ask its operator.")
        }
        guard roster.delegation == nil else {
            throw CommandError(
                "An administrator invites one computer at a time, with bored fleet invite.")
        }
        var number = 1
        while !roster.members(named: "invite-\(number)").isEmpty { number += 1 }
        return try Appointment.code(.enrollment, named: "invite-\(number)", years: 1, settings).code
    }
}
