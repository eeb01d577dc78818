import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Wire

/// `bored health --swarm-wide`: estimates statistics for a whole swarm from a sample of its nodes,
/// with no central registry.
enum SwarmHealth {
    static let option = OptionSpecification(
        .swarmWide, .flag, "estimate a swarm of any size from a sample of a few hundred nodes")

    static func run(_ settings: Settings) throws -> Int32 {
        for other in [OptionName.all, .watch] where settings.flag(other) {
            let own = settings.flag(.swarmWide) ? "swarm-wide" : "html"
            throw UsageError(
                "--\(own) takes a single sample and cannot be combined with --\(other).")
        }
        let page = try HealthPage(settings)
        do {
            guard let found = try findings(HealthCommand.resolvingHere(settings)) else { return 0 }
            try page?.write(found)
            if settings.wantsJSON { Console.line(found.json.text) } else { Console.out(found.text) }
            return found.incompleteCount > 0 ? 1 : 0
        } catch let error as CommandError {
            try page?.write(nil)
            throw error
        }
    }

    /// Returns nil if the user interrupts the sample.
    private static func findings(_ settings: Settings) throws -> SwarmFindings? {
        let contacts = try settings.bootstrapPeers(try? settings.dataDirectory())
        var session = try start(settings)
        let start = SystemClock.now()
        let census = try sample(&session, through: contacts, settings)
        let end = SystemClock.now()
        guard let report = census.report(at: end) else {
            try session.leave()
            if session.isInterrupted { return nil }
            throw CommandError(
                "Too few nodes responded in time. Query them all with bored health --all.",
                exitCode: 2)
        }
        let names = report.models.map { risk in
            session.loop.node.manifest(risk.model)?.manifest.name ?? risk.model.short
        }
        try session.leave()
        return SwarmFindings(
            report: report, names: names, time: end.since(start),
            byteCount: Int(clamping: session.loop.trafficByteCount))
    }

    /// Connects a client to a swarm and takes a census. Throws if no bootstrap peer responds.
    static func sample(
        _ session: inout MeshSession, through contacts: BootstrapPeers, _ settings: Settings
    )
        throws -> Census
    {
        let timeout = try settings.seconds(.wait)
        guard let census = try session.census(through: contacts.addresses, startingWithin: timeout)
        else { throw CommandError(noResponseFrom: contacts, exitCode: 2) }
        return census
    }

    /// Starts a client for sampling a swarm, which has no peers yet.
    static func start(_ settings: Settings) throws -> MeshSession {
        let identity = ClientIdentity()
        let node = NodeSettings.visitor(
            swarm: settings.swarm.key, firstSequence: identity.firstSequence)
        var given = NodeLoopSettings(client: node)
        try settings.addMembership(to: &given, for: identity.keys.id)
        return try MeshSession(
            keys: identity.keys, settings: given, store: nil, watchesSignals: true)
    }
}
