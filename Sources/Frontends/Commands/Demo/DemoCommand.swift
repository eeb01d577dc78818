import Chats
import Generating
import Glibc
import Identity
import JSON
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Store
import Tensors
import TextGeneration
import Transformers
import Wire

/// `bored demo`: starts nodes on this machine and compares their output with a single process's.
enum DemoCommand: Command {
    static let specification = CommandSpecification(
        "demo", "run a prompt across five nodes on this machine",
        options: [
            .init(.nodes, .value("N"), "number of nodes (default: 5, or 8 with --commute)"),
            .init(.layers, .value("N"), "maximum layers per node", standard: "2"),
            .init(
                .text, .value("TEXT"),
                "prompt (default: What is a mesh?, or Tell me a story with --commute)"),
            .init(.seed, .value("S"), "sampling seed", standard: "7"),
            .init(.commute, .flag, "make nodes leave and join during generation"),
            .init(.texts, .value("N"), "with --commute, number of responses", standard: "3"),
            .init(
                .pace, .value("MS"), "with --commute, time per token", standard: "45"),
            .config, .json,
        ],
        notes: ["exit codes: 0 the output matches a single machine's, 1 it differs."])

    static func run(_ settings: Settings) throws -> Int32 {
        if settings.flag(.commute) { return try CommuteDemo.run(settings) }
        let nodeCount = try settings.integer(.nodes, in: 1...64) ?? 5
        let layers = try settings.integer(.layers, in: 1...Limits.layerCount) ?? 2
        let place = try TemporaryDirectory(prefix: "bored-demo")
        let fleet = DemoNodes(directory: place.path, swarm: "demo-\(getpid())", layers: layers)
        defer { fleet.stop() }
        say(
            settings,
            "Starting \(counted(nodeCount, "node")) on this computer, each with up to "
                + "\(counted(layers, "layer"))."
        )
        let start = SystemClock.now()
        try fleet.start(count: nodeCount)
        let first = try fleet.address()
        let client = try fleet.clientSettings(settings, text: "What is a mesh?", peer: first)
        let report = try waitUntilCovered(client, fleet, first, holderCount: 1)
        let covered = SystemClock.now().since(start).seconds
        say(settings, "Every layer is covered after \(decimal(covered, 1)) s:\n")
        if !settings.wantsJSON { Console.out(report.table) }
        return try answer(settings, client, fleet, first, coveredSeconds: covered)
    }

    private static func say(_ settings: Settings, _ text: String) {
        if !settings.wantsJSON { Console.sentence(text) }
    }

    private static func hasSettled(_ node: HealthReport.NodeLine) -> Bool {
        node.state.holdings.contains { !$0.layers.isEmpty }
            && node.state.pending.allSatisfy(\.layers.isEmpty)
    }

    /// Waits until every node of a demo has loaded its layers, and every layer is on at least
    /// `holderCount` of them.
    static func waitUntilCovered(
        _ client: Settings, _ fleet: DemoNodes, _ address: PeerAddress, holderCount: Int
    ) throws -> HealthReport {
        let nodeCount = fleet.members.count
        var session = try client.joinMesh(through: [address])
        let deadline = SystemClock.now() + .seconds(60)
        var report: HealthReport?
        while SystemClock.now() < deadline, !session.isInterrupted {
            report = try session.health(within: .milliseconds(300))
            let isCovered = report?.models.allSatisfy { model in
                model.holderCounts.allSatisfy { $0 >= holderCount }
            }
            if let report, isCovered == true, !report.models.isEmpty,
                report.nodes.count(where: hasSettled) >= nodeCount
            {
                try session.leave()
                return report
            }
            session.join(through: [address])
        }
        throw CommandError(
            "The nodes did not cover all layers within 60 s. Their last log "
                + "lines:\n\(fleet.lastWords)")
    }

    private static func answer(
        _ settings: Settings, _ client: Settings, _ fleet: DemoNodes, _ address: PeerAddress,
        coveredSeconds: Double
    ) throws -> Int32 {
        let directory = try client.dataDirectory()
        let store = ModelStore(in: directory)
        try EmbeddedModel.add(to: store, keys: try directory.keys())
        let peers = BootstrapPeers(addresses: [address], swarm: .open(fleet.swarm))
        let mesh = try PromptClient(client, as: ClientIdentity(), peers: peers) {
            ($0.session.timeout, $0.session.announcesReaders) = (.seconds(20), false)
        }
        defer { mesh.leave() }
        let request = try DemoRequest.make(
            client.operands[0], seed: client.seed(.seed) ?? 7, tokenCount: 200)
        say(settings, "\nprompt> \(client.operands[0])\n")
        let printer = AnswerPrinter(settings)
        let overMesh = try mesh.respond(to: request) { update in
            if case .text(_, let text, _) = update { printer.tell(text) }
            if case .chain(.opened(let seats)) = update { show(seats, settings) }
        }
        let alone = try DemoRequest.responder(in: store).respond(to: request, pool: SerialFor())
        return conclude(settings, overMesh, alone, coveredSeconds: coveredSeconds)
    }

    private static func show(_ seats: [ChainStatus.Stage], _ settings: Settings) {
        let stages = seats.map { "\($0.node.short) runs layers \($0.layers.inclusiveText)" }
        say(settings, "(chain: \(stages.joined(separator: ", then ")))")
    }

    private static func conclude(
        _ settings: Settings, _ overMesh: Answer, _ alone: Answer, coveredSeconds: Double
    ) -> Int32 {
        let isEqual = overMesh.ids == alone.ids && overMesh.text == alone.text
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("text", overMesh.text)
            line.add("equal", isEqual)
            line.add("coveredSeconds", coveredSeconds)
            line.add("tokensPerSecond", overMesh.stats.tokensPerSecond)
            line.add("aloneTokensPerSecond", alone.stats.tokensPerSecond)
            line.add("stages", overMesh.chain.count)
            Console.line(line.text)
        } else {
            say(
                settings,
                "\n\n\(counted(overMesh.ids.count, "token")) from a chain of "
                    + "\(counted(overMesh.chain.count, "node")) at "
                    + "\(decimal(overMesh.stats.tokensPerSecond, 0)) tokens/s (single process: "
                    + "\(decimal(alone.stats.tokensPerSecond, 0)) tokens/s).")
            if DebugBuild.isRunning { say(settings, DebugBuild.warning) }
            say(
                settings,
                isEqual
                    ? "A single machine generates the same text, token for token."
                    : Terminal.styled(
                        "MISMATCH: a single machine generates different text:", .fault)
                        + " \(alone.text)")
        }
        return isEqual ? 0 : 1
    }
}

/// Starts and stops the local node processes of a demo.
final class DemoNodes {
    /// One node process of a demo, numbered from 1 in start order.
    final class Member {
        let number: Int
        let data: DataDirectory
        fileprivate let process: ChildProcess
        /// The node's ID, cached so that it remains available after the node exits.
        private var found: NodeID?

        fileprivate init(number: Int, data: DataDirectory, process: ChildProcess) {
            self.number = number
            self.data = data
            self.process = process
        }

        var id: NodeID? {
            found = found ?? data.runningNode()?.id
            return found
        }
    }

    let directory: String
    let swarm: String
    let layers: Int
    private(set) var members: [Member] = []
    private var ended: [Member] = []
    private var startCount = 0

    init(directory: String, swarm: String, layers: Int) {
        self.directory = directory
        self.swarm = swarm
        self.layers = layers
    }

    /// Starts a number of node processes for a demo. Each after the first bootstraps from a running
    /// one.
    func start(count: Int) throws {
        for _ in 0..<count { try start() }
    }

    @discardableResult
    func start() throws -> Member {
        let path = "\(directory)/node\(startCount + 1)"
        var arguments = [
            "node", "--listen", "127.0.0.1:0", "--swarm", swarm, "--data", path, "--layers",
            String(layers), "--threads", "1",
            // The nodes share this machine, so each would otherwise yield to the others' CPU load.
            "--run", "always",
        ]
        if !members.isEmpty { arguments += ["--peer", try address().description] }
        startCount += 1
        let process = try ChildProcess(
            path: ChildProcess.ownPath, arguments: arguments, log: path + ".log")
        let member = Member(
            number: startCount, data: try DataDirectory(path), process: process)
        members.append(member)
        return member
    }

    /// Waits until any of a demo's nodes is running, and returns its address for bootstrapping.
    func address() throws -> PeerAddress {
        let deadline = SystemClock.now() + .seconds(20)
        while SystemClock.now() < deadline {
            for member in members {
                if let node = member.data.runningNode() { return node.address }
            }
            usleep(5_000)
        }
        throw CommandError("No node started. Their last log lines:\n\(lastWords)")
    }

    /// The last log lines of up to three of a demo's nodes, for an error message.
    var lastWords: String {
        members.prefix(3).map { member in
            let bytes = (try? FileBytes.read(member.data.path + ".log")) ?? []
            let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").suffix(3)
            return lines.map { "  node \(member.number): \($0)" }.joined(separator: "\n")
        }.joined(separator: "\n")
    }

    /// The `bored prompt` settings for a client of a demo's nodes.
    func clientSettings(_ settings: Settings, text: String, peer: PeerAddress) throws -> Settings {
        try Settings(
            PromptCommand.specification,
            arguments: [
                settings.string(.text) ?? text, "--peer", peer.description, "--swarm", swarm,
                "--data", directory + "/client", "--stats", "--seed",
                settings.string(.seed) ?? "7",
            ], environment: { _ in nil }, readFile: { _ in nil })
    }

    /// The demo's node process with a given node ID, whether running or stopped.
    func member(_ id: NodeID) -> Member? { (members + ended).first { $0.id == id } }

    /// Stops a node gracefully (SIGTERM) or abruptly (SIGKILL).
    func end(_ member: Member, isSudden: Bool) {
        isSudden ? member.process.kill() : member.process.terminate()
        members.removeAll { $0 === member }
        ended.append(member)
    }

    /// Sends SIGTERM to all of a demo's node processes, and waits for them to exit.
    func stop() {
        for member in members { member.process.terminate() }
        for member in members + ended { member.process.wait() }
        members = []
        ended = []
    }
}
