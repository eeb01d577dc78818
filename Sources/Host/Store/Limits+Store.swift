public import Primitives

/// Limits on the lists of nodes in a data directory.
extension Limits {
    /// The maximum number of nodes that a client remembers having named to its user. The oldest is
    /// forgotten first, and named again at its next prompt.
    public static let announcedNodeCount = 1_024
    /// The maximum number of nodes that a fleet's roster remembers for one invite code. The oldest
    /// are dropped.
    static let nodesPerMember = 64
}
