import Generating
import Glibc
import Identity
import Membership
import MeshNode
import MeshSession
import ModelManagement
import Networking
import Platform
import Primitives
import Runtime
import Store
import Tensors
import Wire

/// The command-line options that `bored prompt`, `chat`, `serve` and `batch` share, and the mesh
/// client settings that they produce.
enum ServiceOptions {
    static let all: [OptionSpecification] = OptionSpecification.joined(
        [
            .peers, .swarm, .data,
            .init(.alone, .flag, "run the whole model in this process, without a mesh"),
            .usualModel, .wait, .activations, .kvCache,
            .init(
                .as, .value("NAME"),
                "use a persistent identity, so nodes can reuse the KV caches of its last run"),
            .init(
                .draft, .value("MODEL"),
                "speculative decoding: a small model with the same vocabulary, text (draft from "
                    + "repeated text), auto (also use an MTP layer or a stored model) or none",
                standard: "auto"),
            .init(
                .draftLimit, .value("PERCENT"),
                "most rejected drafts per 100 generated tokens, which nodes are paid for too "
                    + "(default: no limit, 100 for a recurrent model, 25 on a metered link)"),
        ], OptionSpecification.trusting,
        [
            .init(
                .cache, .value("SIZE"),
                "memory for local KV caches (default: a quarter of RAM)"),
            .threads, .kernel, .tensorParallel, .config,
        ])

    /// Builds the settings of a client for prompts that keeps looking for peers.
    ///
    /// - Parameter word: The first model to be used, or nil for the default.
    static func answering(
        _ settings: Settings, as identity: borrowing ClientIdentity, asking word: String? = nil
    ) throws -> AnswerSettings {
        var answering = try self.answering(settings, as: identity, isAlone: settings.flag(.alone))
        let store = answering.session.store
        try addPeerSearch(
            to: &answering.session, settings,
            isSelfSufficient: try store.answers(word ?? settings.string(.model)))
        return answering
    }

    /// Builds the settings of a client for prompts, except for its bootstrap peers, which the
    /// caller supplies.
    static func answering(
        _ settings: Settings, as identity: borrowing ClientIdentity, isAlone: Bool
    ) throws -> AnswerSettings {
        // The default model is the catalog's first.
        if let swarm = settings.curatedSwarm { _ = try settings.catalog(of: swarm) }
        let session = try session(settings, as: identity, isAlone: isAlone)
        var answering = AnswerSettings(session)
        if !settings.flag(.alone) {
            let directory = try settings.dataDirectory()
            answering.session.findCacheKey = { directory.cacheKey() }
            answering.session.loop.diskCache = DiskCache(in: directory)
        }
        if settings.curatedSwarm != nil {
            let hub = try HubFetcher(
                into: settings.dataDirectory(), environment: CuratedNodeOptions.environment)
            answering.session.tendHub = { [warn = session.loop.warn] loop in
                if let failure = hub.advance(&loop) { warn(failure) }
            }
        }
        answering.modelName = try settings.string(.model).map {
            try settings.nameOfModel(pulledElsewhere: $0)
                ?? session.store.nameOfModel($0, keys: session.storeKeys)
        }
        answering.precision = try settings.precision()
        answering.imageTokenLimit = try settings.integer(
            .imageTokens, in: 1...Limits.positionCount)
        answering.draft = try draft(settings, session)
        answering.draftWasteLimit =
            try settings.percentage(.draftLimit, in: 0...1_000).map { Double($0) / 100 }
            ?? .infinity
        answering.chatTemplates = try settings.chatTemplates(
            for: answering.modelName, in: session.store)
        return answering
    }

    /// Builds the settings of a client for tasks under a new key, except for its bootstrap peers.
    static func session(_ settings: Settings) throws -> ClientSettings {
        try session(settings, as: ClientIdentity(), isAlone: settings.flag(.alone))
    }

    /// Makes a client keep looking for peers: those of `--peer`, the local node, or nodes on the
    /// local network. With `--alone` it looks for none.
    ///
    /// - Parameter isSelfSufficient: Whether the local network is not worth searching.
    static func addPeerSearch(
        to session: inout ClientSettings, _ settings: Settings,
        isSelfSufficient: @autoclosure () throws -> Bool = false
    ) throws {
        // Malformed names fail immediately. A name that does not resolve yet may resolve later.
        let names = try settings.contactNames()
        var search = try settings.peerSearch(try settings.dataDirectory())
        guard !session.isAlone else { return }
        if try isSelfSufficient() { search.usesLocalNetwork = false }
        session.findCircleKey = { settings.circleKey() }
        let (everywhere, isClosed) = (search.repeated(preferring: names), session.isClosed)
        let find = { @Sendable [search] in
            isClosed() ? search.localNode.map { [$0] } ?? [] : everywhere()
        }
        session.findPeers = find
        guard settings.command.name == "serve", settings.swarm.isFleet else { return }
        // The node that a server was told about may be off when the server next starts.
        let directory = try settings.dataDirectory()
        session.findPeers = { [search] in
            find()
                + (names.isEmpty && search.localNode != nil
                    ? [] : directory.addresses(of: .fleetNodes))
        }
        session.keepPeers = { latest in
            let all = latest + directory.addresses(of: .fleetNodes).filter { !latest.contains($0) }
            try? directory.keep(Array(all.prefix(Limits.rememberedNodeCount)), as: .fleetNodes)
        }
    }

    private static func session(
        _ settings: Settings, as identity: borrowing ClientIdentity, isAlone: Bool
    ) throws -> ClientSettings {
        let directory = try settings.dataDirectory()
        let store = try settings.askedStore()
        var session =
            isAlone
            ? ClientSettings(alone: store)
            : ClientSettings(
                client: identity.keys, swarm: settings.swarm,
                firstSequence: identity.firstSequence, store: store,
                runsOwnLayers: settings.mesh.peers.isEmpty)
        session.loop.threadCount = try settings.threadCount()
        session.loop.kernels = try settings.kernels()
        session.loop.node.tensorParallelism = try settings.tensorParallelism()
        if let limit = try settings.byteCount(.cache) { session.loop.cacheByteLimit = limit }
        // The weights on a GPU are no part of the budget, or would look like other programs.
        if isAlone || session.loop.node.runsOwnLayers, session.loop.kernels.device == nil {
            session.loop.node.memoryBudget = NodeLoopSettings.clientBudget
            session.loop.isCacheFixed = settings.isSet(.cache)
        }
        // These options say how this process computes, and the node would ignore them.
        session.loop.node.usesLocalNode = ![.threads, .kernel, .cache, .tensorParallel]
            .contains(where: settings.isSet)
        session.loop.warn = { Console.note("(\($0))") }
        if !isAlone {
            try settings.addTrust(to: &session.loop)
            try settings.addMembership(to: &session.loop, for: identity.keys.id)
            session.privateLayerCount = try settings.privateLayerCount()
        }
        session.storeKeys = try directory.manifestKeys()
        session.findNode = { settings.askedNode(directory) }
        session.hasChosenMesh = { settings.hasChosenMesh || settings.hasInvited(directory) }
        session.isClosed = { settings.isClientClosed(directory) }
        // The members of a fleet were admitted by its owner.
        session.announcesReaders = !settings.swarm.isFleet
        session.timeout = try settings.seconds(.wait)
        if settings.isSet(.wait) { session.loop.node.outagePatience = .zero }
        return session
    }

    private static func draft(_ settings: Settings, _ session: ClientSettings) throws -> DraftSource
    {
        let store = session.store
        switch settings.string(.draft) ?? "auto" {
        case "none": return .none
        case "text": return .text
        case "auto": return .automatic
        case let word:
            let name = try store.nameOfModel(word, keys: session.storeKeys)
            guard let stored = try store.model(named: name), stored.hasAllPieces else {
                throw CommandError(
                    "Draft model '\(name)' is missing from the store or incomplete. See bored "
                        + "model list, and get it with bored pull. --draft also takes auto, text "
                        + "and none.")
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
        .model, .value("NAME"),
        "model to use (default: the first that the local node serves, or else the one available)")
}

extension Settings {
    /// The models available for prompts: those in the data directory and, without `--data`, any of
    /// the installed service's that this user can read.
    func askedStore() throws -> ModelStore {
        ModelStore(visibleIn: try dataDirectory())
    }

    /// The local node: the data directory's or, without `--data`, the installed service's, even if
    /// this user may not control it.
    func askedNode(_ directory: DataDirectory) -> RunningNode? {
        if let own = directory.runningNode() { return own }
        guard mesh.data == nil else { return nil }
        if let service = ControlClient.service.runningNode() { return service }
        return ControlClient.service.refusal == nil ? nil : .ofRunningService
    }
}

extension RunningNode {
    /// The installed service's node if its process exists, even if it does not respond.
    static var ofRunningService: RunningNode? {
        // A killed node leaves its file behind. Signal 0 only tests whether the process exists.
        guard let node = ofInstalledService(), node.processID > 0,
            kill(pid_t(clamping: node.processID), 0) == 0 || errno == EPERM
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
        if EmbeddedModel.isMeant(by: word) || ModelReference.isPath(word) { return true }
        return try model(named: word)?.writesText ?? false
    }
}
