public import Primitives

/// Why a computer has a model. The raw values are part of the protocol.
public enum ClaimReason: UInt8, CaseIterable, Sendable {
    /// Its owner has named the model in the node's configuration.
    case configured
    /// The fleet's policy lists it.
    case policy
    /// A curated swarm's catalog lists it.
    case catalog
    /// It has left the fleet's policy, but is in use or has no complete successor yet.
    case formerPolicy
    case pinned
    /// A household's layout assigns some of its layers to this computer.
    case layout
    /// It replaces an earlier version, and starts with that version's layers.
    case update
    /// A member of the circle has asked for it.
    case requested
    /// A client on this computer runs it.
    case owner
    /// No node holds some layers, so the process that needs them runs them itself.
    case standIn
}

/// The layers of one model that a node has in memory, and the strongest reason for that.
public struct LoadedRange: Hashable, Sendable {
    public var model: Digest
    public var layers: LayerRange
    public var reason: ClaimReason

    public init(model: Digest, layers: LayerRange, reason: ClaimReason) {
        self.model = model
        self.layers = layers
        self.reason = reason
    }
}
