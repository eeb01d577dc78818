import Circle
import Diagnosing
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
            .init(.watch, .flag, "refresh every two seconds"),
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
        let computer = given.isAboutThisComputer(in: settings.swarm) ? RecentCondition(given) : nil
        repeat {
            guard let report = try session.health(within: timeout, isSurvey: isSurvey) else {
                if session.isInterrupted { break }
                let sight = MeshSight(fleet: given.report(on: FleetSnapshot()))
                Diagnosis(of: computer?.current, seeing: sight).noteFaults()
                throw CommandError(noResponseFrom: contacts, exitCode: 2)
            }
            let sight = try session.sight(report, given)
            let diagnosis = Diagnosis(of: computer?.current, seeing: sight, isObserver: true)
            if settings.wantsJSON {
                Console.line(report.json.text)
            } else {
                let table = report.table(
                    names: memberNames(session.loop.node, directory),
                    answeredHere: report.modelsAnsweredHere(given),
                    fleet: session.loop.node.isInFleet ? sight.fleet : nil)
                // Clear the screen and home the cursor so that the table redraws in place.
                let isStill = settings.flag(.watch) && Console.isScreen
                Console.out((isStill ? "\u{1B}[2J\u{1B}[H" : "") + table)
                if settings.flag(.watch), !isStill { Console.out("\n") }
            }
            guard settings.flag(.watch) else {
                let isServed =
                    try settings.curatedSwarm == nil
                    || isCatalogServed(report, &session, within: timeout)
                try session.leave()
                diagnosis.noteFaults()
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

/// Formats the nodes and models of a `bored health` report as a table for the terminal.
extension HealthReport {
    var table: String { table(names: [:]) }

    /// Formats a mesh health report, with a column for fleet member names if any is given.
    ///
    /// - Parameter answeredHere: The incomplete models that this computer runs by itself.
    func table(names: [NodeID: String], answeredHere: Set<Digest> = [], fleet: FleetReport? = nil)
        -> String
    {
        let count = max(nodeCountEstimate, nodes.count)
        var lines = ["nodes seen: \(nodes.count), idle: \(idleCount)"]
        if count > nodes.count { lines[0] += ", about \(count) in the swarm" }
        lines.append("")
        var rows = [["node", "presence", "layers", "requests", "memory", "us/layer", "RTT"]]
        rows += nodes.map(row)
        // Uplink figures do not exist between nodes on the same local network.
        if nodes.contains(where: { $0.uplink != nil }) {
            rows = zip(rows, [["uplink", "loss"]] + nodes.map(uplinkCells)).map { $0 + $1 }
        }
        if !names.isEmpty {
            rows = zip(rows, ["member"] + nodes.map { names[$0.state.id] ?? "-" }).map { $0 + [$1] }
        }
        lines += columns(rows)
        let width = Terminal.columnCount() ?? .max
        lines += [""] + versionLines.flatMap { TextLines.wrap($0, width: width, indent: 2) }
        let hiddenCount = nodes.count { $0.isOpen == false }
        if hiddenCount > 0 {
            let sentence =
                "Behind NAT or a firewall: \(hiddenCount) of these nodes. Peers connect to them "
                + "through a relay first. Run bored presence on such a node for the cause and "
                + "a fix, or bored status in a curated swarm."
            lines += [""] + TextLines.wrap(sentence, width: width, indent: 0)
        }
        for model in models {
            lines.append("")
            lines += describe(model, isAnsweredHere: answeredHere.contains(model.digest), fleet)
                .flatMap { TextLines.wrap($0, width: width, indent: 2) }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// One line for each program version in the mesh, with the nodes that run it.
    private var versionLines: [String] {
        let groups = Dictionary(grouping: nodes) { $0.software?.description ?? "unknown" }
        return groups.sorted { $0.key < $1.key }.map { version, members in
            let names = members.map { $0.name ?? $0.state.id.short }.joined(separator: ", ")
            return "version \(version): \(groups.count == 1 ? "all nodes" : names)"
        }
    }

    private func row(_ line: NodeLine) -> [String] {
        let state = line.state
        let ready = state.holdings.filter { !$0.layers.isEmpty }.map { name($0) }
        let coming = state.pending.filter { !$0.layers.isEmpty }.map { name($0) + " loading" }
        let layers = (ready + coming).joined(separator: ", ")
        return [
            [state.id.short, line.region, line.name ?? ""].filter { !$0.isEmpty }
                .joined(separator: " "),
            state.presence.word, layers.isEmpty ? "-" : layers, "\(state.activeRequestCount)",
            memory(used: state.memoryUsedMebibytes, of: state.memoryMebibytes),
            state.layerMicroseconds == 0 ? "-" : "\(state.layerMicroseconds)",
            line.roundTrip.map { decimal($0.seconds * 1_000, 1) + " ms" } ?? "-",
        ]
    }

    private func uplinkCells(_ line: NodeLine) -> [String] {
        [
            line.uplink.map { LinkText.rate($0.bytesPerSecond) } ?? "-",
            line.uplink?.lossPerMillion.map(LinkText.loss) ?? "-",
        ]
    }

    /// Formats a node's used and total memory in the unit of the total, as in `0.3 of 11.8 GiB`.
    private func memory(used: some BinaryInteger, of whole: some BinaryInteger) -> String {
        let isLarge = whole >= 1_024
        let (unit, digits) = isLarge ? (1_024.0, 1) : (1, 0)
        return decimal(Double(used) / unit, digits) + " of " + decimal(Double(whole) / unit, digits)
            + (isLarge ? " GiB" : " MiB")
    }

    /// Formats the layers that a node holds, prefixed with the model's name if there are several
    /// models.
    private func name(_ holding: Holding) -> String {
        let layers = list(Array(holding.layers.range))
        guard models.count != 1 else { return layers }
        let model = models.first { $0.digest == holding.model }?.name ?? holding.model.short
        return "\(model) \(layers)"
    }

    private func describe(_ model: ModelLine, isAnsweredHere: Bool, _ fleet: FleetReport?)
        -> [String]
    {
        let layerCount = counted(model.holderCounts.count, "layer")
        let title = "\(TerminalText.shown(model.name)) (\(model.digest.short)), \(layerCount):"
        if model.needsNoHolders { return ["\(title) embeds or reranks, and needs no loading"] }
        let listed = fleet?.models.first { $0.about.model == model.digest }
        if let listed, !model.missing.isEmpty, !listed.isFault {
            return [
                "\(title) not loaded; \(listed.obstacle?.reason ?? "the next request loads it")"
            ]
        }
        if isAnsweredHere {
            return [
                "\(title) \(Terminal.styled("answered by this computer", .good)); no idle node "
                    + "offers layers \(list(model.missing)) to other computers"
            ]
        }
        if !model.missing.isEmpty {
            let missing = Terminal.styled("MISSING", .fault)
            return [
                "\(title) \(missing) layers \(list(model.missing)), so the mesh cannot run it"
            ]
        }
        guard !model.atRisk.isEmpty else {
            return [
                "\(title) complete, every layer on at least \(model.holderCounts.min() ?? 0) nodes"
            ]
        }
        // One copy is normal at home.
        if fleet?.snapshot.omittedCount == 0 {
            return ["\(title) complete; with one holder: layers \(list(model.atRisk))"]
        }
        let atRisk = Terminal.styled("at risk", .warning)
        return ["\(title) complete; \(atRisk), with only one holder: layers \(list(model.atRisk))"]
    }

    /// Formats layers as inclusive ranges, such as `0-3, 7`.
    private func list(_ layers: [Int]) -> String {
        var runs: [ClosedRange<Int>] = []
        for layer in layers {
            if let last = runs.last, last.upperBound == layer - 1 {
                runs[runs.count - 1] = last.lowerBound...layer
            } else {
                runs.append(layer...layer)
            }
        }
        return runs.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
            .joined(separator: ", ")
    }
}

/// A count with a pluralized noun, such as `1 node` or `2 nodes`.
func counted(_ count: Int, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}
