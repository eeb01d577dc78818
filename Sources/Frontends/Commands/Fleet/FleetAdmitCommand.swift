import Discovery
import FleetAdministration
import Identity
import JSON
import Membership
import Platform
import Primitives
import Store

/// `bored fleet admit`: issues a fleet membership certificate for an existing node's key.
enum FleetAdmitCommand: Command {
    static let specification = CommandSpecification(
        "fleet admit", "admit a node to the fleet, or extend its membership", operands: "NODE",
        operandCount: 1...1,
        options: Admission.options,
        notes: [
            "NODE is the ID that bored key prints on that computer. The code works only there. If "
                + "the node joined by invitation and is offline, pass that member's --name."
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
                + "computer, and pass it to bored join there."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let secret = Bytes32(SystemEntropy.bytes(32))
        return try Admission.run(NodeKeys(onlySigningWith: secret).id, secret: secret, settings)
    }
}

/// The options and logic with which the holder of a fleet key admits members.
enum Admission {
    static let terms: [OptionSpecification] = [
        .init(.name, .value("NAME"), "the member's name in bored fleet list"),
        .init(.region, .value("NAME"), "the member's region, up to 8 characters"),
        .init(
            .until, .value("DAY"),
            "date the membership expires, such as 2027-01-31 (default: in a year, or 100 at home)"),
    ]
    static let ways: [OptionSpecification] = [
        .init(.peer, .list("ADDR:PORT"), "a node in the fleet (default: the local node)"),
        .init(.wait, .value("SECONDS"), "how long to wait for the node", standard: "5"),
        .data, .config, .json,
    ]
    static let options = terms + ways

    static func run(_ member: NodeID, secret: Bytes32?, _ settings: Settings) throws -> Int32 {
        let invitation = try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster(at: WallTime.now().seconds)
            let access = try FleetAccess(to: roster, from: directory, settings, looksAround: false)
            if secret != nil {
                try roster.requireUnused(
                    name(settings.string(.name) ?? ""), at: WallTime.now().seconds)
            } else if !roster.members.contains(where: { $0.ids.contains(member) }) {
                // The node may be in the fleet already, with an invite code.
                try? access.update(&roster, seeking: member.description)
            }
            var invitation = try admit(member, to: &roster, settings)
            invitation.secret = secret
            invitation.addresses = try addresses(settings, access)
            invitation.rendezvousSecret = access.rendezvousSecret
            try directory.keep(roster, holding: lock)
            return invitation
        }
        var line = JSONLine()
        line.add("invitation", invitation.text)
        line.add("member", member.description)
        line.add("addresses", invitation.addresses.map(\.description))
        Console.line(settings.wantsJSON ? line.text : invitation.text)
        if invitation.addresses.isEmpty, invitation.rendezvousSecret == nil {
            Console.note(
                "(No local fleet node responded, so the code contains no address. Add one with "
                    + "--peer.)")
        }
        return 0
    }

    static func name(_ typed: String) throws -> String {
        let name = String(typed.trimmingSpaces)
        guard name.isPlain, name.utf8.count <= Limits.clientNameByteCount else {
            throw UsageError(
                "A name must be plain text of at most \(Limits.clientNameByteCount) bytes.")
        }
        return name
    }

    /// The region that `--region` gives a fleet's member, if the option was typed.
    static func region(_ settings: Settings) throws -> String? {
        // A region from the config file or the environment describes this machine, not the member.
        guard settings.typedNames.contains(.region),
            let region = settings.string(.region)?.trimmingSpaces.lowercased()
        else { return nil }
        guard region.utf8.count <= Certificate.regionByteCount,
            region.utf8.allSatisfy({ (32..<127).contains($0) })
        else {
            throw UsageError("--region takes at most eight printable ASCII characters.")
        }
        return region
    }

    /// The expiry that `--until` asks for, in Unix seconds, or the end of the administrator's own
    /// term if that is earlier.
    static func until(_ settings: Settings, in roster: Roster, years: UInt64 = 1) throws -> UInt64 {
        let now = WallTime.now().seconds
        let dayCount = roster.isHome ? Delegation.householdDayCount : years * 365
        let day = settings.string(.until) ?? dateText(now + dayCount * 86_400)
        guard let until = UTCTime.seconds(ofDate: day.trimmingSpaces), until > now else {
            throw UsageError(
                "--until takes a date after \(dateText(now)), in that format, not '\(day)'.")
        }
        guard let end = roster.delegation?.until, end < until else { return until }
        Console.note("(Your term as administrator ends on \(dateText(end)), and so does this.)")
        return end
    }

    /// The addresses for a fleet's invite code: those of `--peer`, or else the local node's.
    static func addresses(_ settings: Settings, _ access: FleetAccess) throws -> [PeerAddress] {
        settings.mesh.peers.isEmpty
            ? (try? InviteCommand.addresses(ofOwnNode: access.settings)) ?? []
            : Array(try settings.contacts(exitCode: 1).prefix(Limits.directAddressCount))
    }

    /// Admits a node to a fleet with the name, region and expiry that the options give.
    static func admit(_ id: NodeID, to roster: inout Roster, _ settings: Settings) throws
        -> Invitation
    {
        let (name, region) = (try settings.string(.name).map(name), try region(settings))
        let until = try until(settings, in: roster)
        return try roster.admit(
            id, name: name, region: region, until: until, at: WallTime.now().seconds)
    }
}
