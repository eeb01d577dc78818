import Discovery
import Glibc
import HTTP
import Identity
import JSON
import MeshNode
import MeshSession
import Networking
import Platform
import Primitives
import Runtime
import Store
import Tensors
import Wire

/// `bored doctor`: diagnoses problems on this machine and suggests fixes.
enum DoctorCommand: Command {
    static let specification = CommandSpecification(
        "doctor", "diagnose problems on this computer and suggest fixes",
        options: [
            .peers, .swarm, .data,
            .init(
                "wait", .value("SECONDS"), "how long to wait for a first response", standard: "5"),
        ] + OptionSpecification.policy + [.config, .json],
        notes: [
            "Checks the data directory, disk, clock, power, load, network, models, gateway and",
            "local node, including the installed service. The output contains no names, addresses,",
            "keys or paths, so it is safe to share.",
            "exit codes: 0 no problems, 1 problems found, 2 no node responded.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let here = Surroundings(settings)
        guard here.directory != nil || here.running != nil else {
            // The underlying error contains the path, so it is not shown.
            let finding = Finding(
                "data folder", .fault, "Cannot be created or used.",
                "Choose a directory that you own with --data. Run bored key to see the exact error."
            )
            print([finding], settings)
            return 1
        }
        let client = try client(settings, here)
        let fleet = Diagnosis.fleet(of: client, node: here.running?.id)
        var mesh = fleet?.isShutOut == true ? MeshCondition() : try look(settings, as: client, here)
        var findings = folder(here, lag: mesh.clockLagMilliseconds)
        if let path = here.node?.path ?? here.directory?.path,
            let fault = Diagnosis.ledger(in: path)
        {
            findings.append(fault)
        }
        let running = here.node.flatMap { $0.askPresence() }
        let report = try running ?? measured(settings, here)
        let isRunning = fleet?.isShutOut == true ? here.running != nil : mesh.place != .none
        if let report { findings += Diagnosis.presence(report, isRunning: isRunning) }
        if let running {
            mesh.isHeld = running.presence != Presence.idle.word
            mesh.isCutOff = running.signals.contains(PresenceReport.cutOffSignal)
        }
        if let fleet { findings.append(fleet.finding) }
        if fleet?.isShutOut != true { findings += Diagnosis.mesh(mesh) }
        if ServiceMembership.isLeftOut(by: settings) {
            findings += ["bored-node", "bored-serve"].filter(Systemd.hasFailed).map(
                Diagnosis.failure)
        }
        findings.append(Diagnosis.gateway(gateway, isInstalled: TargetDirectory.isServiceHere))
        if let store = here.store { findings.append(Diagnosis.store(store.models())) }
        findings += Diagnosis.environment(environmentNames)
        print(findings, settings)
        if !mesh.answers, mesh.place != .none || mesh.hasPeers { return 2 }
        return findings.contains { $0.outcome == .fault } ? 1 : 0
    }

    /// What `bored doctor` examines: this user's data directory and the local node, which may be
    /// the installed service's.
    private struct Surroundings {
        var directory: DataDirectory?
        /// The client for the control socket of the node that runs on this machine.
        var node: ControlClient?
        var running: RunningNode?
        /// The running node's model directory, or the service's, which is readable even by users
        /// who cannot query its node.
        private let modelsPath: String

        init(_ settings: Settings) {
            directory = try? settings.dataDirectory()
            if let directory, let own = directory.runningNode() {
                (node, running) = (ControlClient(path: directory.path), own)
                modelsPath = directory.path + "/models"
                return
            }
            let other = settings.string("data").map { ControlClient(path: $0) } ?? .service
            modelsPath = other.path + "/models"
            running = other.runningNode()
            node = running == nil ? nil : other
        }

        /// The node's model store, or this user's if the node's is missing or unreadable.
        var store: ModelStore? {
            // The C string outlives the call.
            if unsafe access(modelsPath, R_OK | X_OK) == 0 { return ModelStore(path: modelsPath) }
            return directory.map { ModelStore(in: $0) }
        }
    }

    /// Checks this user's data directory, and returns the results for `bored doctor` to print.
    private static func folder(_ here: Surroundings, lag: UInt64) -> [Finding] {
        let wall = wallMilliseconds()
        guard let directory = here.directory else {
            return [
                Finding("data folder", .good, "Belongs to another user, whose node is running."),
                Diagnosis.clock(wall: wall, noted: 0, lag: lag),
            ]
        }
        let noted = directory.firstSequence(wallMilliseconds: wall)
        return Diagnosis.data(directory.condition())
            + [Diagnosis.clock(wall: wall, noted: noted, lag: lag)]
    }

    private static func measured(_ settings: Settings, _ here: Surroundings) throws
        -> PresenceReport?
    {
        let policy = try settings.presence()
        return here.directory.map { PresenceReport.measure(policy, $0) }
    }

    /// What is listening on the API server's default port, found by probing it.
    private static var gateway: GatewayCondition {
        let address = PeerAddress(127, 0, 0, 1, port: 7777)
        let answer = HTTPProbe.get("/health", at: address, patience: .seconds(1))
        return answer.map { $0.contains("\"status\":\"ok\"") ? .answers : .other } ?? .none
    }

    private static func print(_ findings: [Finding], _ settings: Settings) {
        Console.out(settings.wantsJSON ? json(findings) : text(findings))
    }

    // MARK: Probing

    /// The names of the set environment variables that configure any command.
    private static var environmentNames: [String] {
        let options = Program.specifications.flatMap(\.options)
        return Set(options.map(\.environmentName)).sorted().filter { name in
            environmentValue(name)?.isEmpty == false
        }
    }

    /// The options with which `bored doctor` joins the local node's swarm, or that of `--peer`.
    private static func client(_ settings: Settings, _ here: Surroundings) throws -> Settings {
        guard settings.list("peer").isEmpty, let swarm = here.running?.swarm,
            try swarm != settings.swarmName()
        else { return settings }
        return try Settings.visiting(swarm, from: settings.string("data"))
    }

    /// The number of models that the local node should serve, but that are neither stored here nor
    /// held by a known node.
    private static func unknownModelCount(_ report: HealthReport, _ here: Surroundings) -> Int {
        (here.running?.models ?? []).count { name in
            (try? here.store?.model(named: name)) == nil
                && !report.models.contains { model in
                    model.name.lowercased() == name.lowercased()
                        || model.digest.description.hasPrefix(name.lowercased())
                }
        }
    }

    /// Observes the state of the mesh by querying the local node, or the nodes given with `--peer`.
    private static func look(_ settings: Settings, as client: Settings, _ here: Surroundings) throws
        -> MeshCondition
    {
        let names = try settings.contactNames()
        var mesh = MeshCondition()
        mesh.hasPeers = !names.isEmpty
        var contacts = names.flatMap { (try? $0.addresses()) ?? [] }
        if let running = here.running {
            mesh.place = .folder
            if names.isEmpty { contacts = [running.reachableAddress] }
        } else if settings.string("data") == nil,
            // Finds the service's node for users who cannot read its directory.
            let usual = PeerSearch(swarm: try settings.swarmName(), directory: nil).localNode
        {
            mesh.place = .port
            if names.isEmpty { contacts = [usual] }
        } else {
            mesh.place = .none
        }
        mesh.answers = false
        guard !contacts.isEmpty else { return mesh }
        mesh.isInvited = client.joined()?.addresses.isEmpty == false
        mesh.isFleet = Fleet(swarm: try client.swarmName()) != nil
        var session = try client.joinMesh(through: contacts, isObserver: true)
        let report = try session.health(within: try settings.seconds("wait"))
        if let report {
            mesh.answers = true
            mesh.unknownModelCount = unknownModelCount(report, here)
            mesh.ownModelCount = report.modelsAnsweredHere(settings).count
            take(report, session.loop.node.knownStates, own: here.running?.id, into: &mesh)
        }
        try session.leave()
        return mesh
    }

    private static func take(
        _ report: HealthReport, _ states: [SignedState], own known: NodeID?,
        into mesh: inout MeshCondition
    ) {
        let usual = mesh.place == .port ? ControlClient.addresses(port: 7777) : []
        let own =
            known
            ?? states.first { $0.record.addresses.contains(where: usual.contains) }?.state.id
        let others = report.nodes.filter { $0.state.id != own }
        // A fallback for users who cannot query the node directly.
        let asked = report.nodes.filter { own == nil || $0.state.id == own }
        mesh.isHeld = asked.allSatisfy { $0.state.presence != .idle }
        mesh.otherCount = others.count
        mesh.reachedCount = others.count { $0.roundTrip != nil }
        mesh.modelCount = report.models.count
        mesh.incompleteModelCount = report.models.count { !$0.missing.isEmpty }
        let record = states.first { $0.state.id == own }?.record
        mesh.addresses = record?.addresses ?? []
        mesh.reach = record?.reach
        // A state's sequence number starts at its signer's clock and never runs ahead of that
        // clock.
        let times = states.filter { $0.state.id != own }.map(\.state.sequence).sorted()
        let (median, wall) = (times.isEmpty ? 0 : times[times.count / 2], wallMilliseconds())
        mesh.clockLagMilliseconds = median > wall ? median - wall : 0
    }

    // MARK: Output

    private static var system: String {
        let memory = size(MachineMemory.byteCount)
        return "bored \(Program.version) on \(MachineDescription.text), \(KernelLevel.detected), "
            + "\(counted(MachineCPUs.count, "CPU")), \(memory) of memory"
    }

    static func text(_ findings: [Finding]) -> String {
        let marks: [Finding.Outcome: String] = [.good: "ok", .hint: "hint", .fault: "FAULT"]
        let width = Terminal.columnCount() ?? .max
        var lines = TextLines.wrap(system, width: width) + [""]
        for (line, finding) in zip(
            columns(findings.map { [marks[$0.outcome] ?? "", $0.subject, $0.sentence] }), findings)
        {
            lines.append(line)
            guard !finding.remedy.isEmpty else { continue }
            lines += TextLines.wrap("       " + finding.remedy, width: width)
        }
        let count = findings.count { $0.outcome == .fault }
        let sum = count == 1 ? "1 problem found." : "\(count) problems found."
        lines += ["", count == 0 ? "No problems found." : sum]
        return lines.joined(separator: "\n") + "\n"
    }

    static func json(_ findings: [Finding]) -> String {
        var line = JSONLine()
        line.add("system", system)
        line.add("faultCount", findings.count { $0.outcome == .fault })
        line.add(
            "findings",
            findings.map { finding in
                var object = JSONLine()
                object.add("subject", finding.subject)
                object.add("outcome", finding.outcome.rawValue)
                object.add("sentence", finding.sentence)
                object.add("remedy", finding.remedy)
                return object
            })
        return line.text + "\n"
    }
}
