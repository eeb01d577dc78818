import Discovery
import FleetAdministration
import Identity
import JSON
import Platform
import Primitives
import Store

/// `bored fleet delegate`: appoints an administrator, who can act for the fleet key.
enum FleetDelegateCommand: Command {
    static let specification = CommandSpecification(
        "fleet delegate", "appoint an administrator, so that the fleet key can stay offline",
        operands: "NAME", operandCount: 1...1,
        options: [
            .init(
                .until, .value("DAY"),
                "the end of the term (default: in three years, or 100 at home)"), .data,
            .config, .json,
        ],
        notes: [
            "Prints a code for bored fleet accept. Treat it as a password. An administrator can do "
                + "everything but delegate, until you run bored fleet revoke NAME."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try Appointment.run(.administrator, years: 3, settings)
    }
}

/// `bored fleet token`: prints an enrollment token, with which many machines can join a fleet.
enum FleetTokenCommand: Command {
    static let specification = CommandSpecification(
        "fleet token", "print one code that gives each machine a certificate of its own",
        operands: "NAME", operandCount: 1...1,
        options: [
            .init(.region, .value("NAME"), "the machines' region, up to 8 characters"),
            .init(
                .until, .value("DAY"),
                "date the token expires (default: in a year, or 100 at home)"),
        ] + Admission.ways,
        notes: [
            "Have each machine pass the token to bored fleet join when it first boots. Anyone "
                + "who has it can add machines. When it expires or is revoked, so are their "
                + "certificates, unless bored fleet renew has replaced them."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try Appointment.run(.enrollment, years: 1, settings)
    }
}

/// Creates a key that acts for a fleet's key, lists it in the roster, and prints its code.
enum Appointment {
    /// Creates a key with a role in the fleet, and returns its code.
    static func code(
        _ role: Delegation.Role, named name: String, years: UInt64, _ settings: Settings
    ) throws -> (code: Invitation, id: NodeID) {
        let keys = NodeKeys(onlySigningWith: Bytes32(SystemEntropy.bytes(32)))
        return try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster(at: WallTime.now().seconds)

            try roster.checkAppointment(of: name, at: WallTime.now().seconds)
            let region = try Admission.region(settings) ?? ""
            let until = try Admission.until(settings, in: roster, years: years)
            let appointment = roster.appoint(
                keys, as: role, name: name, region: region, until: until)
            var code = appointment.code
            if role == .enrollment {
                let access = try FleetAccess(
                    to: roster, from: directory, settings, looksAround: false)
                code.addresses = try Admission.addresses(settings, access)
                code.rendezvousSecret = access.rendezvousSecret
            }
            try directory.add(appointment.delegation, holding: lock)
            try directory.keep(roster, holding: lock)
            return (code, keys.id)
        }
    }

    static func run(_ role: Delegation.Role, years: UInt64, _ settings: Settings) throws -> Int32 {
        let name = try Admission.name(settings.operands[0])
        let (code, id) = try code(role, named: name, years: years, settings)
        var line = JSONLine()
        line.add("code", code.text)
        line.add("id", id.description)
        Console.line(settings.wantsJSON ? line.text : code.text)
        if role == .enrollment, code.addresses.isEmpty, code.rendezvousSecret == nil {
            Console.note(
                "(The token contains no address. Add one with --peer, or set BORED_PEERS.)")
        }
        return 0
    }
}

/// `bored fleet accept`: makes this data directory that of a fleet's administrator.
enum FleetAcceptCommand: Command {
    static let specification = CommandSpecification(
        "fleet accept", "become an administrator of a fleet", operands: "CODE", operandCount: 1...1,
        options: [.data, .config, .json],
        notes: ["CODE is from bored fleet delegate. If it is -, it is read from standard input."])

    static func run(_ settings: Settings) throws -> Int32 {
        try accept(try JoinCommand.code(settings.operands[0]), settings)
    }

    static func accept(_ code: Invitation, _ settings: Settings) throws -> Int32 {
        var roster = try wordingFleetErrors { try Roster.accepting(code) }
        try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            if let old = try directory.roster() { try roster.succeed(old) }
            try directory.keep(roster, holding: lock)
        }
        let until = dateText(roster.delegation?.until ?? 0)
        var line = JSONLine()
        line.add("fleet", roster.fleet.key.description)
        line.add("until", until)
        let sentence = "Administrator of fleet \(roster.name) until \(until)."
        Console.line(settings.wantsJSON ? line.text : sentence)
        return 0
    }
}
