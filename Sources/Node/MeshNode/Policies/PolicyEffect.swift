public import Policies
public import Primitives
public import Wire

/// What a node asks of its driver in order to obey its fleet's policy.
public enum PolicyEffect: Sendable {
    /// Save a fleet's policy, so that it is in force after a restart.
    case keep(SignedPolicy)
    /// Apply a fleet's hours, thread limit and daily traffic limit, on top of the owner's own.
    case limit(NodeRules)
    /// Look for a model in the store and, if it is there, call `Node.manifestFound`.
    case findManifest(Digest)
}
