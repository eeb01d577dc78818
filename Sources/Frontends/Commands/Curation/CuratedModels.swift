import Discovery
import Identity
import JSON
import Membership
import MeshNode
import MeshSession
import Policies
import Primitives
import Runtime
import Store
import Transformers
import Wire

/// Lets a command see a curated swarm's catalog.
extension Settings {
    /// The settings with which a command visits a curated swarm.
    func visiting(_ code: Invitation) throws -> Settings {
        var choice = SwarmChoice(data: mesh.data)
        choice.codes = [code.text]
        return try Settings(client: choice, looksAround: false)
    }

    /// The catalog in the data directory, or in the local node's if that is newer.
    func savedCatalog(of swarm: CuratedSwarm) throws -> CuratedCatalog? {
        let directory = try dataDirectory()
        if let path = mesh.curatedNodePath {
            try directory.keep(
                DataDirectory.policies(of: swarm.signer, in: path).all, of: swarm.signer)
        }
        return DataDirectory.policy(of: swarm.signer, in: directory.path).flatMap {
            try? CuratedCatalog(in: $0)
        }
    }

    /// Puts a node or client into the swarm. A client deletes the models that have left the
    /// catalog, whose names others may now have.
    func addCatalog(of swarm: CuratedSwarm, to loop: inout NodeLoopSettings) throws {
        (loop.node.curatedSwarm, loop.directory) = (swarm, try dataDirectory())
        guard let catalog = try savedCatalog(of: swarm), loop.presence == nil else { return }
        let store = try ModelStore(in: dataDirectory())
        for model in store.models() where !model.isKept && catalog[model.manifest.digest] == nil {
            try store.delete(model.manifest.digest)
        }
    }

    /// The newest catalog. Without a local node that follows it, this asks the swarm.
    func catalog(of swarm: CuratedSwarm) throws -> CuratedCatalog {
        let catalog = try newestCatalog(of: swarm)
        // A server waits for the swarm to reopen.
        guard !catalog.isClosed || command.name == "serve" else { throw CommandError.closedSwarm }
        return catalog
    }

    private func newestCatalog(of swarm: CuratedSwarm) throws -> CuratedCatalog {
        if mesh.curatedNodePath != nil, let saved = try savedCatalog(of: swarm) { return saved }
        do { return try visitCuratedSwarm().catalog } catch let error as CommandError {
            // A server may start before the network is up, and keeps looking for peers.
            guard command.name == "serve", let saved = try savedCatalog(of: swarm) else {
                throw error
            }
            Console.note("(\(error))")
            return saved
        }
    }

    /// The name of the catalog's model that a word means: its name, digest or repository.
    func nameOfModel(_ word: String, in swarm: CuratedSwarm) throws -> String {
        let catalog = try catalog(of: swarm)
        guard let model = catalog.model(meantBy: word) else {
            let names = TerminalText.shown(catalog.names.joined(separator: ", "))
            throw CommandError("Model '\(word)' is not in the swarm's catalog, which has \(names).")
        }
        return model.manifest.name
    }

    /// The catalog's models as `bored list` shows them.
    func curatedListing() throws -> FleetListing {
        let (catalog, health) = try visitCuratedSwarm()
        guard !catalog.isClosed else { throw CommandError.closedSwarm }
        let models = catalog.models.map { model in
            let manifest = model.manifest
            let isHeld = health.models.contains { $0.digest == manifest.digest && $0.isHeld }
            let state = isHeld ? "loaded" : "unavailable"
            let reason = isHeld ? "" : "some layers have no idle volunteer"
            let contextLength = (try? ModelShape(decoding: manifest.shape))?.contextLength ?? 0
            var object = JSONLine()
            object.add("name", manifest.name)
            object.add("digest", manifest.digest.description)
            object.add("bytes", Int(clamping: model.byteCount))
            object.add("kind", "chat")
            object.add("layers", manifest.layerCount)
            object.add("contextLength", contextLength)
            object.add("state", state)
            if !isHeld { object.add("reason", reason) }
            object.add("origin", model.origin)
            return FleetListing.Model(
                name: TerminalText.shown(manifest.name), digest: manifest.digest.description,
                kind: "chat", state: state, reason: reason,
                origin: TerminalText.shown(model.origin),
                byteCount: Int(clamping: model.byteCount), layerCount: manifest.layerCount,
                contextLength: contextLength, json: object.text)
        }
        return FleetListing(models: models)
    }

    func visitCuratedSwarm() throws -> (catalog: CuratedCatalog, health: HealthReport) {
        let (peers, time) = (try bootstrapPeers(dataDirectory()), try seconds(.wait))
        var session = try joinMesh(
            through: peers.addresses, isObserver: true, watchesSignals: false)
        guard let health = try session.health(within: time) else {
            // Without these, the next command waits for a slow DNS server.
            try? dataDirectory().keep(substitutes: [])
            throw CommandError(noResponseFrom: peers)
        }
        try session.wait(atMost: time) { $0.curatedCatalog != nil }
        // A returning user starts with a saved catalog.
        try session.wait(atMost: Limits.policyAnswerTime) { !$0.isCatchingUpWithPolicy }
        let catalog = session.loop.node.curatedCatalog
        let records = session.loop.node.knownStates.map(\.record)
        if !records.isEmpty { try? dataDirectory().keep(substitutes: records) }
        try session.leave()
        session.finish()
        guard let catalog else {
            throw CommandError("No node of the swarm has sent its catalog yet. See bored status.")
        }
        return (catalog, health)
    }
}

extension CommandError {
    static var closedSwarm: CommandError {
        CommandError("The curator has closed this swarm, so it serves no models.")
    }
}
