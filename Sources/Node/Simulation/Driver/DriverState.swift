package import Circle
package import Identity
internal import MeshNode
package import Primitives
package import Wire

/// What a `NodeDriver` knows of one computer from its node's effects alone. It checks the node
/// against that, rather than against the node's own books.
package final class DriverState {
    /// One `load` effect.
    package struct Load: Equatable {
        package let model: Digest
        package let layers: LayerRange
        let byteCount: UInt64
        /// Whether the owner asked for the layers while the node did not announce their model.
        let isPrivate: Bool
        let number: Int
    }

    /// The files that a node reads when it starts again.
    package struct Saved {
        package var models: SharedModels?
        package var inventories: InventoryTable?
        package var policies: [SignedPolicy] = []
        package var seeds: [NodeRecord] = []
        package var backlogs: [UInt8] = []
        package var evidence: [NodeID: [UInt8]] = [:]
    }

    /// How long a node may take to release layers that no longer fit.
    private static let releaseTime = Interval.seconds(10)

    package let store: any SimulatedStore
    package var saved = Saved()
    /// Returns whether some evidence proves a node wrong, or nil if the computer can't tell.
    package var audit: ([UInt8], NodeID) -> Bool? = { _, _ in nil }
    /// The layers that can run. They stay while others of their model are being loaded.
    package private(set) var loaded = OrderedTable<Digest, Load>()
    /// What other programs leave of the RAM, and what a GPU adds, as the node was last told.
    package var availableByteCount = UInt64.max
    package var deviceByteCount: UInt64?
    private var ownerByteLimit: UInt64?
    var fleetByteLimit = UInt64.max
    /// The unannounced models that the owner has asked for during the current input.
    var privateModels: [Digest] = []
    /// The latest load of each model, whether or not it has ended.
    private var loads = OrderedTable<Digest, Load>()
    private var loadCount = 0
    private var overBudgetSince: Instant?

    package init(store: any SimulatedStore) { self.store = store }

    /// Forgets what ends with the node's process.
    package func stop() {
        for model in loads.keys { unload(model) }
        fleetByteLimit = .max
        availableByteCount = .max
        deviceByteCount = nil
        overBudgetSince = nil
    }

    package func unload(_ model: Digest) {
        loads[model] = nil
        loaded[model] = nil
    }

    func beginLoad(_ layers: LayerRange, of model: Digest, by node: inout Node) -> Load {
        let sizes = node.manifest(model).map { node.settings.layerByteCounts(of: $0.manifest) }
        // A client has no budget of its own, and its weights are memory-mapped.
        ownerByteLimit = node.isTransient ? nil : node.settings.memoryByteCount
        deviceByteCount = deviceByteCount ?? node.settings.deviceByteCount
        loadCount += 1
        let load = Load(
            model: model, layers: layers, byteCount: sizes?[layers.range].reduce(0, +) ?? 0,
            isPrivate: privateModels.contains(model), number: loadCount)
        loads[model] = load
        return load
    }

    /// Returns false if the load has been replaced.
    func end(_ load: Load, isLoaded: Bool) -> Bool {
        guard loads[load.model] == load else { return false }
        if isLoaded { loaded[load.model] = load } else { loads[load.model] = loaded[load.model] }
        return true
    }

    /// Returns the invariant that a node has broken, if any.
    ///
    /// - Parameter hadEffects: Whether the input caused any effect. Otherwise no claim has changed.
    func check(_ node: inout Node, hadEffects: Bool, at now: Instant) -> String? {
        privateModels = []
        for model in loads.keys where hadEffects && node.reason(forLoading: model, at: now) == nil {
            return "it has loaded layers without a claim"
        }
        guard let ownerByteLimit else { return nil }
        let byteCount = loads.values.reduce(0) { $0 + $1.byteCount }
        let budget =
            min(ownerByteLimit, availableByteCount, fleetByteLimit) + (deviceByteCount ?? 0)
        overBudgetSince = byteCount > budget ? overBudgetSince ?? now : nil
        if let since = overBudgetSince, since + Self.releaseTime < now {
            return "its loaded layers have exceeded its budget for too long"
        }
        for load in loads.values where load.isPrivate {
            if node.ownState.lists(load.model), !node.isShared(load.model) {
                return "it announces a model that only its owner has asked for"
            }
        }
        return nil
    }
}

extension NodeState {
    func lists(_ model: Digest) -> Bool { (holdings + pending).contains { $0.model == model } }
}
