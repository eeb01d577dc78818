import Circle
import Identity
import MeshNode
import Pieces
import Platform
import Primitives
import Runtime
import Service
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

    var loop: NodeLoop
    let patience: Interval
    let store: ModelStore
    var nextPoll = Instant.origin

    /// Connects to the circle's nodes. Throws if none of them responds.
    ///
    /// - Parameter target: The store that a model is being imported into, if any. The import then
    ///   handles signals.
    static func start(_ settings: Settings, importingInto target: ModelStore? = nil) throws
        -> CircleVisit
    {
        let contacts = try ClientNode.contacts(settings, try settings.dataDirectory())
        let (store, patience) = (try target ?? settings.askedStore(), try settings.seconds("wait"))
        var loop = try ClientNode.start(
            settings, store: store, contacts: contacts.addresses, watchesSignals: target == nil)
        guard try HealthCommand.look(&loop, patience: min(patience, .seconds(5))) != nil else {
            throw ClientNode.nobodyAnswers(at: contacts)
        }
        var visit = CircleVisit(loop: loop, patience: patience, store: store)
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
        guard !loop.isSignalled, !Interruption.hasCome else {
            throw CommandError("Interrupted.", exitCode: 130)
        }
        if nextPoll <= SystemClock.now() {
            nextPoll = SystemClock.now() + .milliseconds(500)
            loop.with { node, now, outbox in node.askStates(at: now, into: &outbox) }
        }
        return try loop.turn(until: nextPoll)
    }

    /// Runs the event loop until a condition holds, and returns whether it did in time.
    mutating func wait(atMost limit: Interval? = nil, until isMet: (borrowing Node) -> Bool) throws
        -> Bool
    {
        let end = SystemClock.now() + (limit ?? patience)
        while !isMet(loop.node) {
            guard SystemClock.now() < end else { return false }
            _ = try turn()
        }
        return true
    }

    /// Finds a model in the store or on the mesh, and offers its stored pieces to the circle.
    mutating func findModel(_ word: String) throws -> ModelManifest {
        if let stored = try store.model(named: word) {
            offer(stored.signed)
            return stored.manifest
        }
        let known = loop.node.namedModels
        let query = ManifestQuery(ModelName.find(word, among: known) ?? word)
        loop.with { node, now, outbox in
            node.findModel(query, isServed: false, at: now, into: &outbox)
        }
        let end = SystemClock.now() + min(patience, .seconds(5))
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
        loop.with { node, now, outbox in
            node.addModel(model, pieces: pieces, isServed: false, at: now, into: &outbox)
        }
    }

    /// Pins or releases a model for the whole circle, and waits until a node has accepted that.
    mutating func decide(about model: Digest, isPinned: Bool) throws {
        // A proposal loses against a concurrent decision, which the next one then overrides.
        for _ in 0..<5 {
            let pin = loop.with { node, now, outbox in
                node.propose(model, isPinned: isPinned, at: now, into: &outbox)
            }
            if try wait(atMost: .seconds(2), until: { $0.pins.contains(pin) }) { return }
        }
        throw CommandError("No node of your circle confirmed the change. Try again.")
    }

    mutating func leave() throws { try loop.leave() }
}
