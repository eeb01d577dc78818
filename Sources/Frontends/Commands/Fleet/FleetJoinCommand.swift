import Discovery
import Identity
import JSON
import MeshSession
import Platform
import Primitives
import Store

/// `bored fleet join`: joins a fleet by saving its invite code, without starting a node.
enum FleetJoinCommand: Command {
    static let specification = CommandSpecification(
        "fleet join", "join a fleet without starting a node", operands: "CODE",
        operandCount: 1...1, options: [.wholeComputer, .data, .config, .json],
        notes: [
            "If CODE is -, it is read from standard input, which hides it from other users. With "
                + "--service, a code from bored invite works too."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let service = settings.flag("service") ? try ServiceMembership(settings) : nil
        let invitation = try checkingMembership {
            try code(settings.operands[0]).enrolling {
                try (service?.keys() ?? settings.dataDirectory().keys()).id
            }
        }
        guard invitation.curatedSwarm == nil else {
            throw CommandError("This code is for a curated swarm. Pass it to bored join.")
        }
        if let service {
            try service.join(invitation)
        } else {
            try join(invitation, settings)
        }
        var line = JSONLine()
        var sentence = "Joined swarm '\(TerminalText.shown(invitation.swarm))'."
        if let fleet = Fleet(swarm: invitation.swarm), let until = invitation.certificate?.until {
            line.add("fleet", fleet.key.description)
            line.add("until", dateText(until))
            sentence = "Member of fleet \(fleet.key.short) until \(dateText(until))."
        }
        line.add("swarm", invitation.swarm)
        Console.line(settings.wantsJSON ? line.text : sentence)
        return 0
    }

    /// Decodes the invite code in an operand, or on standard input if the operand is `-`.
    static func code(_ operand: String) throws -> Invitation {
        var text = operand
        while operand == "-", text.utf8.count < Limits.invitationCharacterCount,
            let line = readLine()
        {
            text += line
        }
        return try Joining.read(text)
    }

    private static func join(_ invitation: Invitation, _ settings: Settings) throws {
        if ServiceMembership.isLeftOut(by: settings) {
            ServiceMembership.noteLeftOut("bored join CODE")
        }
        let directory = try settings.dataDirectory()
        guard try checkingMembership({ try FleetMembership.join(with: invitation, in: directory) })
        else {
            throw CommandError("This invite code is not for a fleet. Pass it to bored join.")
        }
        if directory.runningNode() != nil {
            Console.note("(Restart the local node to apply this.)")
        }
    }
}

/// `bored fleet leave`: forgets the fleet or swarm that this computer has joined.
enum FleetLeaveCommand: Command {
    static let specification = CommandSpecification(
        "fleet leave", "leave the fleet or swarm that this computer joined",
        options: [.wholeComputer, .data, .config, .json],
        notes: [
            "Without --service, this applies to your data directory if it has joined a swarm, and "
                + "otherwise to the installed services. The certificate stays valid until it "
                + "expires or is revoked, and a fleet key on this computer is kept."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let path =
            settings.string("data") ?? DataDirectory.defaultPath(environment: environmentValue)
        let hasOwn = ModelFiles.isThere(DataDirectory.invitationPath(in: path))
        let isServiceIn = ServiceMembership.isLeftOut(by: settings) && ServiceMembership.hasJoined
        let isOfService = settings.flag("service") || (!hasOwn && isServiceIn)
        let hadJoined = isOfService ? ServiceMembership.hasJoined : hasOwn
        if isOfService {
            try ServiceMembership(settings).leave()
        } else if hasOwn {
            let directory = try settings.dataDirectory()
            try directory.forgetInvitation()
            if directory.runningNode() != nil {
                Console.note("(Restart the local node to apply this.)")
            }
            if isServiceIn {
                Console.note(
                    "(Your commands now use the installed services' swarm. To leave that too, "
                        + "run: bored leave)")
            }
        }
        var line = JSONLine()
        line.add("left", hadJoined)
        let who = isOfService ? "This computer" : "This data directory"
        let sentence = hadJoined ? "\(who) has left." : "\(who) had joined nothing."
        Console.line(settings.wantsJSON ? line.text : sentence)
        return 0
    }
}
