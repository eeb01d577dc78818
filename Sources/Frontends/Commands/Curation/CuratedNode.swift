import Discovery
import Glibc
import Identity
import Ledger
import MeshNode
import MeshSession
import ModelManagement
import Networking
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// The process that serves a curated swarm. `CuratedNodeSupervisor` starts it with a data directory
/// of its own, so it has none of the household's keys, peers or models.
enum CuratedNode {

    static func run(_ settings: Settings) throws -> Int32 {
        let parent = getppid()
        // The owner's programs get the CPU first, and idle detection ignores niced processes.
        _ = nice(10)
        let directory = try settings.dataDirectory()
        let lock = try directory.lock()
        let (keys, isCopy) = try directory.unsharedKeys()
        let store = ModelStore(in: directory)
        let log = NodeLog(isJSON: settings.wantsJSON, swarm: settings.swarm)
        if isCopy { log.write("key", "this data directory is a copy, so it has a new key") }
        let ledger = directory.curatedLedger()
        let given = try loopSettings(settings, for: keys.id, ledger: ledger, log: log)
        try fit(store, into: given.node.diskByteLimit ?? .max, settings)
        var meter = try CuratedMeter(of: store, in: ledger, settings)
        var loop = try start(keys, given, store)
        try loop.watchSignals()
        meter.advance(&loop, at: SystemClock.now())
        log.write("listening", "node \(keys.id.short) on \(loop.address)")
        var running = RunningNode(
            address: loop.address, processID: Int(getpid()), swarm: log.swarm, id: keys.id)
        var contacts = ContactSearch(try settings.contactNames())
        var mainline = try MainlineAccess(settings, in: directory)
        let hub = HubFetcher(into: directory, environment: CuratedNodeOptions.environment)
        loop.with { $0.meet(directory.keptPeers(), at: $1, into: &$2) }
        var (nextReport, wasCutOff) = (Instant.origin, Bool?.none)
        var usage = (text: "", until: Instant.origin)
        while !loop.isSignalled, getppid() == parent {
            if let failure = hub.advance(&loop) { log.write("hub", failure) }
            let nextLook = min(try contacts.advance(&loop, log), try mainline.advance(&loop))
            // Without traffic the node loses its peers, although they are still there.
            let isCutOff = loop.node.presence == .dataBudgetSpent
            if exchange(&wasCutOff, with: isCutOff) != isCutOff {
                try? directory.keep(substitutes: isCutOff ? directory.keptPeers() : [])
            }
            for event in try loop.turn(until: nextLook) {
                if case .note(let note) = event { log.write(note, names: NodeNames()) }
                if case .keepSeeds(let records) = event, !isCutOff {
                    try? directory.keep(peers: records)
                }
            }
            guard nextReport <= SystemClock.now() else { continue }
            nextReport = SystemClock.now() + .milliseconds(500)
            meter.advance(&loop, at: SystemClock.now())
            // Each change of the report is written to disk.
            if usage.until <= nextReport {
                usage = (Self.usage(of: loop), nextReport + .seconds(15))
            }
            let before = running
            running.models = loop.node.curatedCatalog?.names ?? []
            running.warnings = [
                try report(on: loop, usage: usage.text, lookup: contacts.error, settings)
            ]
            if running != before { try directory.announce(running, holding: lock) }
        }
        meter.record(loop)
        try loop.leave()
        directory.withdraw(holding: lock)
        loop.finish()
        return 0
    }

    private static func loopSettings(
        _ settings: Settings, for node: NodeID, ledger: DataDirectory, log: NodeLog
    ) throws -> NodeLoopSettings {
        let directory = try settings.dataDirectory()
        let first = directory.firstSequence(wallMilliseconds: wallMilliseconds())
        try directory.noteSequence(first, wallMilliseconds: wallMilliseconds())
        var given = try NodeCommand.loopSettings(
            settings, directory, firstSequence: first, log: log)
        try settings.addMembership(to: &given, for: node)
        given.openLedger = { settings in
            var elsewhere = settings
            elsewhere.directory = ledger
            return LedgerWriter.open(for: elsewhere)
        }
        return given
    }

    /// Deletes the pieces that exceed a limit which the owner has lowered, retired ones first.
    private static func fit(_ store: ModelStore, into limit: UInt64, _ settings: Settings) throws {
        try store.removeUnused()
        if let catalog = try settings.curatedSwarm.flatMap(settings.savedCatalog) {
            store.trimRetired(
                beside: catalog.models.map(\.manifest), quota: limit,
                atUnixSeconds: SystemClock.wallSeconds())
        }
        var counted: Set<PieceEntry> = []
        var byteCount: UInt64 = 0
        for model in store.models() {
            for (piece, status) in zip(model.manifest.pieces, store.statuses(of: model.manifest))
            where status != .absent && counted.insert(piece).inserted {
                byteCount += piece.byteCount
                if byteCount > limit { try store.remove(piece) }
            }
        }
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
}
