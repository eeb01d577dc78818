import Circle
import Diagnosing
import Identity
import JSON
import Membership
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// `bored health`: shows nodes, models and the layers that have too few holders.
enum HealthCommand: Command {
    static let specification = CommandSpecification(
        "health", "show the mesh's nodes, models and layers at risk",
        options: [
            .peers, .swarm, .data,
            .init(.here, .flag, "query the local node, whatever its port and swarm"),
            .init(.watch, .flag, "stay open, and show requests and events as they happen"),
            .init(.all, .flag, "query every node in the swarm, not just one neighborhood"),
            SwarmHealth.option, HealthPage.option,
            .init(
                .wait, .value("SECONDS"), "how long to wait for a first response", standard: "5"),
            .config, .json,
        ],
        notes: [
            "It reaches the verdict of bored status. Outside a home fleet, layers that no idle",
            "node holds are a problem too. With --peer or --join, it judges only that mesh.",
            "exit codes: 0 it is working, 1 something is wrong, 2 no node responded.",
        ])

    static func run(_ given: Settings) throws -> Int32 {
        if given.flag(.swarmWide) || given.isSet(.html) { return try SwarmHealth.run(given) }
        if given.isGuest, given.swarm.isFleet, !given.wantsJSON, !given.flag(.watch) {
            Console.note("(This user sees the fleet only through the API server.)")
            return try StatusCommand.run(given)
        }
        let settings = try resolvingHere(given)
        let view = HealthView(given, of: settings.swarm)
        do { return try show(view, settings) } catch {
            view.noteOwnFaults()
            throw error
        }
    }

    private static func show(_ view: HealthView, _ settings: Settings) throws -> Int32 {
        let contacts =
            try (settings.swarm.isFleet ? settings.ownComputers() : nil)
            ?? settings.bootstrapPeers(try? settings.dataDirectory())
        let isSurvey = settings.flag(.all)
        // If this computer's fleet membership has ended, no node can respond.
        if let membership = try settings.membership(),
            case let status = membership.status(of: nil), status.hasEnded
        {
            throw CommandError(status.sentence + " " + status.remedy, exitCode: 2)
        }
        var session = try settings.joinMesh(
            through: contacts.addresses,
            stateLimit: isSurvey ? Limits.surveyNodeCount : nil, isObserver: true)
        let timeout = try settings.seconds(.wait)
        repeat {
            guard let report = try session.health(within: timeout, isSurvey: isSurvey) else {
                if session.isInterrupted { break }
                throw CommandError(noResponseFrom: contacts, exitCode: 2)
            }
            let sight = try session.sight(report, view.settings)
            let diagnosis = view.diagnosis(seeing: sight)
            if settings.wantsJSON {
                Console.line(report.json.text)
            } else if Console.isScreen, settings.flag(.watch) {
                try view.watch(&session, isSurvey: isSurvey)
                break
            } else if Console.isScreen {
                view.draw(session.loop.node, isSurvey: isSurvey, diagnosis)
            } else {
                let table = view.table(of: sight, session.loop.node)
                Console.out(table + (settings.flag(.watch) ? "\n" : ""))
            }
            guard settings.flag(.watch) else {
                let isServed =
                    try settings.curatedSwarm == nil
                    || isCatalogServed(report, &session, within: timeout)
                try session.leave()
                if settings.wantsJSON || !Console.isScreen { diagnosis.noteFaults() }
                return diagnosis.faults.isEmpty && isServed ? 0 : 1
            }
            try session.wait(for: .seconds(2))
        } while !session.isInterrupted
        try session.leave()
        return 0
    }

    /// Whether some node offers each model of a curated swarm's catalog. Says so if not.
    private static func isCatalogServed(
        _ report: HealthReport, _ session: inout MeshSession, within time: Interval
    ) throws -> Bool {
        try session.wait(atMost: time) { $0.curatedCatalog != nil }
        guard let catalog = session.loop.node.curatedCatalog else {
            throw CommandError(
                "No node of the swarm has sent its catalog yet. See bored status.", exitCode: 2)
        }
        if catalog.isClosed { Console.note("\(CommandError.closedSwarm)") }
        let absent = catalog.models.map(\.manifest).filter { model in
            !report.models.contains { $0.digest == model.digest }
        }
        for model in absent { Console.note("No node serves \(TerminalText.shown(model.name)).") }
        return absent.isEmpty && !catalog.isClosed
    }

    /// The command's options, with `--here` replaced by the local node's address and swarm.
    static func resolvingHere(_ settings: Settings) throws -> Settings {
        guard settings.flag(.here) else { return settings }
        let directory = try settings.dataDirectory()
        let service = settings.mesh.data == nil ? RunningNode.ofInstalledService() : nil
        guard let node = directory.runningNode() ?? service else {
            throw CommandError(
                CommandError.noLocalNode.description,
                exitCode: 2)
        }
        var arguments = ["--data", directory.path, "--swarm", node.swarm.name]
        arguments += ["--peer", node.reachableAddress.description]
        arguments += ["--wait", settings.string(.wait) ?? "5"]
        for name in [OptionName.watch, .all, .json] where settings.flag(name) {
            arguments.append("--\(name)")
        }
        return try Settings(
            specification, arguments: arguments, environment: { _ in nil },
            readFile: SwarmChoice.localFile)
    }
}

/// A count with a pluralized noun, such as `1 node` or `2 nodes`.
func counted(_ count: Int, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}
