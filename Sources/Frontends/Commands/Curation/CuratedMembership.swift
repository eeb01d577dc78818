import Discovery
import Glibc
import Identity
import JSON
import Membership
import Platform
import Policies
import Primitives
import Store

/// Joins and leaves a curated swarm, with the owner's consent.
enum CuratedMembership {
    static let consentOption = OptionSpecification(
        .yes, .flag, "lend this computer to a curated swarm without being asked")

    static let disclosure = [
        "Strangers' prompts will run on this computer while it is idle. You don't choose them.",
        "It downloads the models that the curator chooses, now and later. By default they take up "
            + "to 20 GiB of disk, and up to a quarter of RAM plus their KV caches.",
        "By default it uses up to 10 GiB of traffic a day. If it has an open port, that includes "
            + "relaying strangers' encrypted traffic, even while it is not idle.",
        "Anyone can see this computer's addresses, its speed, and when it is idle, also through "
            + "the "
            + "BitTorrent DHT.",
        "If you send a prompt with --join curated, strangers can read it and its response.",
    ]

    /// What becomes of the computer's first node, once strangers know its address.
    static func privacy(in swarm: Swarm, isChosen: Bool) -> String {
        swarm.isFleet
            ? "Your models, your fleet's computers and your prompts stay private."
            : isChosen
                ? "Strangers who know or guess the name of your open \(swarm.title) can join it at "
                    + "this address, download its models and read its prompts. A fleet keeps them "
                    + "out."
                : "Your models and your prompts stay private: your own node stops talking to other "
                    + "computers. If more of yours run BoredMesh here, protect them with bored "
                    + "invite."
    }

    /// Says who can read what, and throws unless the owner agrees.
    private static func requireConsent(
        for computer: LocalComputer, offer: String?, _ settings: Settings
    ) throws {
        Console.note("Anyone can join a curated swarm.")
        if let offer { Console.note("- " + TerminalText.shown(offer)) }
        let client = try settings.followingLocalNode()
        let hasChosen =
            try computer.runningNode?.hasChosenMesh ?? client.hasChosenMesh
            || settings.hasInvited(settings.dataDirectory())
        for sentence in disclosure + [privacy(in: client.swarm, isChosen: hasChosen)] {
            Console.note("- " + sentence)
        }
        guard !settings.flag(.yes) else { return }
        guard isatty(STDIN_FILENO) == 1 else { throw CommandError("To agree, add --yes.") }
        try confirm("Lend this computer?")
    }

    /// Asks at the terminal, and throws unless the answer is yes.
    static func confirm(_ question: String) throws {
        Console.note(question + " [y/N]")
        Console.flush()
        guard ["y", "yes"].contains(readLine()?.trimmingSpaces.lowercased()) else {
            throw CommandError("Nothing has changed.")
        }
    }

    /// Throws if the computer is in another curated swarm, and asks its owner if it is in none.
    static func prepare(
        _ computer: LocalComputer, for swarm: Swarm, _ settings: Settings,
        offer: () throws -> String?
    ) throws {
        guard let joined = computer.curated.invitation else {
            return try requireConsent(for: computer, offer: offer(), settings)
        }
        guard joined.swarm == swarm else {
            throw CommandError("This computer is in another curated swarm. Run bored leave first.")
        }
    }

    /// What the swarm serves, for an owner who has yet to decide.
    private static func offer(of code: Invitation, _ settings: Settings) throws -> String? {
        guard !settings.flag(.yes) else { return nil }
        guard let catalog = try? settings.visiting(code).visitCuratedSwarm().catalog else {
            return "Its models are unknown until you have joined, because "
                + (code.peers.isEmpty ? "its code has no address." : "its node does not respond.")
        }
        guard !catalog.isClosed else { throw CommandError.closedSwarm }
        let models = catalog.models.map { "\($0.origin) (\(size($0.byteCount)))" }
        return "It serves \(models.joined(separator: ", "))."
    }

    static func join(_ code: Invitation, _ settings: Settings) throws -> Int32 {
        let computer = try settings.computer()
        let time = settings.isSet(.wait) ? try settings.seconds(.wait) : .seconds(90)
        try prepare(computer, for: code.swarm, settings) { try Self.offer(of: code, settings) }
        let isNew = computer.curated.invitation == nil
        try computer.change(.join(code))
        if computer.isRunning { Console.note("(Looking for the swarm.)") }
        let models = computer.awaitCuratedNode(of: code, atMost: time) {
            !$0.models.isEmpty || $0.warnings.contains(CuratedNode.closure)
        }?.models
        if models == [] {
            if isNew { try computer.change(.leave) }
            throw CommandError.closedSwarm
        }
        var line = JSONLine()
        line.add("swarm", code.swarm.name)
        line.add("models", models ?? [])
        let offer = models.map {
            ", which serves " + TerminalText.shown($0.joined(separator: ", "))
        }
        Console.line(
            settings.wantsJSON
                ? line.text : "This computer is now in the curated swarm\(offer ?? "").")
        guard computer.isRunning else {
            Console.note("(To lend it, run: \(Installation.startCommand))")
            return 0
        }
        guard models != nil else {
            throw CommandError(
                "No node of the swarm has responded yet. This one keeps looking: see bored status.",
                exitCode: 2)
        }
        Console.note("(To use the swarm, run: bored run --join curated)")
        return 0
    }
}

extension LocalComputer {
    /// The second node once it meets a condition. Nil if it doesn't in time, or no node runs.
    func awaitCuratedNode(
        of code: Invitation, atMost time: Interval, where isMet: (RunningNode) -> Bool
    )
        -> RunningNode?
    {
        let end = SystemClock.now() + time
        while isRunning {
            if let node = curated.node, node.swarm == code.swarm, isMet(node) { return node }
            guard SystemClock.now() < end else { break }
            usleep(200_000)
        }
        return nil
    }
}
