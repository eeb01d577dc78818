package import Circle
package import Primitives

/// One reason for a computer to have a model. A model can have several.
package struct Claim: Hashable, Sendable {
    package var model: Digest
    package var reason: ClaimReason
    /// Nil if the claim leaves the choice of layers to another claim, or to `PlacementCore`.
    package var layers: LayerRange?
    /// Whether layers are to be loaded. Otherwise the claim only offers the pieces on the disk.
    package var isServed: Bool
    /// How many nodes should hold each layer, or nil to follow the demand.
    package var replicaCount: Int?

    package init(
        _ model: Digest, _ reason: ClaimReason, layers: LayerRange? = nil, isServed: Bool = true
    ) {
        self.model = model
        self.reason = reason
        self.layers = layers
        self.isServed = isServed
    }
}

extension ClaimReason {
    /// Whether peers may learn of the layers, and use them.
    package var isAnnounced: Bool {
        switch self {
        case .configured, .policy, .catalog, .formerPolicy, .pinned, .layout, .update, .requested:
            true
        case .owner, .standIn: false
        }
    }

    /// Whether the model keeps its memory when a request waits for one without such a claim.
    var protectsMemory: Bool {
        switch self {
        case .policy, .catalog, .pinned: true
        case .configured, .formerPolicy, .layout, .update, .requested, .owner, .standIn: false
        }
    }

    /// Whether the model keeps its place in a full catalog when the circle looks for another one.
    var protectsPlace: Bool {
        switch self {
        case .configured, .policy, .catalog, .formerPolicy, .pinned: true
        case .layout, .update, .requested, .owner, .standIn: false
        }
    }
}
