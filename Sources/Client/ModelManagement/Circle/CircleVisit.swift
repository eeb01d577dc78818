import Circle
import Identity
public import MeshNode
public import MeshSession
import Pieces
import Platform
public import Primitives
import Runtime
public import Store
public import Wire

/// A client's connection to the user's circle, through which it manages the circle's models.
public struct CircleVisit: ~Copyable {
    var session: MeshSession
    let timeout: Interval
    let store: ModelStore
    private let isCanceled: () -> Bool

    /// Connects to the circle's nodes. Throws if none of them responds.
    ///
    /// - Parameters:
    ///   - session: a session that has contacted `peers`, and serves the pieces of `store`.
    ///   - timeout: how long to wait for nodes that make no progress.
    ///   - isCanceled: ends the visit's waits, as a signal does if the session watches for them.
    public static func start(
        _ session: consuming MeshSession, through peers: BootstrapPeers, store: ModelStore,
        timeout: Interval, isCanceled: @escaping () -> Bool
    ) throws -> CircleVisit {
        var visit = CircleVisit(
            session: session, timeout: timeout, store: store, isCanceled: isCanceled)
        guard try visit.session.health(within: min(timeout, .seconds(5))) != nil else {
            throw ModelManagementError.noResponse(peers)
        }
        visit.session.stateRefreshInterval = .milliseconds(500)
        guard try visit.wait(atMost: .seconds(2), until: { $0.hasCircle }) else {
            throw ModelManagementError.noCircle
        }
        return visit
    }

    /// The names of the circle's nodes, for messages.
    public var names: NodeNames { session.loop.node.names }

    /// Asks the circle's nodes what they store.
    ///
    /// - Parameter node: The node that uses the visit's store, if the report has to know it.
    public mutating func report(beside node: RunningNode? = nil) throws -> FleetReport {
        let snapshot = try session.takeStock()
        try checkInterruption()
        return FleetReport(snapshot, here: .init(store, node: node))
    }

    /// Ends the visit in a process that goes on without it.
    public consuming func finish() {
        try? session.leave()
        session.finish()
    }

    /// Runs the event loop for a moment, and keeps the states of the nodes up to date. Throws after
    /// an interruption.
    mutating func turn() throws -> [NodeEvent] {
        try checkInterruption()
        return try session.turn()
    }

    /// Runs the event loop until a condition holds, and returns whether it did in time. Throws
    /// after an interruption.
    mutating func wait(atMost limit: Interval? = nil, until isMet: (borrowing Node) -> Bool) throws
        -> Bool
    {
        try session.wait(atMost: limit ?? timeout) { isMet($0) || isCanceled() }
        if isMet(session.loop.node) { return true }
        try checkInterruption()
        return false
    }

    private func checkInterruption() throws(ModelManagementError) {
        guard session.isInterrupted || isCanceled() else { return }
        throw .interrupted
    }

    /// Finds a model in the store or on the mesh, and offers its stored pieces to the circle.
    public mutating func findModel(_ word: String) throws -> ModelManifest {
        if let stored = try store.uniqueModel(matching: word) {
            offer(stored.signed)
            return stored.manifest
        }
        let listed = try report().models(meantBy: word).first
        if let listed, let obstacle = listed.obstacle ?? listed.sleepers?.obstacle,
            case .storedOffline = obstacle
        {
            throw ModelManagementError.unavailable(model: listed.about.name, obstacle)
        }
        let known = Array(Set(session.loop.node.knownModelNames))
        let digest = listed?.about.model.description
        let query = ManifestQuery(
            (listed?.isLatest == true ? digest : nil) ?? ModelName.find(word, among: known)
                ?? digest ?? word)
        session.loop.with { node, now, outbox in
            node.findModel(query, isServed: false, at: now, into: &outbox)
        }
        let end = SystemClock.now() + min(timeout, .seconds(5))
        search: while SystemClock.now() < end {
            for event in try turn() {
                switch event {
                case .manifestFound(let signed) where query.matches(signed.manifest):
                    return signed.manifest
                case .manifestMissing(query): break search
                default: break
                }
            }
        }
        let available = known + store.models().map(\.manifest.name)
        throw ModelManagementError.unknownModel(word, available: available)
    }

    /// Lets nodes download a stored model's manifest and pieces from this process.
    mutating func offer(_ model: SignedManifest) {
        let pieces = store.statuses(of: model.manifest)
        session.loop.with { node, now, outbox in
            node.addModel(model, pieces: pieces, isServed: false, at: now, into: &outbox)
        }
    }

    /// Pins or releases a model for the whole circle, and waits until a node has accepted that.
    mutating func decide(about model: Digest, isPinned: Bool, isNews: Bool = true) throws {
        // A proposal loses against a concurrent decision, which the next one then overrides.
        for _ in 0..<5 {
            let pin = session.loop.with { node, now, outbox in
                node.propose(model, isPinned: isPinned, isNews: isNews, at: now, into: &outbox)
            }
            if try wait(atMost: .seconds(2), until: { $0.pins.contains(pin) }) { return }
        }
        throw ModelManagementError.unconfirmed
    }

    /// Erases the prefix caches of the running nodes. Returns their names, and those of the
    /// computers that are off or have not confirmed it.
    ///
    /// - Parameter local: The nodes whose directories the caller erases, so they may be off.
    public mutating func eraseCaches(local: [NodeID]) throws -> (erased: [String], silent: [String])
    {
        let off = try session.takeStock().members.filter { $0.state == nil }.map(\.inventory.node)
            .filter { !local.contains($0) }
        let asked = session.loop.with { $0.eraseCaches(at: $1, into: &$2) }
        let end = SystemClock.now() + timeout
        var silent = asked
        while !silent.isEmpty, SystemClock.now() < end {
            for case .cachesErased(let node) in try turn() { silent.removeAll { $0 == node } }
        }
        return (
            asked.filter { !silent.contains($0) }.map(names.label).sorted(),
            (silent + off.filter { !asked.contains($0) }).map(names.label)
        )
    }

    public mutating func leave() throws { try session.leave() }
}
