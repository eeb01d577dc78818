import Circle
import Identity
import JSON
import Membership
import MeshSession
import Platform
import Primitives
import Store

/// `bored leave`: takes this computer out of its fleet or swarm.
enum LeaveCommand: Command {
    static let specification = CommandSpecification(
        "leave", "take this computer out of its curated swarm, or else its fleet",
        options: [.data, .config, .json],
        notes: [
            "Its models stay. Leaving a fleet erases its cached prompts. The installed services "
                + "then talk to no other computer, unless their settings name a peer. To remove "
                + "another computer, use bored revoke."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let computer = try settings.computer()
        let isLent = computer.curated.hasJoined
        if isLent { try computer.change(.leave) } else { try leaveOwnSwarm(computer, settings) }
        var sentence =
            isLent
            ? "This computer has left the curated swarm." : "This computer is now in no fleet."
        switch computer.runningNode {
        case let node? where node.isClosed: sentence += " It talks to no other computer."
        case let node? where !node.swarm.isFleet:
            guard !node.address.isLoopback else { break }
            sentence += " Anyone who can reach it can use it."
            if computer.isInstalled {
                sentence +=
                    " To close it, remove the swarm, peers or trusted nodes that "
                    + "/etc/bored/node.env names, and restart bored-node."
            }
        case _ where isLent: sentence += " To leave its fleet too, run this again."
        default: break
        }
        Console.line(settings.wantsJSON ? #"{"left":true}"# : sentence)
        return 0
    }

    /// Tells a household that the computer is going, and then takes it out and erases its cached
    /// prompts, which the fleet can no longer reach.
    static func leaveOwnSwarm(_ computer: LocalComputer, _ settings: Settings) throws {
        try computer.requireMovable()
        // A damaged membership must not keep a computer from leaving.
        if let client = try? settings.followingLocalNode(), client.mesh.isHome,
            computer.runningNode?.swarm ?? client.swarm == client.swarm
        {
            try? announce(settings)
        }
        try computer.change(.leaveOwn)
        do { try computer.eraseCaches() } catch {
            throw CommandError("This computer has left. \(error)")
        }
    }

    private static func announce(_ settings: Settings) throws {
        var visit = try HouseholdVisit.begin(settings)
        let id = visit.own.member.id
        let lost =
            visit.isMember && visit.list.current.count > 1 ? try visit.models(onlyOn: [id]) : []
        for model in lost {
            let remedy = model.command.map { "run \($0)" } ?? "import its file"
            Console.note(
                "(The others lose \(model.about.name) with this computer. To get it again, "
                    + "\(remedy) there.)")
        }
        if visit.isMember, try !visit.announceLeaving(), !visit.list.current.isEmpty {
            Console.note(
                "(No other computer has heard of this, so they still list this one. On one of "
                    + "them, run: bored revoke \(id.short))")
        }
        let used = visit.list.member(id)?.code
        let codes = visit.list.openCodes(at: visit.now).filter { $0.inviter == id || $0.id == used }
        if !codes.isEmpty, !visit.list.current.isEmpty {
            Console.note(
                "(Codes that this computer has seen are still open. If you give it away, run this "
                    + "on another one: bored revoke \(codes.map(\.label).joined(separator: " ")))")
        }
        try visit.finish()
    }
}

/// `bored fleet leave`: the same for one data directory, and never of a curated swarm.
enum FleetLeaveCommand: Command {
    static let specification = CommandSpecification(
        "fleet leave", "leave the fleet or swarm that this computer joined",
        options: [.wholeComputer, .data, .config, .json],
        notes: [
            "Without --service, this applies to your data directory if it has joined a swarm, and "
                + "otherwise to the installed services. In a fleet from bored fleet new, the "
                + "certificate stays valid until it expires or is revoked. A fleet key on this "
                + "computer is kept."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.mesh.data ?? DataDirectory.defaultPath(environment: environmentValue)
        let hasOwn = DataDirectory.hasJoined(in: path)
        let isServiceIn = settings.isBesideService && LocalComputer.hasServiceJoined
        let isOfService = settings.flag(.service) || (!hasOwn && isServiceIn)
        let hadJoined = isOfService ? LocalComputer.hasServiceJoined : hasOwn
        if isOfService || hasOwn {
            try LeaveCommand.leaveOwnSwarm(
                settings.computer(isOfService ? .services : .dataDirectory), settings)
        }
        if isServiceIn, !isOfService {
            Console.note(
                "(Your commands now use the installed services' swarm. To leave that too, run: "
                    + "bored leave)")
        }
        var line = JSONLine()
        line.add("left", hadJoined)
        let who = isOfService ? "This computer" : "This data directory"
        let sentence = hadJoined ? "\(who) has left." : "\(who) had joined nothing."
        Console.line(settings.wantsJSON ? line.text : sentence)
        return 0
    }
}
