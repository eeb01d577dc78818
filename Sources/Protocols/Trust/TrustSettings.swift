public import Primitives

/// Whom a prompter lets compute, and what it believes of them.
public struct TrustSettings: Sendable {
    /// Which requests a second chain computes as well.
    public enum Check: String, Sendable, CaseIterable {
        case none
        /// As `spot`, but nodes of this computer's own network are believed.
        case strangers
        /// Some, by chance and by what is known of their nodes, where there is a second chain.
        case spot
        /// All; a request without a second chain fails.
        case twice
    }

    public var check = Check.strangers
    /// Spot checks never get rarer than this.
    public var leastChecksPerMillion = 20_000
    /// Nodes that are believed as this one is.
    public var trusted: [NodeID] = []
    /// Layers at each end of a model that nobody else may run.
    public var privateLayerCount = 0
    /// In a fleet: only nodes compute whose certificates name this region.
    public var region: String?
    /// What earlier runs have learnt.
    public var reputation = Reputation()

    public init() {}

    /// So many first requests of a peer are all checked (BOINC's adaptive replication).
    static let probationCount = 10
    /// A proven liar is not asked for so long.
    static let shunSeconds: UInt64 = 7 * 86_400
    /// After so long without news half of a streak is forgotten, and half of the faults.
    static let streakHalfLifeSeconds: UInt64 = 7 * 86_400
    static let faultHalfLifeSeconds: UInt64 = 3_600
    /// How long a spot check waits for nodes, and a wrong chain's testimonies are waited for.
    public static let witnessPatience = Interval.seconds(2)
}
