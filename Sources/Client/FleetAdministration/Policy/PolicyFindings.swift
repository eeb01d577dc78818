public import MeshSession
public import Primitives

/// What a visit has learned about a fleet before a policy is signed.
public struct PolicyFindings {
    /// False if no node has responded, so that nothing else is known.
    public var isOnline = false
    /// Whether a node claims a newer policy than the one that could be fetched.
    public var isBehind = false
    public var orphaned: OrphanedPolicy?
    /// The models on the fleet's nodes, if the old or the new policy lists any.
    public var models: [FleetModel] = []
    /// The new models that no running node has.
    public var missing: [Digest] = []

    public init() {}
}
