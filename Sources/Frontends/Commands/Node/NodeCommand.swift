import APIServer
import Circle
import Discovery
import Glibc
import Identity
import Ledger
import Mailboxes
import Membership
import MeshNode
import MeshSession
import ModelManagement
import Networking
import Pieces
import Platform
import Primitives
import Runtime
import Sensors
import Store
import Wire

/// `bored node`: runs a node of the mesh on this computer.
enum NodeCommand: Command {
    static func run(_ settings: Settings) throws -> Int32 {
        if settings.curatedSwarm != nil { return try CuratedNode.run(settings) }
        // Parse addresses first, so that an invalid one fails before anything starts.
        var contacts = ContactSearch(try settings.contactNames())
        let directory = try settings.dataDirectory()
        var mainline = try MainlineAccess(settings, in: directory)
        let lock = try directory.lock()
        let metrics = try metricsServer(settings, directory)
        defer { metrics?.finish() }
        try settings.mesh.enlist(directory)
        let keys = try directory.keys()
        if directory.path == Installation.path { try serveUsers(settings, directory, keys) }
        let log = NodeLog(isJSON: settings.wantsJSON, swarm: settings.swarm)
        let shared = try SharedData(settings, log: log)
        let store = shared?.store(of: directory) ?? ModelStore(visibleIn: directory)
        try? store.removeUnused(olderThan: Limits.depositLifetime)
        let startedAt = SystemClock.now()
        let first = directory.firstSequence(wallMilliseconds: wallMilliseconds())
        func sequence() -> UInt64 { first + SystemClock.now().since(startedAt).milliseconds }
        defer { try? directory.noteSequence(sequence(), wallMilliseconds: wallMilliseconds()) }
        var given = try loopSettings(settings, directory, firstSequence: first, log: log)
        try settings.addMembership(to: &given, for: keys.id)
        try settings.addCircle(to: &given, ofNodeIn: directory, sharing: shared?.circleSecret)
        var access = AccessPatrol(settings, in: directory, keys: keys, log: log)
        given.node.awaitsPolicy = access.hasLostPolicy
        given.openLedger = LedgerWriter.open
        let swarmSwitch = addControlRequests(to: &given, settings, directory)
        try directory.noteSequence(first, wallMilliseconds: wallMilliseconds())
        var loop = try start(keys: keys, given, store: store)
        swarmSwitch.wake(with: loop.doorbell)
        try loop.watchSignals()
        var running = describe(loop, settings, directory)
        try directory.announce(running, holding: lock)
        try announce(loop, settings, in: log)
        if let metrics { announce(metrics, in: log) }
        running.warnings = try settings.unmetLimits(store: store) + settings.jobWarnings()
        for warning in running.warnings { announce(warning, in: log) }
        running.models = try addModels(settings, keys: keys, store: store, log: log, loop: &loop)
        restoreCircle(of: settings.swarm, key: given.node.circle.key, from: directory, &loop)
        var notice = NodeNotice(running, settings, in: directory)
        notice.update(loop.node, holding: lock)

        let local = running.isClosed ? nil : localNetwork(settings, log: log, loop)
        let curated = try CuratedNodeSupervisor(settings, of: running, in: directory, log: log)
        defer { curated.finish() }
        curated.advance(beside: &loop)
        if !running.isClosed { loop.with { $0.meet(directory.keptPeers(), at: $1, into: &$2) } }
        let hub = repairFetcher(into: directory)
        var sleep = SleepWatch(settings, log: log)
        try serve(
            &contacts, &mainline, local, log: log, metrics: metrics, until: swarmSwitch, loop: &loop
        ) { events, loop in
            curated.advance(beside: &loop)
            if let failure = hub.advance(&loop) { log.write("hub", failure) }
            if !swarmSwitch.isDue { access.advance(loop, running) }
            sleep.advance(&loop)
            notice.note(curated: curated.report, access, sleep, holding: lock)
            notice.note(local?.problem, of: loop.node, in: log, holding: lock)
            notice.follow(loop.node, after: events, in: log, holding: lock)
            for case .keepSeeds(let records) in events {
                try? directory.keep(peers: records)
                try? directory.noteSequence(sequence(), wallMilliseconds: wallMilliseconds())
            }
        }
        sleep.finish()
        try leave(&loop, local, log: log)
        directory.withdraw(holding: lock)
        return try finish(loop)
    }

    /// A node that nobody has told to stop has left its swarm for another, and starts again.
    private static func finish(_ loop: consuming NodeLoop) throws -> Int32 {
        let isStopped = loop.isSignalled
        loop.finish()
        guard isStopped else { throw Restart() }
        return 0
    }

    /// Says how the control socket answers the requests that the runtime can't.
    private static func addControlRequests(
        to given: inout NodeLoopSettings, _ settings: Settings, _ directory: DataDirectory
    ) -> SwarmSwitch {
        let swarmSwitch = SwarmSwitch(
            in: directory, fixingOption: fixingOption(settings, directory),
            isLentByOption: settings.mesh.lentTo != nil)
        given.presence?.changeSwarm = { try swarmSwitch.request($0) }
        given.presence?.serverFaults = { [path = directory.path] in ServerFault.report(on: path) }
        return swarmSwitch
    }

    private static func repairFetcher(into directory: DataDirectory) -> HubFetcher {
        HubFetcher(into: directory, folder: "repairs", environment: CuratedNodeOptions.environment)
    }

    private static func restoreCircle(
        of swarm: Swarm, key: CircleKey?, from directory: DataDirectory, _ loop: inout NodeLoop
    ) {
        let models = directory.sharedModels(inSwarm: swarm, key: key)
        // Deletions that were ordered while this computer was out must not reach the fleet.
        if loop.node.admission?.isNewcomer == true {
            try? directory.keep(InventoryTable(circle: models.circle))
        }
        loop.restoreCircle(models)
    }

    private static func describe(
        _ loop: borrowing NodeLoop, _ settings: Settings, _ directory: DataDirectory
    ) -> RunningNode {
        var running = RunningNode(
            address: loop.address, processID: Int(getpid()), swarm: settings.swarm, id: loop.node.id
        )
        running.hasChosenMesh = settings.hasChosenMesh
        running.isClosed = settings.isClosed(directory)
        running.hasLiveBudget = loop.node.settings.memoryBudget != nil
        running.fixingOption = fixingOption(settings, directory)
        return running
    }

    /// The option that keeps commands from moving the node to another swarm.
    private static func fixingOption(_ settings: Settings, _ directory: DataDirectory) -> String? {
        if settings.isSet(.swarm) { return "swarm" }
        if settings.isSet(.fleet) { return "fleet" }
        if settings.mesh.givenCode != nil { return "join" }
        // Only the installed service's group are the computer's owners.
        return settings.isSet(.group) && directory.path != Installation.path ? "group" : nil
    }

    private static func metricsServer(_ settings: Settings, _ directory: DataDirectory) throws
        -> MetricsServer?
    {
        try settings.metricsAddress().map { address in
            try MetricsServer(
                at: address, of: ControlClient(path: directory.path), price: try settings.price())
        }
    }

    private static func leave(_ loop: inout NodeLoop, _ local: LocalNetwork?, log: NodeLog) throws {
        log.write("leaving", "node \(loop.node.id.short)")
        local?.finish()
        let names = loop.node.names
        try loop.leave { event in
            if case .note(let note) = event { log.write(note, names: names) }
        }
    }

    /// Gives this computer's users what their commands need of the installed service. On a full
    /// disk the node runs without that.
    private static func serveUsers(
        _ settings: Settings, _ directory: DataDirectory, _ keys: NodeKeys
    ) throws {
        if let group = try settings.group() { Installation.share(with: group) }
        try? PublicKeys(keys).save(in: directory)
    }

    private static func announce(_ loop: borrowing NodeLoop, _ settings: Settings, in log: NodeLog)
        throws
    {
        let swarm = settings.swarm
        log.write("listening", "node \(loop.node.id.short) on \(loop.address), swarm \(swarm)")
        if try settings.isClosed(settings.dataDirectory()) {
            log.write("closed", "this node talks to no other computer")
        }
        if loop.address.isIPv4, try settings.address(.listen)?.isIPv4 == false {
            log.write("listening", "on IPv4 only: this machine has no IPv6")
        }
    }

    private static func announce(_ metrics: MetricsServer, in log: NodeLog) {
        log.write("metrics", "at http://\(metrics.address)/metrics")
        if let warning = metrics.warning { log.write("metrics", warning) }
    }

    private static func announce(_ warning: Finding, in log: NodeLog) {
        log.write(warning.subject == .jobs ? "jobs" : "warning", warning.text)
    }

    /// Creates a node's event loop. If its port is taken, the error says by what, and what to do.
    private static func start(keys: NodeKeys, _ settings: NodeLoopSettings, store: ModelStore)
        throws
        -> NodeLoop
    {
        do throws(SystemError) {
            return try NodeLoop(keys: keys, settings: settings, store: store)
        } catch {
            guard error.code == EADDRINUSE else { throw error }
            let port = settings.listen.port
            let other = "--listen [::]:\(port == 7778 ? 7779 : 7778)"
            guard RunningNode.ofInstalledService()?.address.port == port else {
                throw CommandError(
                    "\(error). Stop the program that has the port, or pass \(other).")
            }
            throw CommandError(
                "The installed service bored-node already runs a node on port \(port). Change its "
                    + "options with sudo bored service set, or move it to a fleet "
                    + "with bored join CODE. For a second node, pass \(other)."
            )
        }
    }

    /// Makes a node serve the models from `--model`, found in the store or else on peers, and
    /// returns their names.
    private static func addModels(
        _ settings: Settings, keys: NodeKeys, store: ModelStore, log: NodeLog,
        loop: inout NodeLoop
    ) throws -> [String] {
        // Only root can edit the service's list, which may therefore name models that were deleted.
        let listed = store.path == Installation.store.path ? ServedModels().digests : []
        let deleted = listed.filter { !store.contains($0) }.map(\.description)
        var names = settings.list(.model).compactMap { word in
            deleted.contains(word)
                ? store.currentModels().first { $0.record?.previous?.description == word }?.manifest
                    .name : word
        }
        if names.isEmpty { names = [EmbeddedModel.name] }
        if let problem = store.writeProblem {
            log.write("warning", problem)
        } else if names.contains(where: EmbeddedModel.isMeant) {
            try EmbeddedModel.add(to: store, keys: keys)
        }
        let others = names.dropFirst(Limits.modelsPerNode)
        if !others.isEmpty {
            log.write(
                "left out",
                others.joined(separator: ", ")
                    + ": a node serves at most \(Limits.modelsPerNode) models")
        }
        return try names.prefix(Limits.modelsPerNode).map { word in
            let name = try store.nameOfModel(word, keys: keys)
            if let model = try store.model(named: name) {
                guard !model.manifest.isDraftHead else {
                    throw CommandError(
                        "\(name) is a draft head, which clients run. Give --model the model that "
                            + "it drafts for.")
                }
                let (pieces, digest) = (store.statuses(of: model.manifest), model.manifest.digest)
                let isFixed =
                    ModelName.selects(name, digest: "\(digest)") && !listed.contains(digest)
                loop.with { node, now, outbox in
                    if isFixed { node.exemptFromUpdates(digest) }
                    node.addModel(
                        model.signed, pieces: pieces, isServed: true, isKept: model.isKept,
                        at: now, into: &outbox)
                }
                return model.manifest.name
            }
            log.write("searching", "for model \(name) on peers")
            let query = ManifestQuery(name)
            loop.with { node, now, outbox in
                if case .digest(let digest) = query { node.exemptFromUpdates(digest) }
                node.findModel(query, isServed: true, at: now, into: &outbox)
            }
            return name
        }
    }

    /// Starts mDNS discovery on the local network. Returns nil if it is disabled or the node
    /// listens only on loopback.
    private static func localNetwork(
        _ settings: Settings, log: NodeLog, _ loop: borrowing NodeLoop
    ) -> LocalNetwork? {
        guard settings.looksAround, !loop.address.isLoopback else { return nil }
        do throws(SystemError) {
            return try LocalNetwork(
                loop.node.id, swarm: settings.swarm.key, bound: loop.address,
                doorbell: loop.doorbell)
        } catch {
            log.write("local", "network discovery is unavailable: \(error)")
            return nil
        }
    }

    private static func serve(
        _ contacts: inout ContactSearch, _ mainline: inout MainlineAccess, _ local: LocalNetwork?,
        log: NodeLog, metrics: MetricsServer?, until swarmSwitch: SwarmSwitch, loop: inout NodeLoop,
        afterTurn: ([NodeEvent], inout NodeLoop) -> Void
    ) throws {
        var surroundings = NetworkChangeLog(loop.node)
        var membership = MembershipLog()
        while !loop.isSignalled, !swarmSwitch.isDue {
            if surroundings.write(loop.node, to: log) { contacts.hurry() }
            metrics?.update(loop.node, at: SystemClock.now())
            local?.note(isAlone: loop.node.isAlone)

            while !loop.node.isSecluded, let address = local?.next() {
                log.write("found", "a node on the local network at \(address)")
                loop.with { node, now, outbox in node.meet([address], at: now, into: &outbox) }
            }
            let nextLook = min(
                try contacts.advance(&loop, log), try mainline.advance(&loop),
                membership.write(loop.node, to: log))
            let events = try loop.turn(until: nextLook)
            for case .note(let note) in events { log.write(note, names: loop.node.names) }
            afterTurn(events, &loop)
        }
    }
}
