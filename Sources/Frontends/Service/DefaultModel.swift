public import MeshNode
public import Runtime
import Wire

/// The model that answers where nobody names one: the first that this computer's node serves.
/// Where none runs, it is the newest that somebody brought here, or else the only one of the mesh,
/// and the small one that is built in where that says nothing.
public struct DefaultModel: Sendable {
    /// What this computer's node serves, in its owner's order.
    public var served: [String] = []
    /// What somebody brought to this computer, the newest first.
    public var stored: [String] = []
    /// What nodes around answer with.
    public var around: [String] = []

    public init() {}

    /// What is known without asking anybody.
    ///
    /// - Parameter node: the one that runs on this computer.
    public init(here store: ModelStore, node: RunningNode?) {
        served = node?.models ?? []
        if node == nil { stored = store.broughtTextModels }
    }

    /// Whether the names of models around make no difference.
    public var isSettled: Bool { !served.isEmpty || !stored.isEmpty }

    public var name: String {
        served.first ?? stored.first ?? (around.count == 1 ? around[0] : EmbeddedModel.name)
    }
}

extension ModelStore {
    /// The whole models that write text and that somebody brought here, the newest first.
    var broughtTextModels: [String] {
        models().filter { $0.isKept && $0.writesText && $0.manifest.name != EmbeddedModel.name }
            .sorted { ($0.storedAt, $0.manifest.name) > ($1.storedAt, $1.manifest.name) }
            .map(\.manifest.name)
    }
}

extension StoredModel {
    /// Whether all of it is here, and makes text.
    public var writesText: Bool { hasAllPieces && isReadable && !isEncoder }
}

extension Node {
    /// The names of all models that nodes around serve, also while these are not idle.
    public var namedModels: [String] {
        HealthReport(self).models.compactMap { manifest($0.digest)?.manifest.name }
    }

    /// Whether nodes around have said what they serve, and how it is called.
    public var knowsItsModels: Bool {
        let models = HealthReport(self).models
        return !models.isEmpty && models.allSatisfy { manifest($0.digest) != nil }
    }

    /// Models whose layers all have an idle holder.
    public var answeringModels: [String] {
        HealthReport(self, states: workingStates).models
            .filter { $0.missing.isEmpty && manifest($0.digest) != nil }.map(\.name)
    }
}
