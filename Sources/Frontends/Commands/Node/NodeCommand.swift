import APIServer
import Circle
import Devices
import Discovery
import Glibc
import Identity
import JSON
import Ledger
import Mailboxes
import MeshNode
import MeshSession
import Networking
import Pieces
import Pipelines
import Platform
import Presence
import Primitives
import Runtime
import Sensors
import Store
import Tensors
import Wire
import Workloads

/// `bored node`: runs a node of the mesh on this computer.
enum NodeCommand: Command {
    static let specification = CommandSpecification(
        "node", "run a node that shares this computer with the mesh",
        options: [
            .init(
                "listen", .value("ADDR:PORT"),
                "address to listen on; [::] covers IPv6 and IPv4, and port 0 picks a free port",
                standard: "[::]:7777"),
            .init(
                "advertise", .list("ADDR:PORT"),
                "public address, if the node cannot detect it: a published or forwarded port",
                variable: "advertise"),
            .init("no-port-mapping", .flag, "don't ask the router for a port mapping"),
            .init("no-relay", .flag, "don't relay traffic between other peers"),
            .peers, .swarm, .data,
            .init(
                "name", .value("NAME"),
                "name that this node's circle sees (default: the fleet member's, or the host name)",
                variable: "node-name"),
            .init(
                "no-shared-models", .flag,
                "serve only --model, whatever the circle or the fleet's policy asks for"),
            .init(
                "model", .list("NAME"),
                "model to serve, by name or digest (default: the built-in model)"),
            .init(
                "memory", .value("SIZE"),
                "memory for weights (default: half of RAM)"),
            .init(
                "disk", .value("SIZE"),
                "disk space for models fetched from peers (default: unlimited)"
            ),
            .init("layers", .value("N"), "maximum layers to run per model"),
            .init(
                "cache", .value("SIZE"),
                "memory for KV caches (default: 1G or a quarter of RAM, whichever is less)"
            ),
            .init(
                "keep", .value("SECONDS"),
                "how long to keep a request's KV cache for the same client's next request",
                standard: "600"),
            .init("region", .value("NAME"), "this computer's region, up to 8 characters"),
            .jobs, .threads, .kernel,
        ] + OptionSpecification.policy + OptionSpecification.watching + [.config, .json],
        notes: [
            "example: bored node --peer 192.0.2.7:7777 --model boredling",
            "SIGTERM and SIGINT shut the node down gracefully.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        // Parse addresses first, so that an invalid one fails before anything starts.
        var contacts = ContactSearch(try settings.contactNames())
        let directory = try settings.dataDirectory()
        let lock = try directory.lock()
        let metrics = try settings.metricsAddress().map { address in
            try MetricsServer(
                at: address, of: ControlClient(path: directory.path), price: try settings.price())
        }
        defer { metrics?.finish() }
        let keys = try directory.keys()
        // Without the file, `bored key` tells users to run it with sudo.
        if directory.path == ControlClient.service.path {
            try? PublicKeys(keys).save(in: directory)
        }
        let store = ModelStore(in: directory)
        try? store.removeUnused(olderThan: Limits.depositLifetime)
        let log = NodeLog(isJSON: settings.wantsJSON, swarm: try settings.swarmName())
        let (startedAt, first) = (
            SystemClock.now(), directory.firstSequence(wallMilliseconds: wallMilliseconds())
        )
        try directory.noteSequence(first)
        var given = try loopSettings(settings, directory, firstSequence: first)
        try settings.addMembership(to: &given, for: keys.id)
        try settings.addCircle(to: &given, ofNodeIn: directory)
        remember(settings.invitation(), in: directory, log)
        given.warn = { log.write("model", $0) }
        given.openLedger = LedgerWriter.open
        given.logLedger = { log.write("ledger", $0) }
        var loop = try start(keys: keys, given, store: store)
        try loop.watchSignals()
        let swarm = try settings.swarmName()
        var running = RunningNode(
            address: loop.address, processID: Int(getpid()), swarm: swarm, id: keys.id)
        running.hasChosenMesh = settings.hasChosenMesh
        try directory.announce(running, holding: lock)
        log.write("listening", "node \(keys.id.short) on \(loop.address), swarm \(swarm)")
        if loop.address.isIPv4, try settings.address("listen")?.isIPv4 == false {
            log.write("listening", "on IPv4 only: this machine has no IPv6")
        }
        if let metrics { announce(metrics, in: log) }
        announce(given.jobs, in: log)
        running.models = try addModels(
            settings, keys: keys, store: store, log: log, loop: &loop)
        try directory.announce(running, holding: lock)
        loop.with { node, now, outbox in
            node.restore(
                directory.sharedModels(inSwarm: swarm, key: given.node.circle.key),
                stored: { store.model($0)?.signed }, at: now,
                into: &outbox)
            node.meet(directory.keptPeers(), at: now, into: &outbox)
        }
        let local = localNetwork(settings, swarm: swarm, log: log, loop)
        try serve(
            &contacts, local, directory: directory,
            log: log, metrics: metrics, loop: &loop
        ) {
            try? directory.noteSequence(first + SystemClock.now().since(startedAt).milliseconds)
        }
        log.write("leaving", "node \(keys.id.short)")
        local?.finish()
        let names = loop.node.names
        try loop.leave { event in
            if case .note(let note) = event { log.write(note, names: names) }
        }
        let last = first + SystemClock.now().since(startedAt).milliseconds
        try? directory.noteSequence(last, isLast: true)
        directory.withdraw(holding: lock)
        loop.finish()
        return 0
    }

    private static func announce(_ metrics: MetricsServer, in log: NodeLog) {
        log.write("metrics", "at http://\(metrics.address)/metrics")
        if let warning = metrics.warning { log.write("metrics", warning) }
    }

    private static func announce(_ jobs: JobPermission, in log: NodeLog) {
        guard jobs != .nobody, let advice = WebAssemblyWorkload.missingRuntime else { return }
        log.write("jobs", advice)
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
                    + "options with sudo bored service set, or move it to another swarm "
                    + "with sudo bored fleet join CODE --service. For a second node, pass \(other)."
            )
        }
    }

    private static func loopSettings(
        _ settings: Settings, _ directory: DataDirectory, firstSequence: UInt64
    ) throws -> NodeLoopSettings {
        var node = NodeSettings(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: firstSequence)
        node.software = settings.software
        let memory = try settings.byteCount("memory").map { UInt64($0) }
        let whole = MachineMemory.byteCount
        node.memoryByteCount = memory ?? whole / 2
        node.diskByteLimit = try settings.byteCount("disk").map { UInt64($0) }
        node.layerLimit = try settings.integer("layers", in: 0...Limits.layerCount)
        node.region = settings.string("region") ?? ""
        guard node.region.utf8.count <= 8, node.region.utf8.allSatisfy({ (32..<127).contains($0) })
        else {
            throw UsageError("--region takes at most eight printable ASCII characters.")
        }
        guard let listen = try settings.address("listen") else {
            throw UsageError("--listen takes an address such as [::]:7777.")
        }
        node.advertisedAddresses = try settings.advertisedAddresses()
        node.isRelay = !settings.flag("no-relay")
        var loop = NodeLoopSettings(node: node, listen: listen)
        loop.asksRouter = !settings.flag("no-port-mapping") && node.advertisedAddresses.isEmpty
        loop.threadCount = try settings.threadCount()
        loop.kernels = try settings.kernels()
        loop.jobs = try settings.jobPermission()
        loop.cacheByteLimit =
            try settings.byteCount("cache")
            ?? min(Limits.cacheByteCountDefault, Int(clamping: whole / 4))
        loop.node.bufferByteLimit = Limits.bufferByteCount(beside: loop.cacheByteLimit)
        if let seconds = try settings.integer("keep", in: 0...Limits.cacheKeepSecondsMaximum) {
            loop.cacheKeepTime = .seconds(seconds)
        }
        var presence = try settings.presence()
        presence.watts = try settings.watts()
        presence.threadCount = loop.threadCount
        presence.group = try settings.group()
        let watchesGPU =
            [.auto, .circle].contains(presence.policy.mode)
            || !presence.policy.explicitLimits.isDisjoint(with: [.foreignLoad, .tooWarm])
        if let device = loop.kernels.device as? Device, watchesGPU {
            presence.card = GPUMonitor(device, presence: presence)
        }
        loop.presence = presence
        loop.price = try settings.price()
        loop.directory = directory
        // A dedicated machine does not need to run at low priority.
        loop.isBackground = ![.always, .circle].contains(presence.policy.mode)
        return loop
    }

    /// Makes a node serve the models from `--model`, found in the store or else on peers, and
    /// returns their names.
    private static func addModels(
        _ settings: Settings, keys: NodeKeys, store: ModelStore, log: NodeLog,
        loop: inout NodeLoop
    ) throws -> [String] {
        var names = settings.list("model")
        if names.isEmpty { names = [EmbeddedModel.name] }
        if names.contains(where: EmbeddedModel.isMeant) {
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
                let pieces = store.statuses(of: model.manifest)
                loop.with { node, now, outbox in
                    node.addModel(
                        model.signed, pieces: pieces, isServed: true, isKept: model.isKept,
                        at: now, into: &outbox)
                }
                return model.manifest.name
            }
            log.write("searching", "for model \(name) on peers")
            let query = ManifestQuery(name)
            loop.with { node, now, outbox in
                node.findModel(query, isServed: true, at: now, into: &outbox)
            }
            return name
        }
    }

    /// Saves a node's invite code in its data directory, so that the next start does not need
    /// `--join`.
    private static func remember(
        _ invitation: Invitation?, in directory: DataDirectory, _ log: NodeLog
    ) {
        guard let invitation else { return }
        do { try directory.keep(invitation) } catch {
            log.write(
                "join",
                "cannot save the invite code, so the next start needs --join again: \(error)")
        }
    }

    /// Starts mDNS discovery on the local network. Returns nil if it is disabled or the node
    /// listens only on loopback.
    private static func localNetwork(
        _ settings: Settings, swarm: String, log: NodeLog, _ loop: borrowing NodeLoop
    ) -> LocalNetwork? {
        guard settings.looksAround, !loop.address.isLoopback else { return nil }
        do throws(SystemError) {
            return try LocalNetwork(
                loop.node.id, swarm: SwarmKey(name: swarm), bound: loop.address,
                doorbell: loop.doorbell)
        } catch {
            log.write("local", "network discovery is unavailable: \(error)")
            return nil
        }
    }

    private static func serve(
        _ contacts: inout ContactSearch, _ local: LocalNetwork?,
        directory: DataDirectory,
        log: NodeLog, metrics: MetricsServer?, loop: inout NodeLoop, noteSequence: () -> Void
    ) throws {
        var surroundings = NetworkChangeLog(loop.node)
        var membership = MembershipLog()
        while !loop.isSignalled {
            if surroundings.write(loop.node, to: log) { contacts.hurry() }
            metrics?.update(loop.node, at: SystemClock.now())
            local?.note(isAlone: loop.node.peerCount == 0)
            while let address = local?.next() {
                log.write("found", "a node on the local network at \(address)")
                loop.with { node, now, outbox in node.meet([address], at: now, into: &outbox) }
            }
            let nextLook = min(
                try contacts.advance(&loop, log), membership.write(loop.node, to: log))
            for event in try loop.turn(until: nextLook) {
                switch event {
                case .note(let note): log.write(note, names: loop.node.names)
                case .keepSeeds(let records):
                    try? directory.keep(peers: records)
                    noteSequence()
                default: break
                }
            }
        }
    }
}

/// Resolves the `--peer` names repeatedly while the node has no peers, because other containers of
/// a service may start later than this one.
///
/// Resolution can block for seconds, so it runs on its own thread.
struct ContactSearch: ~Copyable {
    private let names: [PeerName]
    private let answers = Mailbox<Answer>(capacity: 1)
    private var question: PlainThread?
    private var nextQuestion = SystemClock.now()
    private var wait = Interval.milliseconds(200)
    private var hasComplained = false

    /// The result of one round of DNS lookups for all `--peer` names.
    private struct Answer: Sendable {
        var addresses: [PeerAddress] = []
        var error: ResolveError?
    }

    init(_ names: [PeerName]) { self.names = names }

    /// Starts DNS lookups of the `--peer` names if they are due, passes resolved addresses to the
    /// node, and returns when to call this again.
    mutating func advance(_ loop: inout NodeLoop, _ log: NodeLog) throws -> Instant {
        if let answer = answers.next() { take(answer, &loop, log) }
        let now = SystemClock.now()
        if question == nil, nextQuestion <= now {
            if loop.node.peerCount > 0 { wait = Self.longestWait } else { try ask() }
            nextQuestion = now + wait
            wait = min(wait * 2, Self.longestWait)
        }
        return question == nil ? nextQuestion : now + Self.lookInterval
    }

    /// Retries the DNS lookups of the `--peer` names immediately, because a network change may have
    /// made them resolvable.
    mutating func hurry() {
        nextQuestion = SystemClock.now()
        wait = .milliseconds(200)
    }

    private static let longestWait = Interval.seconds(30)
    private static let lookInterval = Interval.milliseconds(50)

    private mutating func ask() throws {
        guard !names.isEmpty else { return }
        let (names, answers) = (names, answers)
        question = try PlainThread(name: "bored-names") {
            var answer = Answer()
            for name in names {
                do throws(ResolveError) {
                    answer.addresses += try name.addresses()
                } catch {
                    answer.error = error
                }
            }
            answers.post(answer)
        }
    }

    private mutating func take(_ found: Answer, _ loop: inout NodeLoop, _ log: NodeLog) {
        question?.join()
        question = nil
        var answer = found
        if let error = answer.error, !hasComplained {
            log.write("waiting", "for a peer: \(error)")
            hasComplained = true
        }
        if loop.address.isIPv4, let other = answer.addresses.first {
            answer.addresses.removeAll { !$0.isIPv4 }
            if answer.addresses.isEmpty, !hasComplained {
                hasComplained = true
                log.write(
                    "waiting",
                    "for a peer: \(other) is IPv6-only, but this node is on IPv4. Start it with "
                        + "--listen [::]:\(loop.address.port)")
            }
        }
        loop.with { node, now, outbox in node.meet(answer.addresses, at: now, into: &outbox) }
    }
}

/// Logs changes in the node's addresses and reachability, and warns if another node uses its key.
struct NetworkChangeLog {
    private var addresses: [PeerAddress]
    private var reach: String?
    private var isKeyUsedElsewhere = false

    init(_ node: borrowing Node) { addresses = node.record.addresses }

    /// Logs changes in a node's addresses and reachability, and another node's use of its key.
    /// Returns true if the addresses changed.
    mutating func write(_ node: borrowing Node, to log: NodeLog) -> Bool {
        if node.findings.isKeyUsedElsewhere, !isKeyUsedElsewhere {
            isKeyUsedElsewhere = true
            let place = node.findings.otherUser.map { " at \($0)" } ?? ""
            log.write(
                "key",
                "another node\(place) has the same key, so peers treat the two as one. If this "
                    + "data directory was copied, give one of them its own with --data DIR")
        }
        let sentence = node.record.reach?.sentence
        if let sentence, sentence != reach { log.write("reach", sentence) }
        reach = sentence
        guard node.record.addresses != addresses else { return false }
        addresses = node.record.addresses
        let places = addresses.map(\.description).joined(separator: ", ")
        log.write("address", places.isEmpty ? "none: no network" : "now at \(places)")
        return true
    }
}

/// A node's log, written to standard error.
struct NodeLog {
    let isJSON: Bool
    let swarm: String

    /// Writes a line to a node's log, as `12:34:56 event  text` or as one JSON object. The text
    /// form omits the time under journald.
    func write(_ event: String, _ text: String) {
        let time = clockText()
        if isJSON {
            var line = JSONLine()
            line.add("time", time)
            line.add("event", event)
            line.add("text", text)
            Console.note(line.text)
        } else {
            let padding = String(repeating: " ", count: max(1, 10 - event.count))
            Console.note((Self.isJournal ? "" : time + " ") + event + padding + text)
        }
    }

    /// Whether standard error goes to the systemd journal, which adds its own timestamps. See
    /// JOURNAL_STREAM in systemd.exec(5).
    private static let isJournal: Bool = {
        var status = stat()
        // The pointer refers to a local variable.
        guard unsafe fstat(STDERR_FILENO, &status) == 0 else { return false }
        return environmentValue("JOURNAL_STREAM") == "\(status.st_dev):\(status.st_ino)"
    }()

    func write(_ note: NodeLogEntry, names: @autoclosure () -> NodeNames) {
        switch note {
        case .met(let id, let address): write("met", "\(id.short) at \(address)")
        case .named(let id, let name): write("circle", "\(id.short) is \(name)")
        case .lost(let id):
            write("lost", names()[id].map { "\(id.short): \($0) has left" } ?? id.short)
        case .shared(let model): write("circle", "serving \(model), which a member asked for")
        case .policy(let sequence, let isPreviousRules):
            let rules = isPreviousRules ? ", with its previous rules during the rollout" : ""
            write("policy", "following the fleet's policy \(sequence)\(rules)")
        case .policyUnreadable(let sequence):
            write("policy", "cannot read the rules of the fleet's policy \(sequence): update bored")
        case .policyModel(let model): write("policy", "serving \(model)")
        case .bootstrapSilent(let address):
            write("silent", "no node of swarm \(swarm) responds at \(address)")
        case .chosen(let model, let layers):
            write("chosen", "\(model) layers \(layers.inclusiveText)")
        case .fetching(let model, let count):
            write("fetching", "\(count) pieces of \(model) from peers")
        case .ready(let model, let layers):
            write("ready", "\(model) layers \(layers.inclusiveText)")
        case .loadFailed(let model, let layers):
            write(
                "failed",
                "cannot load \(model) layers \(layers.inclusiveText): damaged pieces will be "
                    + "fetched again, or you can reimport the model")
        case .layersLost(let model):
            write(
                "failed",
                "\(model) is no longer readable: the disk failed or was removed, or a file was "
                    + "truncated. Other nodes will take over; check the disk")
        case .released(let model): write("released", model)
        case .stageOpened(let layers): write("stage", "layers \(layers.inclusiveText)")
        case .stageClosed: write("closed", "a stage")
        case .addressLearned(let address): write("address", "peers see this node at \(address)")
        case .evicted(let model, let count):
            write("evicted", "\(count) pieces of \(model) to free space; peers still hold them")
        case .diskFull(let model):
            write(
                "disk",
                "no space for more of \(model). Free up disk space, raise --disk, or remove models")
        case .chunkRefused(let root): write("fetch", "piece \(root.short) is currently unavailable")
        case .migrated(let id, let source, let successor):
            let ends = [source, successor].map(names().label)
            write("handoff", "\(id) from \(ends[0]) to \(ends[1])")
        case .presence(let presence): write("presence", presence.word)
        }
    }

    /// The local time of day as `HH:MM:SS`, for log lines.
    private func clockText() -> String {
        var seconds = time(nil)
        var parts = unsafe tm()
        // Both pointers refer to local variables.
        unsafe localtime_r(&seconds, &parts)
        return unsafe [parts.tm_hour, parts.tm_min, parts.tm_sec].map { part in
            part < 10 ? "0\(part)" : "\(part)"
        }.joined(separator: ":")
    }
}

extension OptionSpecification {
    /// Options for monitoring a node: access by other users, metrics and energy cost.
    static let watching: [OptionSpecification] = [
        .init(
            "group", .value("NAME"),
            "let members of this group pause the node and read its counters"),
        .init(
            "metrics", .value("ADDR:PORT"),
            "serve Prometheus metrics at /metrics on this address; a bare port binds to 127.0.0.1"),
        .watts, .price,
    ]
}

extension Settings {
    func group() throws -> UserGroup? {
        guard let name = string("group") else { return nil }
        guard let group = UserGroup(named: name) else {
            throw UsageError(
                "--group takes a group on this machine, but '\(name)' does not exist.")
        }
        return group
    }

    /// The address from `--metrics`. A bare port binds to loopback, as metrics are rarely public.
    func metricsAddress() throws -> PeerAddress? {
        guard let text = string("metrics") else { return nil }
        guard let address = PeerAddress(UInt16(text) == nil ? text : "127.0.0.1:" + text) else {
            throw UsageError("--metrics takes an address such as 127.0.0.1:9777, not '\(text)'.")
        }
        return address
    }
}
