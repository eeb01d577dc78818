import Discovery
import Identity
import JSON
import MeshNode
import Primitives
import Runtime

/// `bored fleet new`: a swarm with a lock.
enum FleetNewCommand: Command {
    static let specification = CommandSpecification(
        "fleet new", "makes a mesh that only members can join", operands: "NAME",
        operandCount: 1...1,
        options: Admission.terms + [.data, .config, .json],
        notes: ["This computer has the key, and is the first member."])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let lock = try directory.lockRoster()
        if let old = try directory.roster() {
            throw CommandError(
                "This folder has the key of the fleet \(old.name): make another with --data DIR."
            )
        }
        var roster = Roster(
            name: try Admission.name(settings.operands[0]), seed: Bytes32(SystemEntropy.bytes(32)))
        let own = try Admission.admit(try directory.keys().id, to: &roster, settings)
        try directory.keep(roster, holding: lock)
        try directory.keep(own)
        FleetListCommand.show(roster, settings)
        Console.note(
            "(Keep a copy of \(directory.rosterPath), and keep it secret. Next: bored node, "
                + "then bored fleet invite.)")
        return 0
    }
}

/// `bored fleet admit`: a certificate for a node that exists.
enum FleetAdmitCommand: Command {
    static let specification = CommandSpecification(
        "fleet admit", "lets a node into the fleet, or stay longer", operands: "NODE",
        operandCount: 1...1,
        options: Admission.options,
        notes: [
            "NODE is the id that bored key prints there. There, type: bored node --join LINE",
            "The line is of no use to any other computer.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try Admission.run(
            try NodeID(typed: settings.operands[0], for: "bored fleet admit"), secret: nil, settings
        )
    }
}

/// `bored fleet invite`: a certificate, and its member's key with it.
enum FleetInviteCommand: Command {
    static let specification = CommandSpecification(
        "fleet invite", "prints a line that brings a new computer into the fleet",
        options: Admission.options,
        notes: [
            "There, type: bored node --join LINE",
            "The line is a password: whoever has it is this member. Make one for each computer.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let secret = Bytes32(SystemEntropy.bytes(32))
        return try Admission.run(NodeKeys(onlySigningWith: secret).id, secret: secret, settings)
    }
}

/// `bored fleet join`: keeps an invitation without starting a node.
enum FleetJoinCommand: Command {
    static let specification = CommandSpecification(
        "fleet join", "makes this computer a member, also without a node", operands: "LINE",
        operandCount: 1...1, options: [.data, .config, .json],
        notes: ["If LINE is -, reads the standard input, which other users can't see."])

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
            throw CommandError("This line invites to no fleet: give it to bored node --join.")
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
                : "Member of the fleet \(fleet.key.short) until \(Day.text(certificate.until)).")
        if directory.runningNode() != nil { Console.note("(Start this computer's node again.)") }
        return 0
    }
}

/// `bored fleet list`.
enum FleetListCommand: Command {
    static let specification = CommandSpecification(
        "fleet list", "shows the fleet's key and members", options: [.data, .config, .json])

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

/// `bored fleet revoke`: shuts a member out, and tells the fleet.
enum FleetRevokeCommand: Command {
    static let specification = CommandSpecification(
        "fleet revoke", "shuts a member out of the fleet", operands: "MEMBER", operandCount: 1...1,
        options: Admission.ways,
        notes: [
            "MEMBER is a name or an id from bored fleet list.",
            "exit codes: 0 the fleet was told, 1 not: run it again when a node can be reached.",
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
                "'\(word)' names \(meant.count) members: take an id from bored fleet list.")
        }
        roster.members[meant[0]].isRevoked = true
        let now = WallTime.now().seconds
        let revoked = roster.members.filter { $0.isRevoked && $0.until > now }.map(\.id)
        guard revoked.count <= Limits.revokedMemberCount else {
            throw CommandError(
                "\(Limits.revokedMemberCount) members are shut out already: make a new fleet.")
        }
        // By the clock, so that an old copy of the roster still makes the newest list.
        roster.sequence = max(roster.sequence + 1, now)
        try directory.keep(roster, holding: lock)
        try directory.keep(
            Revocations(sequence: roster.sequence, members: revoked, fleet: roster.keys))
        try tell(roster, settings)
        FleetListCommand.show(roster, settings)
        return 0
    }

    /// Whoever is met gets the list, and hands it on. The key certifies its own visit, so that this
    /// works whatever has become of this computer's membership.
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
        var loop = try ClientNode.start(visit, store: nil, contacts: contacts)
        var end = SystemClock.now() + (try settings.seconds("wait"))
        while SystemClock.now() < end, !loop.isSignalled {
            _ = try loop.turn(until: end)
            // Time for a packet that was lost.
            if !loop.node.knownStates.isEmpty { end = min(end, SystemClock.now() + .seconds(1)) }
        }
        guard loop.node.peerCount > 0 else { throw ClientNode.nobodyAnswers(at: contacts) }
        try loop.leave()
    }
}

/// How the holder of a fleet's key lets somebody in.
private enum Admission {
    static let terms: [OptionSpecification] = [
        .init("name", .value("NAME"), "what bored fleet list calls the member"),
        .init("region", .value("NAME"), "where the member is, in up to 8 characters"),
        .init(
            "until", .value("DAY"),
            "when the membership ends, such as 2027-01-31; by default in a year"),
    ]
    static let ways: [OptionSpecification] = [
        .init("peer", .list("ADDR:PORT"), "a node of the fleet; by default this computer's"),
        .init("wait", .value("SECONDS"), "how long to wait for the node's answer", standard: "5"),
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
                "(No node of the fleet answers here, so the line has no address: --peer adds one.)")
        }
        return 0
    }

    static func roster(in directory: DataDirectory) throws -> Roster {
        guard let roster = try directory.roster() else {
            throw CommandError("This computer has no fleet's key: bored fleet new NAME makes one.")
        }
        return roster
    }

    static func name(_ typed: String) throws -> String {
        let name = String(typed.trimmingSpaces)
        guard name.isPlain, name.utf8.count <= Limits.clientNameByteCount else {
            throw UsageError("A name has up to \(Limits.clientNameByteCount) bytes of plain text.")
        }
        return name
    }

    /// Who is a member already keeps name and region, unless others are given.
    static func admit(_ id: NodeID, to roster: inout Roster, _ settings: Settings) throws
        -> Invitation
    {
        let known = roster.members.first { $0.id == id }
        guard known?.isRevoked != true else {
            throw CommandError(
                "\(id.short) was shut out, and its key stays so: use bored fleet invite.")
        }
        // In a file or in the environment it says where this computer is.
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
                "--until takes a day after \(Day.text(now)), written like that, not '\(day)'.")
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
