import Discovery
import Identity
import JSON
import MeshNode
import Primitives
import Runtime
import Wire

/// `bored invite`: what others need to join the swarm of this computer's node.
enum InviteCommand: Command {
    static let specification = CommandSpecification(
        "invite", "prints a line by which others join this computer's mesh",
        options: [
            .swarm, .data,
            .init(
                "wait", .value("SECONDS"), "how long to wait for the node's answer", standard: "5"),
            .config, .json,
        ],
        notes: [
            "The others type: bored node --join LINE",
            "The line is no password, and tells the addresses of this computer's node.",
            "exit codes: 0 printed, 1 no node runs here, or nobody else can reach it.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let node = try runningNode(settings, directory)
        guard Fleet(swarm: node.swarm) == nil else {
            throw CommandError(
                "This node is in a fleet: who has its key invites by bored fleet invite.")
        }
        let known = try addresses(of: node, settings)
        let addresses = known.filter { !$0.isLoopback && !$0.isUnspecified }
        guard !addresses.isEmpty else {
            throw CommandError(
                "Nobody else can reach the node of this computer: it has no network, or listens on "
                    + "this machine alone. Start it with --listen [::]:7777.")
        }
        let invitation = Invitation(swarm: node.swarm, addresses: addresses)
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("invitation", invitation.text)
            line.add("swarm", invitation.swarm)
            line.add("addresses", addresses.map(\.description))
            Console.line(line.text)
            return 0
        }
        Console.line(invitation.text)
        if Console.isScreen, let code = QRCode(invitation.text),
            code.columnCount <= Terminal.columnCount() ?? 0
        {
            for line in code.lines { Console.line(line) }
        }
        if addresses.allSatisfy(\.isPrivate) {
            Console.note(
                "(It leads to \(BootstrapPeers.list(addresses)): computers in other networks don't "
                    + "get there.)")
        }
        return 0
    }

    /// Where this computer's node is reached; nothing where none runs in the swarm.
    static func addresses(in swarm: String, _ settings: Settings) throws -> [PeerAddress] {
        guard let node = settings.askedNode(try settings.dataDirectory()), node.swarm == swarm
        else { return [] }
        return try addresses(
            of: Place(address: node.reachableAddress, swarm: swarm, id: node.id), settings)
    }

    private struct Place {
        var address: PeerAddress
        var swarm: String
        /// Nil where only the port is known: the service's node speaks to its group alone.
        var id: NodeID?
    }

    private static func runningNode(
        _ settings: Settings, _ directory: DataDirectory
    ) throws -> Place {
        if let node = settings.askedNode(directory) {
            return Place(address: node.reachableAddress, swarm: node.swarm, id: node.id)
        }
        let swarm = try settings.swarmName()
        if let address = ClientNode.ownNode(nil, swarm: swarm) {
            return Place(address: address, swarm: swarm)
        }
        throw CommandError(
            "No node runs here: start one with bored node, or name its --data directory.")
    }

    /// What the node's record says of where it is reached. Where strangers can't call it, its
    /// anchors connect them with it.
    private static func addresses(of place: Place, _ given: Settings) throws -> [PeerAddress] {
        let settings = try Settings.visiting(place.swarm, from: given.string("data"))
        let patience = try given.seconds("wait")
        var loop = try ClientNode.start(settings, store: nil, contacts: [place.address])
        let end = SystemClock.now() + patience
        while SystemClock.now() < end, !loop.isSignalled {
            let records = loop.node.knownStates.map(\.record)
            let record = records.first { record in
                place.id.map { $0 == record.id } ?? loop.node.hasPeer(record.id)
            }
            if let record {
                try loop.leave()
                let anchors = record.isHidden ? record.reach?.anchors ?? [] : []
                return anchors.map(\.address) + record.addresses
            }
            _ = try loop.turn(until: end)
        }
        throw ClientNode.nobodyAnswers(
            at: BootstrapPeers(addresses: [place.address], swarm: place.swarm))
    }
}
