import Discovery
import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// `bored invite`: prints an invite code, and first creates a fleet if the node has chosen no mesh.
enum InviteCommand: Command {
    static let specification = CommandSpecification(
        "invite", "print a code that adds other computers to your fleet",
        options: [
            .swarm, .data,
            .init(
                "guest", .flag,
                "create no fleet; print a code for the open swarm, which anyone may see"),
            .init(
                "wait", .value("SECONDS"), "how long to wait for the node", standard: "5"),
            .config, .json,
        ],
        notes: [
            "A fleet is a private mesh of computers that share their models and serve each other "
                + "at any time. The first invitation creates it. Treat the code as a password: it "
                + "works for any number of computers. A node that already shares an open swarm "
                + "with others stays there, and prints a code for that.",
            "example: bored join CODE",
            "exit codes: 0 success, 1 no local node is running or others cannot reach it.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let node = try runningNode(settings, directory)
        if Fleet(swarm: node.swarm) != nil {
            guard !settings.flag("guest") else {
                throw CommandError("A fleet has no guests. Omit --guest.")
            }
            show(try HomeFleet.invitation(to: node.swarm, settings), settings)
        } else if let founder = try HomeFleet.founder(settings), !settings.flag("guest") {
            let swarm = try HomeFleet.create(for: founder, settings)
            show(try HomeFleet.invitation(to: swarm, settings), settings)
        } else {
            show(try swarmInvitation(to: node, settings, directory), settings)
        }
        return 0
    }

    /// A code for the open swarm of the local node and, unless it is a guest's, for its circle.
    private static func swarmInvitation(
        to node: Place, _ settings: Settings, _ directory: DataDirectory
    )
        throws -> Invitation
    {
        let known = try addresses(
            of: node, as: try Settings.visiting(node.swarm, from: settings.string("data")),
            timeout: try settings.seconds("wait"))
        let addresses = known.filter { !$0.isLoopback && !$0.isUnspecified }
        guard !addresses.isEmpty else {
            throw CommandError(
                "Other computers cannot reach the local node: it has no network or listens only on "
                    + "loopback. Use \(Installation.command(setting: "--listen [::]:7777")).")
        }
        var invitation = Invitation(swarm: node.swarm, addresses: addresses)
        if !settings.flag("guest") {
            invitation.circleSecret = try settings.circleSecret()
            if invitation.circleSecret == nil {
                Console.note(
                    "(This code is for a guest, who shares no names or models, because you can't "
                        + "read the node's secret. Try sudo bored invite.)")
            }
        }
        try noteInvitation(settings, directory)
        return invitation
    }

    private static func show(_ invitation: Invitation, _ settings: Settings) {
        let addresses = invitation.addresses
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("invitation", invitation.text)
            line.add("swarm", invitation.swarm)
            line.add("addresses", addresses.map(\.description))
            return Console.line(line.text)
        }
        // A script reads the bare code.
        if Console.isScreen { Console.out("On each of your other computers, run:\n\nbored join ") }
        Console.line(invitation.text + (Console.isScreen ? "\n" : ""))
        if invitation.admitsToFleet {
            Console.note("(Keep the code secret: anyone who has it can join, and read prompts.)")
        } else if !settings.flag("guest") {
            Console.note(
                "(This node is in the open \(meshName(invitation.swarm)). For a private fleet, run "
                    + "bored leave, and invite again.)")
        }
        // Capital letters make a smaller QR code.
        if Console.isScreen, !invitation.admitsToFleet,
            let code = QRCode(invitation.text.uppercased()),
            code.columnCount <= Terminal.columnCount() ?? 0
        {
            for line in code.lines { Console.line(line) }
        }
        if addresses.allSatisfy(\.isPrivate), invitation.rendezvousSecret == nil {
            Console.note("(The code works only on this local network.)")
            guard invitation.admitsToFleet else { return }
            Console.note("(For one that works anywhere, first run bored fleet rendezvous on.)")
        }
    }

    /// Records the invitation, after which prompts may run on other computers. The installed
    /// service's API server reads only the service's directory.
    private static func noteInvitation(_ settings: Settings, _ directory: DataDirectory) throws {
        try DataDirectory.noteInvited(in: directory.path)
        let service = ControlClient.service
        guard directory.runningNode() == nil, settings.string("data") == nil,
            service.runningNode()?.hasChosenMesh == false,
            !DataDirectory.hasInvited(in: service.path),
            (try? DataDirectory.noteInvited(in: service.path)) == nil
        else { return }
        Console.note(
            "(The web UI and API server keep prompts on this computer whenever it can answer them. "
                + "Run sudo bored invite to let them use the mesh.)")
    }

    /// The local node's addresses, or none if no local node is running in the swarm.
    ///
    /// - Parameter client: The options of a client that may join that swarm.
    static func addresses(ofOwnNode client: Settings) throws -> [PeerAddress] {
        let (directory, swarm) = (try client.dataDirectory(), try client.swarmName())
        guard let address = PeerSearch(swarm: swarm, directory: directory).localNode else {
            return []
        }
        let node = directory.runningNode() ?? RunningNode.ofInstalledService()
        return try addresses(
            of: Place(address: address, swarm: swarm, id: node?.id), as: client,
            timeout: try client.seconds("wait"))
    }

    /// The address, swarm and ID of the local node.
    private struct Place {
        var address: PeerAddress
        var swarm: String
        /// The local node's ID. Nil if only its port is known, because the installed service's
        /// control socket answers only members of its Unix group.
        var id: NodeID?
    }

    private static func runningNode(
        _ settings: Settings, _ directory: DataDirectory
    ) throws -> Place {
        if let node = settings.askedNode(directory) {
            return Place(address: node.reachableAddress, swarm: node.swarm, id: node.id)
        }
        let swarm = try settings.swarmName()
        if let address = PeerSearch(swarm: swarm, directory: nil).localNode {
            return Place(address: address, swarm: swarm)
        }
        throw CommandError.noLocalNode
    }

    /// The addresses for an invite code: those in the local node's signed record, preceded by its
    /// home relays if it is behind NAT.
    private static func addresses(of place: Place, as settings: Settings, timeout: Interval) throws
        -> [PeerAddress]
    {
        var session = try settings.joinMesh(through: [place.address])
        func ownRecord(_ node: borrowing Node) -> NodeRecord? {
            node.knownStates.map(\.record).first { record in
                place.id.map { $0 == record.id } ?? node.hasPeer(record.id)
            }
        }
        try session.wait(atMost: timeout) { ownRecord($0) != nil }
        guard let record = ownRecord(session.loop.node) else {
            throw CommandError(
                noResponseFrom: BootstrapPeers(addresses: [place.address], swarm: place.swarm))
        }
        try session.leave()
        let anchors = record.isHidden ? record.reach?.anchors ?? [] : []
        return anchors.map(\.address) + record.addresses
    }
}
