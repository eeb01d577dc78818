public import Policies
public import Primitives

/// What a node asks of its driver in order to obey its fleet's policy.
public enum PolicyEffect: Sendable {
    /// Save a fleet's policies, so that they are in force after a restart.
    case keep(PolicyHistory)
    /// Apply a fleet's hours, thread limit and daily traffic limit, on top of the owner's own.
    case limit(NodeRules)
    /// Look for a model in the store and, if it is there, call `Node.manifestFound`.
    case findManifest(Digest)
}
