import Discovery
import Glibc
import JSON
import Platform
import Primitives
import Store

/// Joins and leaves a curated swarm, with the owner's consent.
enum CuratedMembership {
    static let consentOption = OptionSpecification(
        "yes", .flag, "lend this computer to a curated swarm without being asked")

    static let disclosure = [
        "Strangers' prompts will run on this computer while it is idle. You don't choose them.",
        "It downloads the models that the curator chooses: by default up to 20 GiB, with up to "
            + "10 GiB "
            + "of traffic a day.",
        "Anyone can see this computer's addresses, its speed, and when it is idle, also through "
            + "the "
            + "BitTorrent DHT.",
        "Your models, your other computers and your prompts stay private.",
        "If you send a prompt with --join curated, strangers can read it and its response.",
    ]

    /// Says who can read what, and throws unless the owner agrees.
    static func requireConsent(_ settings: Settings) throws {
        Console.note("Anyone can join a curated swarm.")
        for sentence in disclosure { Console.note("- " + sentence) }
        guard !settings.flag("yes") else { return }
        guard isatty(STDIN_FILENO) == 1 else { throw CommandError("To agree, add --yes.") }
        Console.note("Lend this computer? [y/N]")
        Console.flush()
        guard ["y", "yes"].contains(readLine()?.trimmingSpaces.lowercased()) else {
            throw CommandError("Nothing has changed.")
        }
    }

    /// Throws if the computer is in another curated swarm, and asks its owner if it is in none.
    static func prepare(_ computer: LocalComputer, for swarm: String, _ settings: Settings) throws {
        guard let joined = computer.curated.invitation else { return try requireConsent(settings) }
        guard joined.swarm == swarm else {
            throw CommandError("This computer is in another curated swarm. Run bored leave first.")
        }
    }

    static func join(_ code: Invitation, _ settings: Settings) throws -> Int32 {
        let computer = try LocalComputer(settings)
        let time = settings.isSet("wait") ? try settings.seconds("wait") : .seconds(90)
        try prepare(computer, for: code.swarm, settings)
        try computer.lend(to: code)
        if computer.isRunning { Console.note("(Looking for the swarm.)") }
        let models = computer.awaitCuratedNode(of: code, atMost: time) { !$0.models.isEmpty }?
            .models
        var line = JSONLine()
        line.add("swarm", code.swarm)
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
    /// Returns once the running node has deleted the second node's key and layers.
    func leaveCuratedSwarm() throws {
        try lend(to: nil)
        let end = SystemClock.now() + .seconds(30)
        while isRunning, Files.isDirectory(curated.nodePath), SystemClock.now() < end {
            usleep(100_000)
        }
    }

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
