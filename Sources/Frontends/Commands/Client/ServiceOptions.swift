import Identity
import MeshNode
import Networking
import Platform
import Primitives
import Runtime
import Service
import Store
import Wire

/// Options and setup for the `AnswerService` behind `serve`, `chat` and `batch`, the commands that
/// handle many prompts.
enum ServiceOptions {
    static let all: [OptionSpecification] = OptionSpecification.joined(
        [
            .peers, .swarm, .data,
            .init("alone", .flag, "run the whole model in this process, without a mesh"),
            .usualModel, .wait, .activations,
        ], OptionSpecification.trusting,
        [
            .init(
                "cache", .value("SIZE"),
                "memory for local KV caches (default: 1G or a quarter of RAM, whichever is less)"),
            .threads, .kernel, .config,
        ])

    /// Starts the service. It joins the mesh through `--peer` or the local node, or runs standalone
    /// with `--alone`. Throws if no node is running and this machine lacks the model.
    ///
    /// - Parameter word: The first model to be used, or nil for the default.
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
        // Use fresh keys so that requests cannot be linked to the local node.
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
        // Malformed names fail immediately. A name that does not resolve yet may resolve later.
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

    /// Settings for a client whose prompts run on other nodes. Without `--peer`, the client runs
    /// layers itself when no node can.
    private static func visitingLoop(_ settings: Settings) throws -> NodeLoopSettings {
        var node = NodeSettings(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: wallMilliseconds())
        node.flags = [.transient]
        node.runsOwnLayers = settings.list("peer").isEmpty
        node.memoryByteCount = node.runsOwnLayers ? MachineMemory.byteCount : 0
        return try loop(node, listen: PeerAddress(high: 0, low: 0, port: 0), settings)
    }

    /// Settings for an isolated node in a random swarm, which runs all layers itself.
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
        "model to use (default: the first that the local node serves, or else the one available)")
}

extension Settings {
    /// The models available for prompts: those in the data directory and, without `--data`, any of
    /// the installed service's that this user can read.
    func askedStore() throws -> ModelStore {
        let directory = try dataDirectory()
        return string("data") == nil
            ? ModelStore(in: directory, beside: ControlClient.service) : ModelStore(in: directory)
    }

    /// The local node: the data directory's or, without `--data`, the installed service's if this
    /// user has access to it.
    func askedNode(_ directory: DataDirectory) -> RunningNode? {
        directory.runningNode()
            ?? (string("data") == nil ? ControlClient.service.runningNode() : nil)
    }
}

extension ModelStore {
    /// Whether this machine can run the named model or, without a name, a model that the user
    /// added.
    func answers(_ word: String?) throws -> Bool {
        try word.map(writesText) ?? DefaultModel(here: self, node: nil).isSettled
    }

    /// Whether `word` names a text generation model that this machine can run by itself.
    func writesText(_ word: String) throws -> Bool {
        if EmbeddedModel.isMeant(by: word) || ModelSource.isPath(word) { return true }
        return try model(named: word)?.writesText ?? false
    }
}
