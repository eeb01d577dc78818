import Circle
import Generating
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
        notes: ["exit codes: 0 all known models are complete, 1 some are not, 2 no node responded."]
    )

    static func run(_ given: Settings) throws -> Int32 {
        if given.flag(.swarmWide) || given.isSet(.html) { return try SwarmHealth.run(given) }
        let settings = try resolvingHere(given)
        let directory = try? settings.dataDirectory()
        let contacts = try settings.bootstrapPeers(directory)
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
            if settings.wantsJSON {
                Console.line(report.json.text)
            } else if Console.isScreen, settings.flag(.watch) {
                try watch(&session, given, isSurvey: isSurvey)
                break
            } else if Console.isScreen {
                if session.loop.node.isInFleet { _ = try session.takeStock() }
                let surveyed = isSurvey ? session.loop.node.knownStates : nil
                let screen = makeScreen(session.loop.node, surveyed, given)
                let size = FullScreen.size
                // Unlike a watch, this can scroll.
                for line in screen.lines(width: size.width, height: max(size.height - 1, 60)) {
                    Console.line(line.text(.ofOutput))
                }
            } else {
                let table = report.table(
                    names: memberNames(session.loop.node, directory),
                    answeredHere: report.modelsAnsweredHere(given),
                    fleet: session.loop.node.isInFleet
                        ? given.report(on: try session.takeStock()) : nil)
                Console.out(table + (settings.flag(.watch) ? "\n" : ""))
            }
            guard settings.flag(.watch) else {
                let isServed =
                    try settings.curatedSwarm == nil
                    || isCatalogServed(report, &session, within: timeout)
                try session.leave()
                return report.isComplete && isServed ? 0 : 1
            }
            try session.wait(for: .seconds(2))
        } while !session.isInterrupted
        try session.leave()
        return 0
    }

    /// Keeps the screen up to date until the user quits, whichever nodes come and go.
    private static func watch(_ session: inout MeshSession, _ settings: Settings, isSurvey: Bool)
        throws
    {
        if session.loop.node.isInFleet { _ = try session.takeStock() }
        let terminal = try FullScreen()
        defer { terminal.close() }
        var history = MeshHistory()
        while !session.isInterrupted {
            let next = SystemClock.now() + .seconds(1)
            if session.loop.node.isInFleet {
                session.loop.with { $0.askInventories(at: $1, into: &$2) }
            }
            let surveyed = try session.watch(isSurvey: isSurvey)
            var screen = makeScreen(session.loop.node, surveyed, settings)
            history.add(screen.report, at: .now())
            screen.history = history
            terminal.show { [screen] in screen.lines(width: $0, height: $1) }
            try session.wait(for: max(.milliseconds(500), next.since(min(next, SystemClock.now()))))
        }
    }

    /// - Parameter surveyed: The states of the whole swarm, if it was surveyed.
    private static func makeScreen(
        _ node: borrowing Node, _ surveyed: [SignedState]?, _ settings: Settings
    ) -> HealthScreen {
        let report = HealthReport.shown(by: node, surveyed: surveyed)
        let fleet =
            node.isInFleet ? settings.report(on: FleetSnapshot(node, at: SystemClock.now())) : nil
        var screen = HealthScreen(report)
        // In a household, a member is a computer and has that name already.
        if fleet?.snapshot.list == nil {
            screen.memberNames = memberNames(node, try? settings.dataDirectory())
        }
        screen.offlineNames = (fleet?.snapshot.members ?? []).map(\.inventory).filter { member in
            !report.isPartial && !report.nodes.contains { $0.state.id == member.node }
        }.map(\.name)
        for model in fleet?.models ?? [] where !model.isFault {
            let next = model.state == .loading ? "loading" : "the next request loads it"
            screen.restingModels.append(
                .init(
                    model.about.model, name: model.about.name,
                    explanation: model.state == .ready
                        ? "needs no loading" : "not loaded; \(model.obstacle?.reason ?? next)"))
        }
        let answeredHere = report.modelsAnsweredHere(settings)
        screen.restingModels += report.models.filter { answeredHere.contains($0.digest) }.map {
            .init(
                $0.digest, name: $0.name, explanation: "runs on this computer, but not for others")
        }
        screen.findings = findings(report, fleet, resting: screen.restingModels.map(\.digest))
        return screen
    }

    /// The problems at the top of the screen.
    private static func findings(_ report: HealthReport, _ fleet: FleetReport?, resting: [Digest])
        -> [Finding]
    {
        guard !report.nodes.isEmpty else {
            return [
                Finding("mesh", .fault, "No node responds.", "Check the network and the nodes.")
            ]
        }
        let faulty = (fleet?.models ?? []).filter(\.isFault)
        let explained = resting + faulty.map(\.about.model)
        let gaps = report.models.filter { !$0.missing.isEmpty && !explained.contains($0.digest) }
        return faulty.compactMap { model in
            model.obstacle.map {
                Finding("models", .fault, "\(model.about.name) can't run: \($0.reason).", $0.remedy)
            }
        }
            + gaps.map {
                Finding(
                    "models", .fault, "\($0.name) can't run: some layers have no holder.",
                    "Start or resume a node that has room for them.")
            }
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

    /// The fleet member that each connected node joined as, by name or else by ID. Empty unless the
    /// data directory has the fleet's roster.
    private static func memberNames(_ node: borrowing Node, _ directory: DataDirectory?)
        -> [NodeID: String]
    {
        guard let roster = try? directory?.roster() else { return [:] }
        var names: [NodeID: String] = [:]
        for id in node.knownStates.map(\.state.id) {
            guard let member = node.certificate(of: id)?.member else { continue }
            let name = roster.members.first { $0.id == member }?.name ?? ""
            names[id] = name.isEmpty ? member.short : name
        }
        return names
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
