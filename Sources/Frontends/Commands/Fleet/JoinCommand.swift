import Discovery
import Glibc
import Identity
import JSON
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
                "wait", .value("SECONDS"),
                "how long to wait for another computer; 90 with rendezvous", standard: "15"),
            CuratedMembership.consentOption, .data, .config, .json,
        ],
        notes: [
            "It also takes the codes of bored fleet invite, admit, token and delegate. If CODE is "
                + "-, it is read from standard input, which hides it from other users.",
            "A code from bored curate lends this computer to strangers, and keeps it in its fleet.",
            "exit codes: 0 joined, 1 refused, 2 joined, but no other computer of the fleet "
                + "responded.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let code = try FleetJoinCommand.code(settings.operands.joined(separator: " "))
        guard code.delegation?.role != .administrator else {
            return try FleetAcceptCommand.accept(code, settings)
        }
        if code.curatedSwarm != nil { return try CuratedMembership.join(code, settings) }
        let computer = try LocalComputer(settings)
        if let swarm = try? settings.followingLocalNode().swarmName(), Fleet(swarm: swarm) != nil,
            swarm != code.swarm
        {
            throw CommandError("This computer is in another fleet. Run bored leave first.")
        }
        try computer.move(to: code)
        let isChecked = code.admitsToFleet && computer.isRunning
        let others = isChecked ? try awaitOthers(of: code, settings) : []
        var line = JSONLine()
        line.add("swarm", code.swarm)
        line.add("computers", others)
        let company = others.isEmpty ? "" : ", with " + others.joined(separator: ", ")
        Console.line(
            settings.wantsJSON
                ? line.text : "This computer is now in \(meshName(code.swarm))\(company).")
        if !computer.isRunning {
            let aim = code.rendezvousSecret == nil ? "lend it to" : "find"
            Console.note("(To \(aim) the others, run: \(Installation.startCommand))")
        }
        guard isChecked, others.isEmpty else { return 0 }
        throw CommandError(
            "No other computer of the fleet has responded yet. Check that one is on and in reach, "
                + "and that the code has not been revoked. "
                + (code.rendezvousSecret == nil
                    ? ""
                    : "From behind a symmetric NAT, one of them needs an open "
                        + "port. ")
                + "See bored status.", exitCode: 2)
    }

    /// The names of the fleet's other running computers, as soon as there is one.
    private static func awaitOthers(of code: Invitation, _ settings: Settings) throws -> [String] {
        let isDistant = code.rendezvousSecret != nil && !settings.isSet("wait")
        let end = SystemClock.now() + (isDistant ? .seconds(90) : try settings.seconds("wait"))
        while true {
            let others =
                (try? settings.fleetListing())?.computers.filter { !$0.isLocal && !$0.isOffline }
                ?? []
            guard others.isEmpty, SystemClock.now() < end else { return others.map(\.name) }
            usleep(300_000)
        }
    }
}

/// `bored leave`: takes this computer out of its fleet or swarm.
enum LeaveCommand: Command {
    static let specification = CommandSpecification(
        "leave", "take this computer out of its curated swarm, or else its fleet",
        options: [.data, .config, .json],
        notes: ["Its models stay. To shut out a computer for good, use bored fleet revoke."])

    static func run(_ settings: Settings) throws -> Int32 {
        let computer = try LocalComputer(settings)
        guard computer.curated.invitation == nil else {
            try computer.leaveCuratedSwarm()
            let sentence =
                "This computer has left the curated swarm. To leave a fleet too, run this again."
            Console.line(settings.wantsJSON ? #"{"left":true}"# : sentence)
            return 0
        }
        try computer.move(to: nil)
        Console.line(settings.wantsJSON ? #"{"left":true}"# : "This computer is now in no fleet.")
        return 0
    }
}
