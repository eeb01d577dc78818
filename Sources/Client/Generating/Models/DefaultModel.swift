import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
public import Store
import Wire

/// Chooses the model for requests that don't name one. In order of preference: the local node's
/// default or first model; if no node runs, the newest model that the user added; the mesh's only
/// model; the small built-in model.
public struct DefaultModel: Sendable {
    /// The models that the local node serves, in the configured order.
    public var served: [String] = []
    /// The models that the user added to this computer, newest first.
    public var stored: [String] = []
    /// The models that neighboring nodes can run.
    public var around: [String] = []

    public init() {}

    /// Collects the candidates for the default model that are known without querying peers.
    ///
    /// - Parameter node: the node running on this computer, if any.
    public init(here store: ModelStore, node: RunningNode?) {
        served = node?.defaultModel.map { [$0] } ?? node?.models ?? []
        if node == nil { stored = store.broughtTextModels }
    }

    /// Whether this computer already determines the default model, so that the neighbors' models
    /// don't matter.
    public var isSettled: Bool { !served.isEmpty || !stored.isEmpty }

    public var name: String {
        served.first ?? stored.first ?? (around.count == 1 ? around[0] : EmbeddedModel.name)
    }
}

extension AnswerSettings {
    /// The name or digest of the model for requests that don't name one, or nil if that depends on
    /// which models the peers have. It may read files.
    public var settledDefaultModel: String? {
        if let modelName { return modelName }
        if session.isAlone { return DefaultModel().name }
        guard session.loop.node.runsOwnLayers else { return nil }
        let candidates = DefaultModel(here: session.store, node: session.findNode())
        return candidates.isSettled ? candidates.name : nil
    }
}

/// The requests that named no model. If the client is new or has been idle, they wait briefly for
/// peers to report their models, so that a default can be chosen.
struct DefaultModelQueue {
    private var waiting: [(id: ClientRequestID?, candidates: DefaultModel)] = []
    private var end = SystemClock.now() + AnswerSettings.defaultModelTime

    /// The time at which requests that named no model get a default, even if no peer has reported
    /// its models.
    var deadline: Instant { waiting.isEmpty ? .never : end }

    /// Queues a request until its default model can be chosen.
    ///
    /// - Parameter id: the request that needs a default model, or nil to preload that model.
    mutating func add(_ candidates: DefaultModel, for id: ClientRequestID?, _ loop: inout NodeLoop)
    {
        // What a client knows of its peers' models expires while it has no requests.
        if waiting.isEmpty, !candidates.isSettled, !loop.node.isAlone, !loop.node.knowsItsModels {
            loop.with { $0.askStates(at: $1, into: &$2) }
            end = SystemClock.now() + AnswerSettings.defaultModelTime
        }
        waiting.append((id, candidates))
    }

    /// Dequeues the waiting requests whose default model is now known, and returns each with that
    /// model's name.
    mutating func takeDecided(_ node: borrowing Node) -> [(ClientRequestID?, String)] {
        guard !waiting.isEmpty else { return [] }
        let knowsMesh =
            end <= SystemClock.now() || node.knowsItsModels || !node.curatedModelNames.isEmpty
        // If the mesh's only model lacks layers, a request for it can at least say what is missing.
        let answering = node.answeringModels
        let around = answering.isEmpty ? node.namedModels : answering
        let decided = waiting.filter { knowsMesh || $0.candidates.isSettled }
        waiting.removeAll { knowsMesh || $0.candidates.isSettled }
        return decided.map { id, candidates in
            var choice = candidates
            choice.around = around
            choice.served = node.curatedModelNames + choice.served
            return (id, choice.name)
        }
    }
}

extension ModelStore {
    /// The complete text generation models that the user added, newest first.
    var broughtTextModels: [String] {
        models().filter { $0.isKept && $0.writesText && $0.manifest.name != EmbeddedModel.name }
            .sorted { ($0.storedAt, $0.manifest.name) > ($1.storedAt, $1.manifest.name) }
            .map(\.manifest.name)
    }
}

extension StoredModel {
    /// Whether a stored model has all its pieces and can generate text.
    public var writesText: Bool { hasAllPieces && isReadable && generatesText }
}
