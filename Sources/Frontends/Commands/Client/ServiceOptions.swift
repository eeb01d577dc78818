import Glibc
import Identity
import MeshNode
import Networking
import Platform
import Primitives
import Runtime
import Service
import Store
import Wire

/// The command-line options that `bored prompt`, `chat`, `serve` and `batch` share, and the mesh
/// client settings that they produce.
enum ServiceOptions {
    static let all: [OptionSpecification] = OptionSpecification.joined(
        [
            .peers, .swarm, .data,
            .init("alone", .flag, "run the whole model in this process, without a mesh"),
            .usualModel, .wait, .activations,
            .init(
                "as", .value("NAME"),
                "use a persistent identity, so nodes can reuse the KV caches of its last run"),
            .init(
                "draft", .value("MODEL"),
                "speculative decoding: a small model with the same vocabulary, text (draft from "
                    + "repeated text), auto (also use the model's MTP layer) or none",
                standard: "auto"),
        ], OptionSpecification.trusting,
        [
            .init(
                "cache", .value("SIZE"),
                "memory for local KV caches (default: 1G or a quarter of RAM, whichever is less)"),
            .threads, .kernel, .config,
        ])

    /// Builds the settings of a mesh client that keeps looking for peers: those of `--peer`, the
    /// local node, or nodes on the local network. With `--alone` it looks for none.
    ///
    /// - Parameter word: The first model to be used, or nil for the default.
    static func service(
        _ settings: Settings, as identity: borrowing ClientIdentity, asking word: String? = nil
    ) throws -> ServiceSettings {
        var service = try self.service(settings, as: identity, isAlone: settings.flag("alone"))
        // Malformed names fail immediately. A name that does not resolve yet may resolve later.
        let names = try settings.contactNames()
        let (swarm, directory) = (try settings.swarmName(), try settings.dataDirectory())
        guard !service.isAlone else { return service }
        let needsNobody = try service.store.answers(word ?? settings.string("model"))
        let search =
            settings.looksAround && !needsNobody ? LocalSearch(for: SwarmKey(name: swarm)) : nil
        service.findCircleKey = { try? settings.circleKey() }
        service.findContacts = {
            guard names.isEmpty else { return names.flatMap { (try? $0.addresses()) ?? [] } }
            if let own = ClientNode.ownNode(directory, swarm: swarm) { return [own] }
            return settings.fleetContacts + (search?.look() ?? [])
        }
        return service
    }

    /// Builds a mesh client's settings from the command-line options, except for its bootstrap
    /// peers, which the caller supplies.
    static func service(
        _ settings: Settings, as identity: borrowing ClientIdentity, isAlone: Bool
    ) throws -> ServiceSettings {
        let directory = try settings.dataDirectory()
        let store = try settings.askedStore()
        var service =
            isAlone
            ? ServiceSettings(alone: store)
            : ServiceSettings(
                client: identity.keys, swarm: try settings.swarmName(),
                firstSequence: identity.firstSequence, store: store,
                runsOwnLayers: settings.list("peer").isEmpty)
        service.loop.threadCount = try settings.threadCount()
        service.loop.kernels = try settings.kernels()
        if let limit = try settings.byteCount("cache") { service.loop.cacheByteLimit = limit }
        service.loop.warn = { Console.note("(\($0))") }
        if !isAlone {
            try settings.addTrust(to: &service.loop)
            try settings.addMembership(to: &service.loop, for: identity.keys.id)
            service.privateLayerCount = try settings.privateLayerCount()
        }
        service.storeKeys = try directory.keys()
        service.isInstalled = directory.path == ControlClient.service.path
        service.modelName = try settings.string("model").map {
            try store.nameOfModel($0, keys: service.storeKeys)
        }
        service.findNode = { settings.askedNode(directory) }
        service.hasChosenMesh = { settings.hasChosenMesh || settings.hasInvited(directory) }
        // The members of a fleet were admitted by its owner.
        service.announcesReaders = Fleet(swarm: try settings.swarmName()) == nil
        service.patience = try settings.seconds("wait")
        service.activations = try settings.activations()
        service.imageTokenLimit = try settings.integer("image-tokens", in: 1...Limits.positionCount)
        service.draft = try draft(settings, store)
        if settings.isSet("wait") { service.loop.node.outagePatience = .zero }
        return service
    }

    private static func draft(_ settings: Settings, _ store: ModelStore) throws -> DraftSource {
        switch settings.string("draft") ?? "auto" {
        case "none": return .none
        case "text": return .text
        case "auto": return .automatic
        case let name:
            guard let stored = try store.model(named: name), stored.hasAllPieces else {
                throw CommandError(
                    "Draft model '\(name)' is missing from the store or incomplete. See bored "
                        + "model list.")
            }
            // The clients of a server and the lines of a batch choose their own models, which one
            // draft model need not all suit.
            let isRequired = !["serve", "batch"].contains(settings.command.name)
            return .model(try DraftModel(stored.manifest, store: store, isRequired: isRequired))
        }
    }
}

extension OptionSpecification {
    static let usualModel = OptionSpecification(
        "model", .value("NAME"),
        "model to use (default: the first that the local node serves, or else the one available)")
}

extension Settings {
    /// Whether the options or a saved invite code name a mesh. If not, the command only meets
    /// whoever is on the local network.
    var hasChosenMesh: Bool {
        ["peer", "swarm", "fleet", "trust"].contains(where: isSet) || joined() != nil
            || string("swarm") != "public"
    }

    /// Whether `bored invite` has been run for the data directory or for the installed service.
    fileprivate func hasInvited(_ directory: DataDirectory) -> Bool {
        DataDirectory.hasInvited(in: directory.path)
            || string("data") == nil && DataDirectory.hasInvited(in: ControlClient.service.path)
    }

    /// The models available for prompts: those in the data directory and, without `--data`, any of
    /// the installed service's that this user can read.
    func askedStore() throws -> ModelStore {
        let directory = try dataDirectory()
        return string("data") == nil
            ? ModelStore(in: directory, beside: ControlClient.service) : ModelStore(in: directory)
    }

    /// The local node: the data directory's or, without `--data`, the installed service's, even if
    /// this user may not control it.
    func askedNode(_ directory: DataDirectory) -> RunningNode? {
        if let own = directory.runningNode() { return own }
        guard string("data") == nil else { return nil }
        if let service = ControlClient.service.runningNode() { return service }
        // A killed node leaves its file behind. Signal 0 only tests whether the process exists.
        guard ControlClient.service.refusal != nil, let node = ServiceFollowing.node(),
            node.processID > 0, kill(pid_t(clamping: node.processID), 0) == 0 || errno == EPERM
        else { return nil }
        return node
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
