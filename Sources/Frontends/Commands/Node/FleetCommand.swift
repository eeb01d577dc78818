import Discovery
import Identity
import JSON
import MeshNode
import Platform
import Primitives
import Runtime
import Store

/// `bored fleet new`: creates a fleet, a swarm that only members can join.
enum FleetNewCommand: Command {
    static let specification = CommandSpecification(
        "fleet new", "create a private mesh that only members can join", operands: "NAME",
        operandCount: 1...1,
        options: Admission.terms + [.data, .config, .json],
        notes: ["This computer holds the fleet key and becomes the first member."])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let lock = try directory.lockRoster()
        if let old = try directory.roster() {
            throw CommandError(
                "This data directory already holds the key of fleet \(old.name). Use --data DIR to "
                    + "create another fleet."
            )
        }
        var roster = Roster(
            name: try Admission.name(settings.operands[0]), seed: Bytes32(SystemEntropy.bytes(32)))
        let own = try Admission.admit(try directory.keys().id, to: &roster, settings)
        try directory.keep(roster, holding: lock)
        try directory.keep(own)
        FleetListCommand.show(roster, settings)
        Console.note(
            "(Back up \(directory.rosterPath) and keep it secret. Next, run bored node, then bored "
                + "fleet invite.)")
        return 0
    }
}

/// `bored fleet admit`: issues a fleet membership certificate for an existing node's key.
enum FleetAdmitCommand: Command {
    static let specification = CommandSpecification(
        "fleet admit", "admit a node to the fleet, or extend its membership", operands: "NODE",
        operandCount: 1...1,
        options: Admission.options,
        notes: [
            "NODE is the ID that bored key prints on that computer. The code works only there.",
            "example: bored node --join CODE",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try Admission.run(
            try NodeID(typed: settings.operands[0], for: "bored fleet admit"), secret: nil, settings
        )
    }
}

/// `bored fleet invite`: prints an invite code that contains a new member key and its fleet
/// certificate.
enum FleetInviteCommand: Command {
    static let specification = CommandSpecification(
        "fleet invite", "print an invite code that adds a computer to the fleet",
        options: Admission.options,
        notes: [
            "Treat the code as a password: anyone who has it is this member. Create one code per "
                + "computer, and use it there to join.",
            "example: bored node --join CODE",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let secret = Bytes32(SystemEntropy.bytes(32))
        return try Admission.run(NodeKeys(onlySigningWith: secret).id, secret: secret, settings)
    }
}

/// `bored fleet join`: joins a fleet by saving its invite code, without starting a node.
enum FleetJoinCommand: Command {
    static let specification = CommandSpecification(
        "fleet join", "join a fleet without starting a node", operands: "CODE",
        operandCount: 1...1, options: [.data, .config, .json],
        notes: ["If CODE is -, it is read from standard input, which hides it from other users."])

    static func run(_ settings: Settings) throws -> Int32 {
        var text = settings.operands[0]
        while settings.operands[0] == "-", text.utf8.count < Limits.invitationCharacterCount,
            let line = readLine()
        {
            text += line
        }
        let invitation = try Joining.read(text)
        guard let fleet = Fleet(swarm: invitation.swarm), let certificate = invitation.certificate
        else {
            throw CommandError("This invite code is not for a fleet. Pass it to bored node --join.")
        }
        let directory = try settings.dataDirectory()
        try directory.door(of: fleet, certificate, invitation.secret, certificate.member)
        try directory.keep(invitation)
        var line = JSONLine()
        line.add("fleet", fleet.key.description)
        line.add("until", Day.text(certificate.until))
        Console.line(
            settings.wantsJSON
                ? line.text
                : "Member of fleet \(fleet.key.short) until \(Day.text(certificate.until)).")
        if directory.runningNode() != nil {
            Console.note("(Restart the local node to apply this.)")
        }
        return 0
    }
}

/// `bored fleet list`: shows the fleet's key and members.
enum FleetListCommand: Command {
    static let specification = CommandSpecification(
        "fleet list", "show the fleet's key and members", options: [.data, .config, .json])

    static func run(_ settings: Settings) throws -> Int32 {
        show(try Admission.roster(in: try settings.dataDirectory()), settings)
        return 0
    }

    static func show(_ roster: Roster, _ settings: Settings) {
        guard settings.wantsJSON else {
            Console.line("fleet     \(roster.name)")
            Console.line("key       \(roster.fleet.key)")
            for member in roster.members {
                let end = member.isRevoked ? "revoked" : "until \(Day.text(member.until))"
                Console.line(
                    [member.id.short, end, member.region, member.name].filter { !$0.isEmpty }
                        .joined(separator: "  "))
            }
            return
        }
        var line = JSONLine()
        line.add("name", roster.name)
        line.add("key", roster.fleet.key.description)
        line.add(
            "members",
            roster.members.map { member -> JSONLine in
                var object = JSONLine()
                object.add("id", member.id.description)
                object.add("name", member.name)
                object.add("region", member.region)
                object.add("until", Day.text(member.until))
                object.add("revoked", member.isRevoked)
                return object
            })
        Console.line(line.text)
    }
}

/// `bored fleet revoke`: revokes a member and notifies the fleet.
enum FleetRevokeCommand: Command {
    static let specification = CommandSpecification(
        "fleet revoke", "revoke a member of the fleet", operands: "MEMBER", operandCount: 1...1,
        options: Admission.ways,
        notes: [
            "MEMBER is a name or an ID from bored fleet list.",
            "exit codes: 0 the fleet was notified, 1 it was not (retry when a node is reachable).",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let lock = try directory.lockRoster()
        var roster = try Admission.roster(in: directory)
        let word = settings.operands[0].trimmingSpaces.lowercased()
        let meant = roster.members.indices.filter { index in
            let member = roster.members[index]
            return (!word.isEmpty && member.name.lowercased() == word)
                || (word.count >= 8 && member.id.description.hasPrefix(word))
        }
        guard meant.count == 1 else {
            throw CommandError(
                "'\(word)' matches \(meant.count) members. Use an ID from bored fleet list.")
        }
        roster.members[meant[0]].isRevoked = true
        let now = WallTime.now().seconds
        let revoked = roster.members.filter { $0.isRevoked && $0.until > now }.map(\.id)
        guard revoked.count <= Limits.revokedMemberCount else {
            throw CommandError(
                "The limit of \(Limits.revokedMemberCount) revoked members has been reached. "
                    + "Create a new fleet.")
        }
        // Use the clock, so that even an old copy of the roster produces the newest list.
        roster.sequence = max(roster.sequence + 1, now)
        try directory.keep(roster, holding: lock)
        try directory.keep(
            Revocations(sequence: roster.sequence, members: revoked, fleet: roster.keys))
        try tell(roster, settings)
        FleetListCommand.show(roster, settings)
        return 0
    }

    /// Sends a fleet's revocation list to the reachable peers, which forward it. The fleet key
    /// certifies a temporary member for this, so it works whatever the state of this machine's
    /// membership.
    private static func tell(_ roster: Roster, _ settings: Settings) throws {
        let (directory, secret) = (try settings.dataDirectory(), Bytes32(SystemEntropy.bytes(32)))
        var invitation = Invitation(swarm: roster.fleet.swarmName, addresses: [])
        invitation.secret = secret
        invitation.certificate = Certificate(
            member: NodeKeys(onlySigningWith: secret).id, region: "",
            until: WallTime.now().seconds + 86_400, fleet: roster.keys)
        let visit = try Settings(
            PromptCommand.specification,
            arguments: ["--join", invitation.text, "--data", directory.path]
                + settings.list("peer").flatMap { ["--peer", $0] },
            environment: { _ in nil }, readFile: { _ in nil })
        let contacts = try ClientNode.contacts(visit, directory)
        var loop = try ClientNode.start(visit, store: nil, contacts: contacts.addresses)
        var end = SystemClock.now() + (try settings.seconds("wait"))
        while SystemClock.now() < end, !loop.isSignalled {
            _ = try loop.turn(until: end)
            // Allow time to retransmit a lost packet.
            if !loop.node.knownStates.isEmpty { end = min(end, SystemClock.now() + .seconds(1)) }
        }
        guard loop.node.peerCount > 0 else { throw ClientNode.nobodyAnswers(at: contacts) }
        try loop.leave()
    }
}

/// The options and logic with which the holder of a fleet key admits members.
private enum Admission {
    static let terms: [OptionSpecification] = [
        .init("name", .value("NAME"), "the member's name in bored fleet list"),
        .init("region", .value("NAME"), "the member's region, up to 8 characters"),
        .init(
            "until", .value("DAY"),
            "date the membership expires, such as 2027-01-31 (default: in a year)"),
    ]
    static let ways: [OptionSpecification] = [
        .init("peer", .list("ADDR:PORT"), "a node in the fleet (default: the local node)"),
        .init("wait", .value("SECONDS"), "how long to wait for the node", standard: "5"),
        .data, .config, .json,
    ]
    static let options = terms + ways

    static func run(_ member: NodeID, secret: Bytes32?, _ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let lock = try directory.lockRoster()
        var roster = try roster(in: directory)
        var invitation = try admit(member, to: &roster, settings)
        invitation.secret = secret
        invitation.addresses =
            settings.list("peer").isEmpty
            ? (try? InviteCommand.addresses(in: invitation.swarm, settings)) ?? []
            : Array(try settings.contacts(exitCode: 1).prefix(Limits.directAddressCount))
        try directory.keep(roster, holding: lock)
        var line = JSONLine()
        line.add("invitation", invitation.text)
        line.add("member", member.description)
        line.add("addresses", invitation.addresses.map(\.description))
        Console.line(settings.wantsJSON ? line.text : invitation.text)
        if invitation.addresses.isEmpty {
            Console.note(
                "(No local fleet node responded, so the code contains no address. Add one with "
                    + "--peer.)")
        }
        return 0
    }

    static func roster(in directory: DataDirectory) throws -> Roster {
        guard let roster = try directory.roster() else {
            throw CommandError(
                "This computer has no fleet key. Create one with bored fleet new NAME.")
        }
        return roster
    }

    static func name(_ typed: String) throws -> String {
        let name = String(typed.trimmingSpaces)
        guard name.isPlain, name.utf8.count <= Limits.clientNameByteCount else {
            throw UsageError(
                "A name must be plain text of at most \(Limits.clientNameByteCount) bytes.")
        }
        return name
    }

    /// Adds a node to a fleet's member list and issues its certificate. An existing member keeps
    /// its name and region unless new ones are given.
    static func admit(_ id: NodeID, to roster: inout Roster, _ settings: Settings) throws
        -> Invitation
    {
        let known = roster.members.first { $0.id == id }
        guard known?.isRevoked != true else {
            throw CommandError(
                "\(id.short) was revoked, and its key cannot be readmitted. Use bored fleet invite."
            )
        }
        // A region from the config file or the environment describes this machine, not the member.
        let typed = settings.typedNames.contains("region") ? settings.string("region") : nil
        let region = typed?.trimmingSpaces.lowercased() ?? known?.region ?? ""
        guard region.utf8.count <= Certificate.regionByteCount,
            region.utf8.allSatisfy({ (32..<127).contains($0) })
        else {
            throw UsageError("--region takes at most eight printable ASCII characters.")
        }
        let now = WallTime.now().seconds
        let day = settings.string("until") ?? Day.text(now + 365 * 86_400)
        guard let until = Day.seconds(day.trimmingSpaces), until > now else {
            throw UsageError(
                "--until takes a date after \(Day.text(now)), in that format, not '\(day)'.")
        }
        let name = try settings.string("name").map(name) ?? known?.name ?? ""
        roster.members.removeAll { $0.id == id }
        roster.members.append(
            .init(id: id, name: name, region: region, until: max(until, known?.until ?? 0)))
        var invitation = Invitation(swarm: roster.fleet.swarmName, addresses: [])
        invitation.certificate = Certificate(
            member: id, region: region, until: until, fleet: roster.keys)
        return invitation
    }
}
