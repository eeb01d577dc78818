public import Primitives

/// Limits of an operator's visits to a fleet.
extension Limits {
    /// How many nodes a renewal connects to at once.
    static let renewalBatchCount = 128
    /// How many nodes are given the renewed certificates of absent members to pass on.
    static let renewalHolderCount = 16
    /// The most certificates that one renewal leaves with other nodes for absent members. The rest
    /// wait for a later one.
    static let absentRenewalCount = 256
    /// The largest fleet in which a status poll asks every node instead of a sample.
    public static let polledMemberCount = 1_000
    /// The most nodes that a collection or a renewal finds.
    public static let fleetNodeCount = 262_144
}
