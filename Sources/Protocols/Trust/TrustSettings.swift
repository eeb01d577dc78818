public import Primitives

/// A client's policy on which nodes may compute its requests, and how their results are verified.
public struct TrustSettings: Sendable {
    /// Which requests are also computed by a second chain.
    public enum Check: String, Sendable, CaseIterable {
        case none
        /// Like `spot`, but nodes on this computer's local network are trusted.
        case strangers
        /// A random sample, weighted by the nodes' reputation, whenever a second chain is
        /// available.
        case spot
        /// Every request. A request fails if there is no second chain.
        case twice
    }

    public var check = Check.strangers
    /// The minimum rate of spot checks.
    public var leastChecksPerMillion = 20_000
    /// The nodes that are trusted as much as this one.
    public var trusted: [NodeID] = []
    /// The number of layers at each end of a model that untrusted nodes may not run.
    public var privateLayerCount = 0
    /// In a fleet, restricts computation to nodes whose certificates name this region.
    public var region: String?
    /// The reputation data from earlier runs.
    public var reputation = Reputation()

    public init() {}

    /// The number of a new peer's first requests that are all checked (BOINC's adaptive
    /// replication).
    static let probationCount = 10
    /// How long a node that was proven dishonest is banned.
    static let shunSeconds: UInt64 = 7 * 86_400
    /// The half-lives of a peer's streak and of its fault count, measured from its last update.
    static let streakHalfLifeSeconds: UInt64 = 7 * 86_400
    static let faultHalfLifeSeconds: UInt64 = 3_600
    /// How long to wait for a spot check's nodes, and for the attestations of a chain that was
    /// wrong.
    public static let witnessPatience = Interval.seconds(2)
}
