import Presence
import Discovery
import Glibc
import Identity
import MeshNode
import MeshSession
import ModelManagement
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// The process that serves a curated swarm. `CuratedNodeSupervisor` starts it with a data directory
/// of its own, so it has none of the household's keys, peers or models.
enum CuratedNode {
    static let subject = "curated swarm"

    static func run(_ settings: Settings) throws -> Int32 {
        let parent = getppid()
        // Idle detection ignores niced processes, so the first node won't yield to this one.
        _ = nice(1)
        let directory = try settings.dataDirectory()
        let lock = try directory.lock()
        let (keys, store) = (try directory.keys(), ModelStore(in: directory))
        let log = NodeLog(isJSON: settings.wantsJSON, swarm: try settings.swarmName())
        let first = directory.firstSequence(wallMilliseconds: wallMilliseconds())
        try directory.noteSequence(first)
        var given = try NodeCommand.loopSettings(
            settings, directory, firstSequence: first, log: log)
        try settings.addMembership(to: &given, for: keys.id)
        try? store.removeUnused()
        var loop = try start(keys, given, store)
        try loop.watchSignals()
        log.write("listening", "node \(keys.id.short) on \(loop.address)")
        var running = RunningNode(
            address: loop.address, processID: Int(getpid()), swarm: log.swarm, id: keys.id)
        var contacts = ContactSearch(try settings.contactNames())
        var mainline = try MainlineAccess(settings, in: directory)
        let hub = try HubFetcher(into: directory, for: loop, environment: environmentValue)
        loop.with { $0.meet(directory.keptPeers(), at: $1, into: &$2) }
        var nextReport = Instant.origin
        while !loop.isSignalled, getppid() == parent {
            if let failure = hub.advance(&loop) { log.write("hub", failure) }
            let nextLook = min(try contacts.advance(&loop, log), try mainline.advance(&loop))
            for event in try loop.turn(until: nextLook) {
                if case .note(let note) = event { log.write(note, names: NodeNames()) }
                if case .keepSeeds(let records) = event { try? directory.keep(peers: records) }
            }
            guard nextReport <= SystemClock.now() else { continue }
            nextReport = SystemClock.now() + .milliseconds(500)
            let before = running
            running.models = loop.node.curatedCatalog?.names ?? []
            running.warnings = [try report(on: loop.node, settings)]
            if running != before { try directory.announce(running, holding: lock) }
        }
        try loop.leave()
        directory.withdraw(holding: lock)
        loop.finish()
        return 0
    }

    /// Takes any free port if the usual one is in use.
    private static func start(_ keys: NodeKeys, _ settings: NodeLoopSettings, _ store: ModelStore)
        throws -> NodeLoop
    {
        do throws(SystemError) {
            return try NodeLoop(keys: keys, settings: settings, store: store)
        } catch {
            guard error.code == EADDRINUSE, settings.node.advertisedAddresses.isEmpty else {
                throw error
            }
            var other = settings
            other.listen.port = 0
            return try NodeLoop(keys: keys, settings: other, store: store)
        }
    }

    /// What `bored status` says about the swarm.
    private static func report(on node: borrowing Node, _ settings: Settings) throws
        -> RunningNode.Warning
    {
        guard let catalog = node.curatedCatalog else {
            return .init(
                subject, "None of its nodes has sent the catalog yet.",
                node.isMainlineReachable == false
                    ? "The BitTorrent DHT does not respond. Ask the curator for a code with an "
                        + "address."
                    : "If that lasts, ask the curator whether the swarm is running.")
        }
        guard catalog.admits(settings.software) else {
            return .init(
                subject,
                "It needs version \(catalog.minimumVersion) or later, so nothing is served.",
                "Update BoredMesh, or run bored leave.")
        }
        func text(_ verb: String, _ holdings: [Holding]) -> String? {
            let parts = holdings.filter { !$0.layers.isEmpty }.compactMap { held in
                catalog[held.model].map {
                    "\($0.manifest.name) layers \(held.layers.inclusiveText)"
                }
            }
            return parts.isEmpty ? nil : verb + " " + parts.joined(separator: ", ")
        }
        let state = node.ownState
        let activity =
            switch node.presence {
            case .idle:
                text("Serving", state.holdings) ?? text("Downloading", state.pending)
                    ?? "Holding no layers"
            case .paused: "Not serving while this computer is paused, in use or working for you"
            default: "Not serving: \(node.presence.clause)"
            }
        let sizes = try ["memory", "disk", "daily-data"].map {
            sizeText(try settings.byteCount($0) ?? 0)
        }
        return .init(
            subject, "\(activity); \(counted(node.knownStates.count, "other node")) in sight.",
            "It may use \(sizes[0]) of memory, \(sizes[1]) of disk and \(sizes[2]) of traffic a "
                + "day."
        )
    }
}
