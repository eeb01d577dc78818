import Devices
import Discovery
import Glibc
import Identity
import JSON
import Mailboxes
import MeshNode
import Pieces
import Pipelines
import Presence
import Primitives
import Runtime
import Service
import Tensors
import Wire

/// `bored node`: runs a node of the mesh on this computer.
enum NodeCommand: Command {
    static let specification = CommandSpecification(
        "node", "lends this computer to the mesh",
        options: [
            .init(
                "listen", .value("ADDR:PORT"),
                "the address to listen on, by default all of IPv6 and IPv4; port 0 is any free one",
                standard: "[::]:7777"),
            .init(
                "advertise", .list("ADDR:PORT"),
                "where others reach this node, if it can't know: a published or forwarded port",
                plural: "advertise"),
            .init("no-port-mapping", .flag, "don't ask this home's router to open a port"),
            .init("no-relay", .flag, "don't carry packets between others who can't meet"),
            .peers, .swarm, .data,
            .init(
                "model", .list("NAME"),
                "a model to run layers of, by name or digest; by default the embedded one"),
            .init(
                "memory", .value("SIZE"),
                "memory for weights; by default half of this machine's"),
            .init(
                "disk", .value("SIZE"), "disk space for models from peers; by default without limit"
            ),
            .init("layers", .value("N"), "layers of each model to run at most"),
            .init(
                "cache", .value("SIZE"),
                "memory for KV caches; by default 1G, or a quarter of this machine's if less"
            ),
            .init(
                "keep", .value("SECONDS"),
                "how long to keep the KV cache of a request for the same client's next one",
                standard: "600"),
            .init("region", .value("NAME"), "where this computer is, in up to 8 characters"),
            .threads, .kernel,
        ] + OptionSpecification.policy + OptionSpecification.watching + [.config, .json],
        notes: [
            "example: bored node --peer 192.0.2.7:7777 --model boredling",
            "SIGTERM and SIGINT make it leave in order.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        // First, so that a mistake in an address ends the command before anything starts.
        var contacts = ContactSearch(try settings.contactNames())
        let directory = try settings.dataDirectory()
        let lock = try directory.lock()
        let metrics = try settings.metricsAddress().map { address in
            try MetricsServer(
                at: address, of: ControlClient(path: directory.path), price: try settings.price())
        }
        defer { metrics?.finish() }
        let keys = try directory.keys()
        let store = ModelStore(in: directory)
        let log = NodeLog(isJSON: settings.wantsJSON, swarm: try settings.swarmName())
        let (startedAt, first) = (
            SystemClock.now(), directory.firstSequence(wallMilliseconds: wallMilliseconds())
        )
        try directory.noteSequence(first)
        var given = try loopSettings(settings, directory, firstSequence: first)
        try settings.addMembership(to: &given, for: keys.id)
        remember(settings.invitation(), in: directory, log)
        given.warn = { log.write("model", $0) }
        var loop = try NodeLoop(keys: keys, settings: given, store: store)
        try loop.watchSignals()
        let swarm = try settings.swarmName()
        var running = RunningNode(
            address: loop.address, processID: Int(getpid()), swarm: swarm, id: keys.id)
        try directory.announce(running, holding: lock)
        log.write("listening", "node \(keys.id.short) on \(loop.address), swarm \(swarm)")
        if loop.address.isIPv4, try settings.address("listen")?.isIPv4 == false {
            log.write("listening", "on IPv4 alone: this machine has no IPv6")
        }
        if let metrics {
            log.write("metrics", "at http://\(metrics.address)/metrics")
            if let warning = metrics.warning { log.write("metrics", warning) }
        }
        running.models = try addModels(
            settings, keys: keys, store: store, log: log, loop: &loop)
        try directory.announce(running, holding: lock)
        loop.with { node, now, outbox in
            node.meet(directory.keptPeers(), at: now, into: &outbox)
        }
        let local = localNetwork(settings, swarm: swarm, log: log, loop)
        try serve(
            &contacts, local, directory: directory, log: log, metrics: metrics, loop: &loop
        ) {
            try? directory.noteSequence(first + SystemClock.now().since(startedAt).milliseconds)
        }
        log.write("leaving", "node \(keys.id.short)")
        local?.finish()
        try loop.leave { effect in
            if case .note(let note) = effect { log.write(note) }
        }
        directory.withdraw(holding: lock)
        loop.finish()
        return 0
    }

    private static func loopSettings(
        _ settings: Settings, _ directory: DataDirectory, firstSequence: UInt64
    ) throws -> NodeLoopSettings {
        var node = NodeSettings(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: firstSequence)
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
        if let device = loop.kernels.device as? Device, presence.policy.mode == .auto {
            presence.card = GPUMonitor(device, presence: presence)
        }
        loop.presence = presence
        loop.directory = directory
        // A machine that always works for others needs no low priority.
        loop.isBackground = presence.policy.mode != .always
        return loop
    }

    /// Adds the models that `--model` names, from the store or else from peers, and returns their
    /// names.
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
                    + ": a node serves \(Limits.modelsPerNode) models at most")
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
            log.write("searching", "model \(name) among the peers")
            let query = ManifestQuery(name)
            loop.with { node, now, outbox in
                node.findModel(query, isServed: true, at: now, into: &outbox)
            }
            return name
        }
    }

    /// The next start needs no `--join`.
    private static func remember(
        _ invitation: Invitation?, in directory: DataDirectory, _ log: NodeLog
    ) {
        guard let invitation else { return }
        do { try directory.keep(invitation) } catch {
            log.write("join", "the next start needs --join again: \(error)")
        }
    }

    /// Nil for a node that only this machine reaches, and where nobody wants it.
    private static func localNetwork(
        _ settings: Settings, swarm: String, log: NodeLog, _ loop: borrowing NodeLoop
    ) -> LocalNetwork? {
        guard settings.looksAround, !loop.address.isLoopback else { return nil }
        do throws(SystemError) {
            return try LocalNetwork(
                loop.node.id, swarm: SwarmKey(name: swarm), bound: loop.address,
                doorbell: loop.doorbell)
        } catch {
            log.write("local", "nodes of this network are not looked for: \(error)")
            return nil
        }
    }

    private static func serve(
        _ contacts: inout ContactSearch, _ local: LocalNetwork?, directory: DataDirectory,
        log: NodeLog, metrics: MetricsServer?, loop: inout NodeLoop, noteSequence: () -> Void
    ) throws {
        var surroundings = NetworkChangeLog(loop.node)
        while !loop.isSignalled {
            if surroundings.write(loop.node, to: log) { contacts.hurry() }
            metrics?.update(loop.node, at: SystemClock.now())
            local?.note(isAlone: loop.node.peerCount == 0)
            while let address = local?.next() {
                log.write("found", "a node of this network at \(address)")
                loop.with { node, now, outbox in node.meet([address], at: now, into: &outbox) }
            }
            let nextLook = try contacts.advance(&loop, log)
            for effect in try loop.turn(until: nextLook) {
                switch effect {
                case .note(let note): log.write(note)
                case .keepSeeds(let records):
                    try? directory.keep(peers: records)
                    noteSequence()
                default: break
                }
            }
        }
    }
}

/// Resolves the names of `--peer`, again and again as long as the node has no peers: the other
/// containers of a service may start later than this one.
///
/// Resolving can block for seconds, so a thread of its own does it.
struct ContactSearch: ~Copyable {
    private let names: [PeerName]
    private let answers = Mailbox<Answer>(capacity: 1)
    private var question: PlainThread?
    private var nextQuestion = SystemClock.now()
    private var wait = Interval.milliseconds(200)
    private var hasComplained = false

    private struct Answer: Sendable {
        var addresses: [PeerAddress] = []
        var error: ResolveError?
    }

    init(_ names: [PeerName]) { self.names = names }

    /// Starts resolving if it is time, passes new addresses to the node, and returns when to call
    /// this again.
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

    /// The machine is in another network: names may have addresses now.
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
                    "for a peer: \(other) has IPv6 alone, and this node IPv4: start it with "
                        + "--listen [::]:\(loop.address.port)")
            }
        }
        loop.with { node, now, outbox in node.meet(answer.addresses, at: now, into: &outbox) }
    }
}

/// Writes down where the node is, when that changes, and whether another one has its key.
struct NetworkChangeLog {
    private var addresses: [PeerAddress]
    private var reach: String?
    private var isKeyUsedElsewhere = false

    init(_ node: borrowing Node) { addresses = node.record.addresses }

    /// True where the node is reached at other addresses than before.
    mutating func write(_ node: borrowing Node, to log: NodeLog) -> Bool {
        if node.findings.isKeyUsedElsewhere, !isKeyUsedElsewhere {
            isKeyUsedElsewhere = true
            let place = node.findings.otherUser.map { " at \($0)" } ?? ""
            log.write(
                "key",
                "another node\(place) has the same key, so others take the two for one: was this "
                    + "data folder copied? Give one of them a folder of its own with --data DIR")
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

/// The log of a node, on the standard error.
struct NodeLog {
    let isJSON: Bool
    let swarm: String

    /// Writes `12:34:56 event  text`, without the time where the journal has it, or one JSON
    /// object.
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

    /// Whether the lines go to systemd's journal, which notes the time of each itself
    /// (systemd.exec(5), JOURNAL_STREAM).
    private static let isJournal: Bool = {
        var status = stat()
        // The structure is this closure's own.
        guard unsafe fstat(STDERR_FILENO, &status) == 0 else { return false }
        return environmentValue("JOURNAL_STREAM") == "\(status.st_dev):\(status.st_ino)"
    }()

    func write(_ note: NodeLogEntry) {
        switch note {
        case .met(let id, let address): write("met", "\(id.short) at \(address)")
        case .lost(let id): write("lost", id.short)
        case .bootstrapSilent(let address):
            write("silent", "nobody of the swarm \(swarm) answers at \(address)")
        case .chosen(let model, let layers): write("chosen", "\(model) layers \(layers)")
        case .fetching(let model, let count):
            write("fetching", "\(count) pieces of \(model) from peers")
        case .ready(let model, let layers): write("ready", "\(model) layers \(layers)")
        case .loadFailed(let model, let layers):
            write(
                "failed",
                "\(model) layers \(layers) can't be loaded: what is damaged is fetched again, "
                    + "or import it again")
        case .layersLost(let model):
            write(
                "failed",
                "\(model) can't be read any more: its disk has failed or is gone, or a file was "
                    + "cut short. Other nodes take over; check the disk")
        case .released(let model): write("released", model)
        case .stageOpened(let layers): write("stage", "layers \(layers)")
        case .stageClosed: write("closed", "a stage")
        case .addressLearned(let address): write("address", "peers see this node at \(address)")
        case .evicted(let model, let count):
            write("evicted", "\(count) pieces of \(model): others hold them, and room was needed")
        case .diskFull(let model):
            write(
                "disk",
                "no room for more of \(model): make room on the disk, lend more by "
                    + "--disk, or remove models")
        case .chunkRefused(let root): write("fetch", "piece \(root.short) can't be had just now")
        case .migrated(let id, let source, let successor):
            write("handoff", "\(id) from \(source.short) to \(successor.short)")
        case .presence(let presence): write("presence", presence.word)
        }
    }

    /// Local time of day.
    private func clockText() -> String {
        var seconds = time(nil)
        var parts = unsafe tm()
        // Both structures are this function's own.
        unsafe localtime_r(&seconds, &parts)
        return unsafe [parts.tm_hour, parts.tm_min, parts.tm_sec].map { part in
            part < 10 ? "0\(part)" : "\(part)"
        }.joined(separator: ":")
    }
}

extension OptionSpecification {
    /// Who else may ask the node how it is, and what they are told of its energy.
    static let watching: [OptionSpecification] = [
        .init(
            "group", .value("NAME"),
            "members of this group may pause the node and see its counters, as its owner may"),
        .init(
            "metrics", .value("ADDR:PORT"),
            "tell Prometheus how the node is, at /metrics of this address; a port alone is one of "
                + "this machine's own, 127.0.0.1"),
        .watts, .price,
    ]
}

extension Settings {
    func group() throws -> UserGroup? {
        guard let name = string("group") else { return nil }
        guard let group = UserGroup(named: name) else {
            throw UsageError(
                "--group takes a group of this machine: there is none named '\(name)'.")
        }
        return group
    }

    /// A port alone is one of loopback: what watches a node is rarely meant for everybody.
    func metricsAddress() throws -> PeerAddress? {
        guard let text = string("metrics") else { return nil }
        guard let address = PeerAddress(UInt16(text) == nil ? text : "127.0.0.1:" + text) else {
            throw UsageError("--metrics takes an address such as 127.0.0.1:9777, not '\(text)'.")
        }
        return address
    }
}
