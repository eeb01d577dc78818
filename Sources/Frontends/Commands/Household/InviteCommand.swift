import Diagnosing
import Discovery
import Glibc
import Identity
import JSON
import Membership
import MeshNode
import MeshSession
import Pairing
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
            .init(
                .replace, .value("NAME"), "first revoke this computer, which the new one replaces"),
            .init(.short, .flag, "print only a short code, also for a script"),
            .swarm, .data,
            .init(
                .guest, .flag,
                "create no fleet; print a code for the open swarm, which anyone may see"),
            .init(
                .wait, .value("SECONDS"), "how long to wait for the node", standard: "5"),
            .config, .json,
        ],
        notes: [
            "A fleet is a private mesh of computers that share their models and serve each other "
                + "at any time. The first invitation creates it. Treat the code as a password: it "
                + "admits any number of computers, for 24 hours if it is shown in a terminal, and "
                + "otherwise until you revoke it. A node that already shares an open swarm with "
                + "others stays there, and prints a code for that.",
            "A terminal also shows a short code to type. It admits one computer on the same "
                + "network, within \(PairingSettings.offerMinutes) minutes, and ends after "
                + "\(Limits.pairingGuessCount) wrong tries or when the node restarts.",
            "exit codes: 0 success, 1 no local node is running or others cannot reach it.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let node = try runningNode(settings, directory)
        if settings.flag(.guest), node.swarm.isFleet {
            throw CommandError("A fleet has no guests. Omit --guest.")
        }
        guard
            try !settings.typedNames.contains(.replace)
                || settings.followingLocalNode().mesh.isHome
        else { throw CommandError("--replace needs a fleet from bored invite.") }
        let founder = settings.flag(.guest) ? nil : try HomeFleet.founder(settings)
        if settings.flag(.short) { try requireShortCodes(isFounding: founder != nil, settings) }
        if let founder {
            try HomeFleet.create(for: founder, settings)
        } else if !node.swarm.isFleet {
            if settings.askedNode(directory)?.isClosed == true, settings.flag(.guest) {
                try settings.computer().change(.join(Invitation(swarm: node.swarm, addresses: [])))
                Console.note("(Anyone who can reach this computer can now use it.)")
            }
            show(try swarmInvitation(to: node, settings, directory), settings)
            return 0
        }
        return try inviteToFleet(settings)
    }

    /// Throws, before anything has changed, if there can be no short code.
    private static func requireShortCodes(isFounding: Bool, _ settings: Settings) throws {
        if settings.flag(.guest) { throw UsageError("--short and --guest do not go together.") }
        try settings.localNodeControl().requirePairing()
        guard try isFounding || settings.followingLocalNode().mesh.isHome else {
            throw needsHomeFleet
        }
    }

    private static let needsHomeFleet = CommandError(
        "Only a fleet that bored invite has created has short codes. Run bored invite without "
            + "--short for a long one.")

    private static func inviteToFleet(_ given: Settings) throws -> Int32 {
        // The computer may have just moved.
        let settings = try Settings(
            client: SwarmChoice(data: given.mesh.data), wait: given.string(.wait))
        let client = try settings.followingLocalNode()
        guard client.mesh.isHome else {
            if client.isGuest { _ = try client.membership() }
            if given.flag(.short) { throw needsHomeFleet }
            show(try HomeFleet.token(for: client.swarm, given), given)
            return 0
        }
        var visit = try HouseholdVisit.begin(settings)
        var exitCode: Int32 = 0
        if given.typedNames.contains(.replace) {
            exitCode = try RevokeCommand.revoke(given.list(.replace), in: &visit) {
                Console.note($0)
            }
        }
        let expires = isatty(STDOUT_FILENO) == 1
        let lifetime =
            given.flag(.short)
            ? PairingSettings.hiddenCodeSeconds : expires ? MemberList.codeLifetime : nil
        let (code, name) = try HomeFleet.invitation(lifetime: lifetime, in: &visit)
        try visit.finish()
        if given.flag(.short) {
            show(try given.localNodeControl().offer(code), for: code, named: name, given)
            return exitCode
        }
        show(code, named: name, given)
        Console.note(
            expires
                ? "(The long code expires in 24 hours. To withdraw this invitation, run bored "
                    + "revoke \(name).)"
                : "(A code for a script does not expire. To withdraw it, run bored revoke \(name).)"
        )
        return exitCode
    }

    /// Shows the result of `--short`.
    private static func show(
        _ code: ShortCode, for invitation: Invitation, named name: String, _ settings: Settings
    ) {
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("shortCode", code.description)
            line.add("expires", Int(SystemClock.wallSeconds()) + PairingSettings.offerMinutes * 60)
            line.add("name", name)
            line.add("swarm", invitation.swarm.name)
            Console.line(line.text)
        } else {
            Console.line(Console.isScreen ? instruction(for: code, invitation) : code.description)
            Console.note("(\(shortCodeTerms) To withdraw it sooner, run bored revoke \(name).)")
        }
        if let guest = GuestNetwork.confining(invitation.addresses) { note(guest) }
    }

    private static let shortCodeTerms =
        "It admits one computer on this network, within \(PairingSettings.offerMinutes) minutes."

    private static func instruction(for code: ShortCode, _ invitation: Invitation) -> String {
        let peer = Settings.allowsLocalDiscovery ? nil : invitation.addresses.first(where: \.isIPv4)
        return "On your other computer, run:\n\nbored join \(code)"
            + (peer.map { " --peer \($0)" } ?? "") + "\n"
    }

    /// What a terminal shows before a long code: a short one, if the node can offer it.
    private static func introduction(
        to invitation: Invitation, isListed: Bool, _ settings: Settings
    )
        -> String
    {
        let plain = "On each of your other computers, run:"
        guard isListed else { return plain }
        do {
            return instruction(for: try settings.localNodeControl().offer(invitation), invitation)
                + "\n\(shortCodeTerms)\nFor more computers, other networks, scripts and older "
                + "versions, use the long code:"
        } catch {
            Console.note("(There is no short code. \(error))")
            return plain
        }
    }

    private static func note(_ guest: GuestNetwork) {
        Console.note("(This code may work only on this host. \(guest.sentence) \(guest.remedy))")
    }

    /// A code for the open swarm of the local node and, unless it is a guest's, for its circle.
    private static func swarmInvitation(
        to node: Place, _ settings: Settings, _ directory: DataDirectory
    )
        throws -> Invitation
    {
        let known = try addresses(
            of: node, as: try Settings.visiting(node.swarm, from: settings.mesh.data),
            timeout: try settings.seconds(.wait))
        let addresses = known.filter { !$0.isLoopback && !$0.isUnspecified }
        guard !addresses.isEmpty else {
            throw CommandError(
                "Other computers cannot reach the local node: it has no network or listens only on "
                    + "loopback. Use \(Installation.command(setting: "--listen [::]:7777")).")
        }
        var invitation = Invitation(swarm: node.swarm, addresses: addresses)
        if !settings.flag(.guest) {
            invitation.circleSecret = settings.mesh.circleSecret(in: directory)
            if invitation.circleSecret == nil {
                Console.note(
                    "(This code is for a guest, who shares no names or models, because you can't "
                        + "read the node's secret. Try sudo bored invite.)")
            }
        }
        try noteInvitation(settings, directory)
        return invitation
    }

    private static func show(
        _ invitation: Invitation, named name: String? = nil, _ settings: Settings
    ) {
        let addresses = invitation.addresses
        let guest = invitation.rendezvousSecret == nil ? GuestNetwork.confining(addresses) : nil
        defer { if let guest { note(guest) } }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("invitation", invitation.text)
            line.add("swarm", invitation.swarm.name)
            line.add("addresses", addresses.map(\.description))
            if let name { line.add("name", name) }
            return Console.line(line.text)
        }
        // A script reads the bare code.
        if Console.isScreen {
            Console.out(introduction(to: invitation, isListed: name != nil, settings))
            Console.out("\n\nbored join ")
        }
        Console.line(invitation.text + (Console.isScreen ? "\n" : ""))
        if invitation.admitsToFleet {
            Console.note("(Keep the code secret: anyone who has it can join, and read prompts.)")
        } else if !settings.flag(.guest) {
            Console.note(
                "(This node is in the open \(invitation.swarm.title). For a private fleet, start "
                    + "it without --swarm, --join and --peer, run bored leave, and invite again.)")
        }
        // Capital letters make a smaller QR code.
        if Console.isScreen, !invitation.admitsToFleet,
            let code = QRCode(invitation.text.uppercased()),
            code.columnCount <= Terminal.columnCount() ?? 0
        {
            for line in code.lines { Console.line(line) }
        }
        if addresses.allSatisfy(\.isPrivate), invitation.rendezvousSecret == nil, guest == nil {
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
        guard directory.runningNode() == nil, settings.mesh.data == nil,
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
        let (directory, swarm) = (try client.dataDirectory(), client.swarm)
        guard let address = PeerSearch(swarm: swarm, directory: directory).localNode else {
            return []
        }
        let node = directory.runningNode() ?? RunningNode.ofInstalledService()
        return try addresses(
            of: Place(address: address, swarm: swarm, id: node?.id), as: client,
            timeout: try client.seconds(.wait))
    }

    /// The address, swarm and ID of the local node.
    private struct Place {
        var address: PeerAddress
        var swarm: Swarm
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
        let swarm = settings.swarm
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
