import APIServer
import Circle
import Discovery
import Glibc
import HTTP
import Identity
import Membership
import MeshNode
import MeshSession
import Networking
import Platform
import Presence
import Primitives
import Runtime
import Sensors
import Store
import Wire
import Workloads

/// Examines this computer and its view of the mesh, for `bored doctor` and `bored status`.
struct Checkup {
    var findings: [Finding]
    /// Whether a node should have responded, and none did.
    var isUnanswered = false
    var isInFleet = false
    /// Whether this computer is off its household's list, which explains why it is alone.
    var isDelisted = false
    var fleet = FleetSnapshot()

    /// - Parameter hashesModels: Whether to read every stored piece, which can take minutes.
    static func run(_ settings: Settings, hashesModels: Bool = false) throws -> Checkup {
        let here = Surroundings(settings)
        guard here.directory != nil || here.running != nil else {
            // The underlying error contains the path, so it is not shown.
            let finding = Finding(
                "data folder", .fault, "Cannot be created or used.",
                "Choose a directory that you own with --data. Run bored key to see the exact error."
            )
            return Checkup(findings: [finding])
        }
        let client = try client(settings, here)
        let fleet = Diagnosis.fleet(of: client, node: here.running?.id)
        var snapshot = FleetSnapshot()
        var mesh =
            fleet?.isShutOut == true
            ? MeshCondition() : try look(settings, as: client, here, &snapshot)
        var findings = folder(here, lag: mesh.clockLagMilliseconds)
        if let path = here.node?.path ?? here.directory?.path,
            let fault = Diagnosis.ledger(in: path)
        {
            findings.append(fault)
        }
        let running = here.node.flatMap { $0.askPresence() }
        let report =
            try running ?? (settings.command.option(.run) == nil ? nil : measured(settings, here))
        let isRunning = fleet?.isShutOut == true ? here.running != nil : mesh.place != .none
        let own = snapshot.members.first { $0.inventory.node == here.running?.id }
        let servesFleet = own?.state?.isWorking == true
        if let report, here.running?.isClosed != true {
            findings += Diagnosis.presence(report, isRunning: isRunning, servesFleet: servesFleet)
        }
        if let running {
            mesh.isHeld = running.presence != Presence.idle.word && !servesFleet
            mesh.isCutOff = running.signals.contains(PresenceReport.cutOffSignal)
            mesh.wasDialedLocally = running.signals.contains(PresenceReport.dialedSignal)
        }
        findings += activity(running, here)
        if let fleet { findings.append(fleet.finding) }
        let isDelisted = (try? client.membership())?.status(of: here.running?.id) == .delisted
        if fleet?.isShutOut != true, !isDelisted { findings += Diagnosis.mesh(mesh) }
        if settings.isBesideService, here.directory?.runningNode() == nil {
            findings += ["bored-node", "bored-serve"].compactMap(Diagnosis.service)
            if let swarm = RunningNode.ofInstalledService()?.swarm, !swarm.isFleet,
                settings.swarm.isFleet,
                here.running?.warnings.contains(where: AccessPatrol.isFault) != true
            {
                findings.append(Diagnosis.servicesOutsideFleet)
            }
        }
        let isOut = isDelisted || fleet?.isShutOut == true && !settings.isGuest
        findings += warnings(here).filter { !isOut || $0.subject != "local network" }
        findings += accessFaults(here) + storeFaults(here, own) + Diagnosis.cpu()
        findings.append(Diagnosis.gateway(gateway, isInstalled: Installation.isPresent))
        findings += server(here)
        if let command = here.running?.closeCommand {
            findings.append(.undecided(closing: command))
        }
        if let store = here.store {
            findings += Diagnosis.damage(in: store, hashes: hashesModels)
            findings.append(Diagnosis.store(store.models()))
        }
        findings += Diagnosis.environment(environmentNames)
        let isUnanswered = !mesh.answers && (mesh.place != .none || mesh.hasPeers)
        return Checkup(
            findings: findings, isUnanswered: isUnanswered, isInFleet: fleet != nil,
            isDelisted: isDelisted, fleet: snapshot
        )
    }

    private static func warnings(_ here: Surroundings) -> [Finding] {
        // The job sandbox may have been installed since the node started.
        (here.running?.warnings ?? []).filter {
            $0.subject != "jobs" || WebAssemblyWorkload.missingRuntime != nil
        }.map {
            let isFault = $0 == CuratedNodeSupervisor.failure || AccessPatrol.isFault($0)
            return Finding($0.subject, isFault ? .fault : .hint, $0.sentence, $0.remedy)
        }
    }

    /// Who has the API server's keys, and which of their files are damaged.
    private static func server(_ here: Surroundings) -> [Finding] {
        guard let path = here.node?.path ?? here.directory?.path else { return [] }
        let isOthers = Files.owner(of: path)?.user != geteuid()
        let report = isOthers ? here.node?.askServerFaults() : nil
        let faults = (report.flatMap(ServerFault.all) ?? ServerFault.all(in: path)).map {
            Finding($0.subject, .fault, $0.sentence, $0.remedy)
        }
        let sharing = Finding(
            "web UI", .hint, "Shared with the devices that have its key.",
            "To end that, run bored page --unshare.")
        let isShared =
            Files.stamp(path + "/phone-key") != nil
            && !faults.contains { $0.subject == sharing.subject }
        return faults + (isShared ? [sharing] : [])
    }

    /// The damaged access files of this user's data directory that no node has reported.
    private static func accessFaults(_ here: Surroundings) -> [Finding] {
        guard let directory = here.directory else { return [] }
        let reported = here.running?.warnings.map(\.sentence) ?? []
        var findings = AccessAudit(of: directory.path).faults
            .filter { !reported.contains($0.sentence) }.map {
                Finding(
                    AccessFault.subject, $0.effect == .none ? .hint : .fault, $0.sentence, $0.remedy
                )
            }
        do { _ = try directory.roster() } catch {
            findings.append(
                Finding(
                    AccessFault.subject, .fault,
                    "The file fleet/roster, which has the fleet's key, is damaged.",
                    "Restore it with bored fleet restore. A home fleet also works without it."))
        }
        return findings
    }

    /// The node's tensor-parallel groups and disk cache. Without a node, commands keep a cache.
    private static func activity(_ report: PresenceReport?, _ here: Surroundings) -> [Finding] {
        let subject = PresenceReport.cacheSignal
        let sentence =
            report?.signals.first { $0.name == subject }?.value
            ?? here.directory.flatMap { DiskCache(in: $0).sentence }
        let groups = report?.signals.filter { $0.name == PresenceReport.groupSignal } ?? []
        return groups.map { Finding("this node", .good, $0.value) }
            + (sentence.map { [Finding(subject, .good, $0)] } ?? [])
    }

    private static func storeFaults(_ here: Surroundings, _ own: FleetSnapshot.Member?) -> [Finding]
    {
        // The node has a sandbox of its own, and other users need no write access.
        let path = here.modelsPath
        let failure = ModelStore(path: path).writeFailure
        if own?.inventory.isWritable == false || failure.map({ $0.code != EACCES }) == true {
            let isGone = Files.linkTarget(path) != nil && !Files.isDirectory(path)
            let sentence =
                isGone ? "The disk that it was moved to is missing." : "Can't be written."
            return [Finding("model store", .fault, sentence, ModelStore.writeRemedy)]
        }
        guard own?.isDiskFull == true else { return [] }
        let remedy = "Use bored model remove, or bored model move DIR."
        return [Finding("model store", .fault, "Its disk is full.", remedy)]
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
        let modelsPath: String

        init(_ settings: Settings) {
            directory = try? settings.dataDirectory()
            if let directory, let own = directory.runningNode() {
                (node, running) = (ControlClient(path: directory.path), own)
                modelsPath = ModelStore(in: directory).path
                return
            }
            let other = settings.mesh.data.map { ControlClient(path: $0) } ?? .service
            modelsPath = other.path + "/models"
            running = other.runningNode()
            node = running == nil ? nil : other
            running = running ?? directory.flatMap(settings.askedNode)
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
        guard settings.mesh.peers.isEmpty, let swarm = here.running?.swarm,
            swarm != settings.swarm
        else { return settings }
        return try Settings.visiting(swarm, from: settings.mesh.data)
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
    private static func look(
        _ settings: Settings, as client: Settings, _ here: Surroundings,
        _ fleet: inout FleetSnapshot
    ) throws
        -> MeshCondition
    {
        let names = try settings.contactNames()
        var mesh = MeshCondition()
        mesh.hasPeers = !names.isEmpty
        var contacts = names.flatMap { (try? $0.addresses()) ?? [] }
        if let running = here.running {
            mesh.place = .folder
            if names.isEmpty { contacts = [running.reachableAddress] }
        } else if settings.mesh.data == nil,
            // Finds the service's node for users who cannot read its directory.
            let usual = PeerSearch(swarm: settings.swarm, directory: nil).localNode
        {
            mesh.place = .port
            if names.isEmpty { contacts = [usual] }
        } else {
            mesh.place = .none
        }
        mesh.answers = false
        guard !contacts.isEmpty else { return mesh }
        mesh.isFleet = client.swarm.isFleet
        var session = try client.joinMesh(through: contacts, isObserver: true)
        let report = try session.health(within: try settings.seconds(.wait))
        // The last computer of a household has nobody to look for.
        let admission = session.loop.node.admission
        let isLast = admission?.members?.current.count == 1 && admission?.isNewcomer == false
        mesh.isInvited = client.mesh.code?.addresses.isEmpty == false && !isLast
        mesh.isClosed = here.running?.isClosed == true
        if let report {
            mesh.answers = true
            mesh.unknownModelCount = unknownModelCount(report, here)
            mesh.ownModelCount = report.modelsAnsweredHere(settings).count
            take(report, session.loop.node.knownStates, own: here.running?.id, into: &mesh)
            fleet = try session.takeStock()
            let models = settings.report(on: fleet).models
            mesh.offlineCount = fleet.members.count { $0.state == nil }
            if mesh.isFleet {
                mesh.modelCount = models.count
                mesh.incompleteModelCount = models.count(where: \.isFault)
                mesh.ownModelCount = 0
            }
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
        mesh.guestNetwork = GuestNetwork.current
        mesh.isConfined = GuestNetwork.confining(mesh.addresses) != nil
        // A state's sequence number starts at its signer's clock and never runs ahead of that
        // clock.
        let times = states.filter { $0.state.id != own }.map(\.state.sequence).sorted()
        let (median, wall) = (times.isEmpty ? 0 : times[times.count / 2], wallMilliseconds())
        mesh.clockLagMilliseconds = median > wall ? median - wall : 0
    }

}
