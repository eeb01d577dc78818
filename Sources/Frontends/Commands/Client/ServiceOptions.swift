import Identity
import MeshNode
import Primitives
import Runtime
import Service
import Wire

/// Commands that answer many prompts (`serve`, `chat`, `batch`) ask through an `AnswerService`.
enum ServiceOptions {
    static let all: [OptionSpecification] = OptionSpecification.joined(
        [
            .peers, .swarm, .data,
            .init("alone", .flag, "compute everything in this process, without a mesh"),
            .usualModel, .wait, .activations,
        ], OptionSpecification.trusting,
        [
            .init(
                "cache", .value("SIZE"),
                "memory for KV caches of what is computed here; by default 1G, or a quarter of "
                    + "this machine's if less"),
            .threads, .kernel, .config,
        ])

    /// Joins the mesh by `--peer` or through this machine's node, or with `--alone` by itself.
    /// Throws where no node runs and this machine lacks the model.
    ///
    /// - Parameter word: the model that is asked first; nil for the usual one.
    static func start(_ settings: Settings, asking word: String? = nil) throws -> AnswerService {
        let directory = try settings.dataDirectory()
        if !settings.flag("alone"), let word, try !settings.askedStore().writesText(word) {
            _ = try ClientNode.contacts(settings, directory)
        }
        return try AnswerService(try service(settings, asking: word))
    }

    static func service(
        _ settings: Settings, asking word: String? = nil
    ) throws -> ServiceSettings {
        let directory = try settings.dataDirectory()
        let store = try settings.askedStore()
        let own = try directory.keys()
        let name = try settings.string("model").map { try store.nameOfModel($0, keys: own) }
        // Keys of its own, so that nobody can link them to this machine's node.
        let keys = NodeKeys.make(entropy: SystemEntropy.bytes(64))
        let isAlone = settings.flag("alone")
        var service = ServiceSettings(
            keys: keys, loop: try isAlone ? lonelyLoop(settings) : visitingLoop(settings),
            store: store)
        service.isAlone = isAlone
        if !isAlone {
            try settings.addTrust(to: &service.loop)
            try settings.addMembership(to: &service.loop, for: keys.id)
        }
        service.isInstalled = directory.path == ControlClient.service.path
        // A mistake in a name is told at once; one that nobody has yet may get its address later.
        let names = try settings.contactNames()
        let swarm = try settings.swarmName()
        let needsNobody = try store.answers(word ?? settings.string("model"))
        let search =
            settings.looksAround && !needsNobody ? LocalSearch(for: SwarmKey(name: swarm)) : nil
        service.findContacts = {
            guard names.isEmpty else { return names.flatMap { (try? $0.addresses()) ?? [] } }
            if let own = ClientNode.ownNode(directory, swarm: swarm) { return [own] }
            return settings.fleetContacts + (search?.look() ?? [])
        }
        service.modelName = name
        service.findNode = { settings.askedNode(directory) }
        service.patience = try settings.seconds("wait")
        service.activations = try settings.activations()
        if settings.isSet("wait") { service.loop.node.outagePatience = .zero }
        return service
    }

    /// A visitor, whose prompts other nodes compute; where they can't, it does so itself, unless
    /// `--peer` says whom to ask.
    private static func visitingLoop(_ settings: Settings) throws -> NodeLoopSettings {
        var node = NodeSettings(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: wallMilliseconds())
        node.flags = [.transient]
        node.runsOwnLayers = settings.list("peer").isEmpty
        node.memoryByteCount = node.runsOwnLayers ? MachineMemory.byteCount : 0
        return try loop(node, listen: PeerAddress(high: 0, low: 0, port: 0), settings)
    }

    /// A node that nobody knows, in a swarm of its own: it holds all layers itself.
    private static func lonelyLoop(_ settings: Settings) throws -> NodeLoopSettings {
        let name = SystemEntropy.bytes(16).map { String($0, radix: 16) }.joined()
        var node = NodeSettings(swarm: SwarmKey(name: name), firstSequence: wallMilliseconds())
        node.memoryByteCount = MachineMemory.byteCount
        node.lonelyWait = .zero
        return try loop(node, listen: PeerAddress(127, 0, 0, 1, port: 0), settings)
    }

    private static func loop(
        _ node: NodeSettings, listen: PeerAddress, _ settings: Settings
    ) throws -> NodeLoopSettings {
        var loop = NodeLoopSettings(node: node, listen: listen)
        loop.threadCount = try settings.threadCount()
        loop.kernels = try settings.kernels()
        loop.cacheByteLimit =
            try settings.byteCount("cache")
            ?? min(Limits.cacheByteCountDefault, Int(clamping: MachineMemory.byteCount / 4))
        return loop
    }
}

extension OptionSpecification {
    static let usualModel = OptionSpecification(
        "model", .value("NAME"),
        "the model to ask; by default the first that this computer's node serves, or the one that "
            + "is there")
}

extension Settings {
    /// The models that a question may be asked of: those of the data directory and, beside the
    /// usual one, those of the service, as far as this user may read them.
    func askedStore() throws -> ModelStore {
        let directory = try dataDirectory()
        return string("data") == nil
            ? ModelStore(in: directory, beside: ControlClient.service) : ModelStore(in: directory)
    }

    /// The node of this computer: that of the data directory or, beside the usual one, the
    /// service's, if it speaks to this user.
    func askedNode(_ directory: DataDirectory) -> RunningNode? {
        directory.runningNode()
            ?? (string("data") == nil ? ControlClient.service.runningNode() : nil)
    }
}

extension ModelStore {
    /// Whether this machine can answer with a model that somebody named, or else brought here.
    func answers(_ word: String?) throws -> Bool {
        try word.map(writesText) ?? DefaultModel(here: self, node: nil).isSettled
    }

    /// Whether a word names a model that this machine can answer with alone.
    func writesText(_ word: String) throws -> Bool {
        if EmbeddedModel.isMeant(by: word) || ModelSource.isPath(word) { return true }
        return try model(named: word)?.writesText ?? false
    }
}
