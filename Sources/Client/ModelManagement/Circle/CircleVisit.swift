import Circle
import Generating
import Identity
import MeshNode
import MeshSession
import Pieces
import Platform
import Primitives
import Runtime
import Store
import Wire

/// A command's connection to the user's circle, through which it manages the circle's models.
struct CircleVisit: ~Copyable {
    static let options: [OptionSpecification] = [
        .peers, .swarm, .data,
        .init(
            "wait", .value("SECONDS"), "how long to wait for nodes that make no progress",
            standard: "30"), .config, .json,
    ]

    var session: MeshSession
    let timeout: Interval
    let store: ModelStore

    /// Connects to the circle's nodes. Throws if none of them responds.
    ///
    /// - Parameter target: The store that a model is being imported into, if any. The import then
    ///   handles signals.
    static func start(_ settings: Settings, importingInto target: ModelStore? = nil) throws
        -> CircleVisit
    {
        let contacts = try settings.bootstrapPeers(try settings.dataDirectory())
        let (store, timeout) = (try target ?? settings.askedStore(), try settings.seconds("wait"))
        var session = try settings.joinMesh(
            through: contacts.addresses, store: store, watchesSignals: target == nil)
        guard try session.health(within: min(timeout, .seconds(5))) != nil else {
            throw CommandError(noResponseFrom: contacts)
        }
        session.stateRefreshInterval = .milliseconds(500)
        var visit = CircleVisit(session: session, timeout: timeout, store: store)
        guard try visit.wait(atMost: .seconds(2), until: { $0.hasCircle }) else {
            throw CommandError(
                "No node of your circle responds, and other nodes don't load models for you. "
                    + (ControlClient.service.refusal
                        ?? "Start one with bored node, or join with a code from bored invite."))
        }
        return visit
    }

    /// Runs the event loop for a moment, and keeps the states of the nodes up to date. Throws after
    /// Ctrl-C.
    mutating func turn() throws -> [NodeEvent] {
        try checkInterruption()
        return try session.turn()
    }

    /// Runs the event loop until a condition holds, and returns whether it did in time. Throws
    /// after Ctrl-C.
    mutating func wait(atMost limit: Interval? = nil, until isMet: (borrowing Node) -> Bool) throws
        -> Bool
    {
        try session.wait(atMost: limit ?? timeout) { isMet($0) || Interruption.hasCome }
        if isMet(session.loop.node) { return true }
        try checkInterruption()
        return false
    }

    private func checkInterruption() throws(CommandError) {
        guard session.isInterrupted || Interruption.hasCome else { return }
        throw CommandError("Interrupted.", exitCode: 130)
    }

    /// Finds a model in the store or on the mesh, and offers its stored pieces to the circle.
    mutating func findModel(_ word: String) throws -> ModelManifest {
        if let stored = try store.model(named: word) {
            offer(stored.signed)
            return stored.manifest
        }
        let known = session.loop.node.namedModels
        let query = ManifestQuery(ModelName.find(word, among: known) ?? word)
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
        throw CommandError(
            "\(RequestError.unknownModel(word, available: available, isAlone: false))")
    }

    /// Lets nodes download a stored model's manifest and pieces from this process.
    mutating func offer(_ model: SignedManifest) {
        let pieces = store.statuses(of: model.manifest)
        session.loop.with { node, now, outbox in
            node.addModel(model, pieces: pieces, isServed: false, at: now, into: &outbox)
        }
    }

    /// Pins or releases a model for the whole circle, and waits until a node has accepted that.
    mutating func decide(about model: Digest, isPinned: Bool) throws {
        // A proposal loses against a concurrent decision, which the next one then overrides.
        for _ in 0..<5 {
            let pin = session.loop.with { node, now, outbox in
                node.propose(model, isPinned: isPinned, at: now, into: &outbox)
            }
            if try wait(atMost: .seconds(2), until: { $0.pins.contains(pin) }) { return }
        }
        throw CommandError("No node of your circle confirmed the change. Try again.")
    }

    mutating func leave() throws { try session.leave() }
}
