import Circle
import Discovery
import Identity
import JSON
import Membership
import MeshSession
import ModelManagement
import Placement
import Platform
import Primitives
import Runtime
import Store
import Wire

/// Lets a command see and use the models on the user's other computers.
extension Settings {
    /// The options of a client in the local node's swarm, unless the command names its own mesh.
    func followingLocalNode() throws -> Settings {
        let running = (try? dataDirectory())?.runningNode()
        let hasOptions = command.option(.swarm) != nil
        if hasOptions, [.peer, .swarm, .join, .fleet].contains(where: isSet) || running == nil {
            return self
        }
        var arguments: [String] = []
        if let data = mesh.data { arguments += ["--data", data] }
        if let running { arguments += ["--swarm", running.swarm.name] }
        if let wait = string(.wait) { arguments += ["--wait", wait] }
        return try Settings(
            LoadCommand.specification, arguments: arguments + ["MODEL"],
            environment: environmentValue,
            readFile: SwarmChoice.localFile)
    }

    /// Where to ask about the user's computers. Without a local node, a fleet is also sought on the
    /// local network, because the addresses in its invite code may have changed.
    func ownComputers() throws -> BootstrapPeers? {
        let (known, search) = (try knownPeers(), try peerSearch(try? dataDirectory()))
        guard mesh.peers.isEmpty, search.localNode == nil, search.swarm.isFleet,
            let found = search.neighbors(within: DiscoverySettings.lookTime)
        else { return known }
        let others = (known?.addresses ?? []).filter { !found.addresses.contains($0) }
        return BootstrapPeers(addresses: found.addresses + others, swarm: search.swarm)
    }

    /// Connects to the user's computers without searching for them. Nil if none is known.
    ///
    /// - Parameter store: The store into which pieces are downloaded.
    func visitFleet(with store: ModelStore) throws -> CircleVisit? {
        let client = try followingLocalNode()
        guard !flag(.alone), !client.isGuest, client.circleKey() != nil,
            try client.knownPeers() != nil
        else { return nil }
        return try client.visitCircle(importingInto: store)
    }

    /// The user's computers and models.
    func fleetListing() throws -> FleetListing {
        if curatedSwarm != nil { return try curatedListing() }
        if isGuest, let listing = LocalServer().mesh()?.listing { return listing }
        let client = try followingLocalNode()
        var snapshot = FleetSnapshot()
        if let peers = try client.ownComputers() {
            var session = try client.joinMesh(
                through: peers.addresses, isObserver: true, watchesSignals: false)
            guard try session.health(within: try client.seconds(.wait)) != nil else {
                throw CommandError(noResponseFrom: peers)
            }
            snapshot = try session.takeStock()
            try session.leave()
            session.finish()
        }
        return FleetListing(report(on: snapshot))
    }

    func report(on snapshot: FleetSnapshot) -> FleetReport {
        let here = FleetReport.Client(
            try? askedStore(), node: (try? dataDirectory()).flatMap(askedNode),
            memoryByteCount: NodeLoopSettings.clientBudget?.offer ?? MachineMemory.byteCount)
        return FleetReport(snapshot, here: here)
    }

    /// Whether a word can only stand for a repository of which this computer has no model.
    func isUnknownRepository(_ word: String) throws -> Bool {
        try word.contains("/") && !ModelReference.isFile(word) && !ModelFiles.isThere(word)
            && askedStore().model(named: word) == nil
    }

    /// The name of the model that another of the user's computers got from a repository, or of one
    /// in a curated swarm's catalog.
    func nameOfModel(pulledElsewhere word: String) throws -> String? {
        if let curatedSwarm { return try nameOfModel(word, in: curatedSwarm) }
        guard !isSet(.alone), try isUnknownRepository(word), let listing = try? fleetListing()
        else { return nil }
        return listing.models.model(meantBy: word)?.name
    }

    /// A node deletes them once they are unused, and an operator's policy may return to one.
    func deleteEarlierVersions(of model: Digest, in store: ModelStore) {
        guard (try? dataDirectory()).flatMap(askedNode) == nil, !isBesideService,
            !swarm.isFleet || mesh.isHome
        else { return }
        for earlier in store.earlierVersions(of: model) { try? store.delete(earlier) }
    }

    /// Stores the manifest of a model that only the user's other computers have, if they do.
    func copyManifestFromFleet(_ word: String) throws {
        guard !ModelReference.isFile(word), !ModelReference.isLocal(word),
            !EmbeddedModel.isMeant(by: word), let store = try? askedStore(),
            try store.model(named: word) == nil, var visit = try? visitFleet(with: store)
        else { return }
        if (try? visit.report().models(meantBy: word).isEmpty) == false {
            _ = try? visit.findModel(word)
        }
        visit.finish()
    }

    /// Copies a model that has to be whole on this computer from the user's others, if they have
    /// it. Returns the model if it did.
    ///
    /// - Parameter isPull: whether an update, or a missing MTP layer or encoder, is a reason too.
    @discardableResult
    func copyFromFleet(
        _ word: String, isPull: Bool = false,
        if isSuitable: (ModelCopy) -> Bool = { _ in true }
    ) throws
        -> ModelManifest?
    {
        guard !ModelReference.isFile(word), !ModelReference.isLocal(word),
            !EmbeddedModel.isMeant(by: word), let store = try? askedStore()
        else { return nil }
        let stored = try store.model(named: word)
        guard isPull || stored?.hasAllPieces != true, var visit = try? visitFleet(with: store)
        else { return nil }
        var progress = CopyProgress(of: word)
        let result = Result { () -> ModelManifest? in
            let report = try visit.report()
            if !isPull, let listed = report.models(meantBy: word).first, listed.about.kind != .chat,
                let obstacle = listed.obstacle, obstacle.isLasting
            {
                throw ModelManagementError.unavailable(model: listed.about.name, obstacle)
            }
            guard let listed = report.models(meantBy: word).first,
                isSuitable(listed.about),
                !listed.computers.isEmpty, listed.obstacle?.isLasting != true
            else { return nil }
            let isUpdate =
                isPull
                && report.snapshot.records.contains { record in
                    record.model == listed.about.model
                        && stored.map { record.updates(store.record(of: $0)) } ?? false
                }
            guard isUpdate || stored?.hasOptionalPiecesToo != true else { return nil }
            // The hub can repair what only a computer that is off has.
            if isPull, stored?.record?.source.isPlain == true, case .storedOffline = listed.obstacle
            {
                return nil
            }
            if case .storedOffline = listed.sleepers?.obstacle {
                try visit.wakeComputers(for: word) { Console.note("(\($0))") }
            }
            if let obstacle = listed.obstacle, case .storedOffline = obstacle {
                throw ModelManagementError.unavailable(model: word, obstacle)
            }
            let model = try visit.findModel(isUpdate ? "\(listed.about.model)" : word)
            try visit.copy(model) { progress.show($0, of: $1) }
            store.noteOrigin(listed.origin, of: model.digest)
            try visit.adoptRecord(of: model.digest)
            deleteEarlierVersions(of: model.digest, in: store)
            return model
        }
        progress.finish()
        visit.finish()
        do { return try result.get() } catch let error as ModelManagementError {
            throw CommandError(error)
        }
    }
}
