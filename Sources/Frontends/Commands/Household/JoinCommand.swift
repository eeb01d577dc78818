import Diagnosing
import Discovery
import Glibc
import Identity
import JSON
import Membership
import Networking
import Pairing
import Platform
import Primitives
import Store

/// `bored join`: moves this computer into the fleet or swarm of any kind of code.
enum JoinCommand: Command {
    static let specification = CommandSpecification(
        "join", "add this computer to a fleet, with a code from bored invite", operands: "CODE",
        // A code that a messenger has broken into lines arrives as several words.
        operandCount: 1...100,
        options: [
            .init(
                .wait, .value("SECONDS"),
                "how long to wait for another computer; 90 with rendezvous", standard: "15"),
            .init(
                .peer, .list("ADDR:PORT"),
                "the computer that made a short code (default: search the local network)"),
            CuratedMembership.consentOption, .data, .config, .json,
        ],
        notes: [
            "A short code, such as 1234-5678-9012, works on the inviting computer's network. A "
                + "long one works wherever that computer can be reached.",
            "It also takes the codes of bored fleet invite, admit, token and delegate. If CODE is "
                + "-, it is read from standard input, which hides it from other users.",
            "A code from bored curate lends this computer to strangers, and keeps it in its fleet.",
            "exit codes: 0 joined, 1 refused, 2 joined, but no other computer of the fleet "
                + "responded.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let code = try invitation(in: text(of: settings.operands.joined(separator: " ")), settings)
        switch code.kind {
        case .administrator: return try FleetAcceptCommand.accept(code, settings)
        case .curated: return try CuratedMembership.join(code, settings)
        case .guest, .circle, .member, .enrollment: break
        }
        let computer = try settings.computer()
        if let fleet = bindingFleet(settings), fleet != code.swarm { throw inAnotherFleet }
        try computer.change(.join(code))
        if code.hints?.expiresAt != nil, !computer.isRunning { try introduce(settings) }
        let isChecked = code.admitsToFleet && computer.isRunning
        let others = isChecked ? try awaitOthers(of: code, settings) : []
        var line = JSONLine()
        line.add("swarm", code.swarm.name)
        line.add("computers", others)
        let company = others.isEmpty ? "" : ", with " + others.joined(separator: ", ")
        let state = isChecked && others.isEmpty ? "waiting for" : "now in"
        Console.line(
            settings.wantsJSON
                ? line.text : "This computer is \(state) \(code.swarm.title)\(company).")
        if !computer.isRunning {
            let aim = code.rendezvousSecret == nil ? "lend it to" : "find"
            Console.note("(To \(aim) the others, run: \(Installation.startCommand))")
        }
        guard isChecked, others.isEmpty else { return 0 }
        throw CommandError(
            "No other computer of the fleet has responded yet. Check that one is on and in reach, "
                + "and that the code has not expired or been revoked. "
                + natAdvice(for: code) + "See bored status.", exitCode: 2)
    }

    static let inAnotherFleet = CommandError(
        "This computer is in another fleet. Run bored leave first.")

    /// The long code in a text, or the one behind its short code.
    private static func invitation(in text: String, _ settings: Settings) throws -> Invitation {
        guard ShortCode.isMeant(by: text) else {
            guard !settings.typedNames.contains(.peer) else {
                throw UsageError("--peer goes with a short code. A long one has its own addresses.")
            }
            return try Invitation(typed: text)
        }
        guard let code = ShortCode(in: text) else {
            throw MembershipError.usage(
                "This code is mistyped: a short code has \(ShortCode.digitCount) digits, such as "
                    + "1234-5678-9012.")
        }
        // Whatever would keep this computer from joining must not cost it the code.
        let computer = try settings.computer()
        try computer.requireMovable()
        if !computer.isInstalled, !computer.isRunning { _ = try settings.dataDirectory().keys() }
        return try ShortCodeJoining.redeem(code, stayingIn: bindingFleet(settings), settings)
    }

    /// The fleet that this computer has to leave before it joins another.
    private static func bindingFleet(_ settings: Settings) -> Swarm? {
        guard let client = try? settings.followingLocalNode(), client.swarm.isFleet,
            !isAlone(client)
        else { return nil }
        return client.swarm
    }

    /// What to do about a NAT that may keep this computer from the inviting one.
    private static func natAdvice(for code: Invitation) -> String {
        guard code.rendezvousSecret == nil else {
            return "From behind a symmetric NAT, one of them needs an open port. "
        }
        let own = localNetworkAddresses(port: 1)
        let isNeighbor = code.addresses.contains { address in
            own.contains { $0.prefix == address.prefix && !$0.hasSameHost(as: address) }
        }
        guard let first = code.addresses.first(where: \.isIPv4) else { return "" }
        let port = "The code leads to \(first): check that address, and that firewalls allow UDP. "
        guard first.isPrivate, !isNeighbor || GuestNetwork.current != nil else { return port }
        return port + "If that address is inside a virtual machine or container, forward the port "
            + "to it, pass its host's address to --advertise there, and invite again. Or swap "
            + "roles: run bored leave and bored invite here, and bored join there. "
    }

    /// Decodes the invite code in an operand, or on standard input if the operand is `-`.
    static func code(_ operand: String) throws -> Invitation {
        try Invitation(typed: text(of: operand))
    }

    private static func text(of operand: String) -> String {
        var text = operand
        // A short code is complete with its line, so nobody has to end the input.
        while operand == "-", text.utf8.count < Limits.invitationCharacterCount,
            ShortCode(in: text) == nil, let line = readLine()
        {
            text += line
        }
        return text
    }

    /// Warns that the installed services do not follow a user into a fleet.
    ///
    /// - Parameter command: The command that would move them.
    static func noteServicesStay(_ command: String) {
        Console.note(
            "(This applies only to your own commands. The installed node, API server and web UI "
                + "stay where they are. To move them, run: \(command))")
    }

    /// Whether this computer would leave nobody behind in its household.
    private static func isAlone(_ client: Settings) -> Bool {
        guard let own = try? client.membership(), let list = own.list else { return false }
        return list.standing(of: own.member.id) != .member || list.current.count == 1
    }

    /// Gets a computer without a node onto the member list before its code expires.
    private static func introduce(_ settings: Settings) throws {
        var visit = try HouseholdVisit.begin(settings)
        if visit.isNewcomer {
            Console.note(
                "(No computer of the fleet has responded. Reach one before the code expires.)")
        }
        try visit.finish()
    }

    /// The names of the fleet's other running computers, as soon as there is one.
    private static func awaitOthers(of code: Invitation, _ settings: Settings) throws -> [String] {
        let isDistant = code.rendezvousSecret != nil && !settings.isSet(.wait)
        let end = SystemClock.now() + (isDistant ? .seconds(90) : try settings.seconds(.wait))
        while true {
            let others =
                (try? settings.fleetListing())?.computers.filter { !$0.isLocal && !$0.isOffline }
                ?? []
            guard others.isEmpty, SystemClock.now() < end else { return others.map(\.name) }
            usleep(300_000)
        }
    }
}

/// `bored fleet join`: the same for scripts. It waits for no other computer.
enum FleetJoinCommand: Command {
    static let specification = CommandSpecification(
        "fleet join", "join a fleet without starting a node", operands: "CODE", operandCount: 1...1,
        options: [.wholeComputer, .data, .config, .json],
        notes: [
            "If CODE is -, it is read from standard input, which hides it from other users. With "
                + "--service, a code for an open swarm works too."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let isForService = settings.flag(.service)
        let computer = try settings.computer(isForService ? .services : .dataDirectory)
        let code = try JoinCommand.code(settings.operands[0])
        switch code.kind {
        case .administrator: throw MembershipError.administratorCode
        case .curated:
            throw CommandError("This code is for a curated swarm. Pass it to bored join.")
        case .guest where !isForService, .circle where !isForService:
            throw CommandError("This invite code is not for a fleet. Pass it to bored join.")
        case .guest, .circle, .member, .enrollment: break
        }
        if !isForService, settings.isBesideService {
            JoinCommand.noteServicesStay("bored join CODE")
        }
        try computer.change(.join(code))
        var line = JSONLine()
        var sentence = "Joined \(code.swarm.title)."
        if let fleet = code.swarm.fleet,
            let until = code.certificate?.until ?? code.delegation?.until
        {
            line.add("fleet", fleet.key.description)
            line.add("until", dateText(until))
            sentence = "Member of fleet \(fleet.key.short) until \(dateText(until))."
        }
        line.add("swarm", code.swarm.name)
        Console.line(settings.wantsJSON ? line.text : sentence)
        return 0
    }
}
