import Circle
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// What a client has heard from its circle or curator about which model a name means.
struct NameHints: Equatable, Sendable {
    private struct Offer: Equatable {
        let model: Digest
        let name: String?
    }

    /// The models of the fleet's policy. During a rollout, those that can run come first.
    private var offers: [Offer] = []
    private var records: [ModelRecord] = []
    private var mayReplace = false
    private var catalog: CuratedCatalog?

    init(_ node: borrowing Node, _ session: ClientSettings) {
        guard !session.isAlone else { return }
        catalog = node.curatedCatalog
        guard !node.isCurated else { return }
        offers = node.policyModels.map { Offer(model: $0, name: node.manifest($0)?.manifest.name) }
        if Set(offers.map(\.name)).count < Set(offers.map(\.model)).count {
            let held = HealthReport(node, states: node.workingStates).models.filter(\.isHeld).map(
                \.digest)
            offers =
                offers.filter { held.contains($0.model) }
                + offers.filter { !held.contains($0.model) }
        }
        (records, mayReplace) = (node.heardRecords, node.mayReplace(isImported: false))
    }

    /// The model that a word means, or nil if peers have to be asked for it by name. A curator's
    /// catalog or the fleet's policy decides first. Then the store does, if a node keeps it up to
    /// date or it has the whole model, and otherwise the circle's latest record.
    func model(meantBy word: String, _ session: ClientSettings) -> Digest? {
        if let listed = catalog?.model(meantBy: word) { return listed.manifest.digest }
        let (store, found) = (session.store, session.store.models(meantBy: word))
        let stored = found.count == 1 ? found[0] : nil
        let own = stored?.manifest.digest
        if let own, ModelName.selects(word, digest: own.description) { return own }
        let name = stored?.manifest.name ?? word
        let offered = ModelName.find(name, among: offers) {
            $0.name ?? store.model($0.model)?.manifest.name ?? ""
        }
        if let offer = offered.first { return offer.model }
        guard mayReplace,
            let latest = ModelName.find(name, among: records.decisive, by: \.name).first
        else { return own }
        guard let stored else { return found.isEmpty ? latest.model : nil }
        let isSettled =
            stored.isKept || stored.hasAllPieces
            || stored.isComplete[0] && session.findNode() != nil
        return !isSettled && latest.isLater(than: store.record(of: stored)) ? latest.model : own
    }

    /// Stores the record of a model that is about to be opened, with its sampling settings.
    func keepRecord(of model: Digest, _ session: ClientSettings) {
        let store = session.store
        guard let stored = store.model(model), !stored.isKept,
            records.contains(where: { $0.model == model })
        else { return }
        // A node first gets what this computer had of the earlier version.
        let hasNode = session.findNode() != nil
        let current = store.models(matching: stored.manifest.name).first
        guard current?.manifest.digest == model || !hasNode && current?.hasAllPieces != true else {
            return
        }
        try? store.adopt(records, for: stored, mayReplace: mayReplace)
        guard !hasNode else { return }
        for earlier in store.earlierVersions(of: model) { try? store.delete(earlier) }
    }
}

/// Holds requests back for the moment in which a client can't know what their names mean.
struct NameQueue {
    /// How long a fleet's first node may take to respond, and a manifest to arrive.
    private static let greetingTime = Interval.milliseconds(500)
    private static let manifestTime = Interval.seconds(2)

    var waiting: [(id: ClientRequestID?, name: String)] = []
    private let session: ClientSettings
    private let greetingEnd: Instant
    /// The policy's models whose names are unknown, and until when requests wait for them.
    private var unnamed = (models: [Digest](), until: Instant.origin)
    private var nextQuestion = Instant.origin

    init(_ session: ClientSettings) {
        self.session = session
        let asksFleet =
            !session.isAlone && session.loop.node.circle.key == .fleet && session.findNode() == nil
        greetingEnd = asksFleet ? SystemClock.now() + Self.greetingTime : .origin
    }

    var deadline: Instant { waiting.isEmpty ? .never : SystemClock.now() + .milliseconds(50) }

    /// Asks for what is missing, and returns whether requests should wait for it.
    mutating func isLearning(_ loop: inout NodeLoop) -> Bool {
        let now = SystemClock.now()
        guard loop.node.hasCircle else { return now < greetingEnd }
        let models = loop.node.policyModels.filter {
            loop.node.manifest($0) == nil && !session.store.contains($0)
        }
        if !Set(models).isSubset(of: unnamed.models) {
            (unnamed, nextQuestion) = ((models, now + Self.manifestTime), now)
        }
        if nextQuestion <= now {
            nextQuestion = now + Self.manifestTime / 4
            for model in models { loop.with { $0.askForManifest(model, at: $1, into: &$2) } }
        }
        return !models.isEmpty && now < unnamed.until
            || now < greetingEnd && loop.node.isCatchingUpWithPolicy
    }
}
