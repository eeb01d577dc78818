public import Primitives

/// A client's policy on which nodes may compute its requests, and how their results are verified.
public struct TrustSettings: Sendable {
    /// Which requests are verified by also computing them on a second chain and comparing the
    /// results.
    public enum Check: String, Sendable, CaseIterable {
        case none
        /// Verifies a random sample of requests on a second chain, but trusts the nodes on this
        /// computer's local network.
        case strangers
        /// Verifies a random sample of requests, weighted by the nodes' reputation, whenever a
        /// second chain is available.
        case spot
        /// Verifies every request on a second chain. A request fails if there is none.
        case twice
    }

    public var check = Check.strangers
    /// The minimum share of requests that are spot-checked on a second chain, in parts per million.
    public var leastChecksPerMillion = 20_000
    /// The same for tasks. A batch's results can be recalled, so a check there protects them all.
    public var leastTaskChecksPerMillion = 30_000
    /// Whether the client runs for long, so that its fleet's other gateways should find it.
    public var isServer = false
    /// The peers that a client trusts with its requests as much as its own node.
    public var trusted: [NodeID] = []
    /// The number of layers at each end of a model that untrusted nodes may not run, which makes it
    /// harder for them to recover the prompt and response.
    public var privateLayerCount = 0
    /// In a fleet, restricts computation to nodes whose certificates name this region.
    public var region: String?
    /// The size of the largest stored model that a client loads itself to settle a disagreement
    /// between chains, instead of asking more peers, which may share a fault.
    public var tiebreakByteLimit: UInt64 = 0
    /// The client's record from earlier runs of how reliable and how correct each peer has been.
    public var reputation = Reputation()

    public init() {}

    /// The number of a new peer's first requests that are all verified on a second chain (BOINC's
    /// adaptive replication).
    static let probationCount = 10
    /// How long a node that was proven dishonest is banned.
    public static let banSeconds: UInt64 = 7 * 86_400
    /// How long a fleet's node is banned for its first fault, which it may be able to repair.
    public static let repairSeconds: UInt64 = 600
    /// The half-lives of the two parts of a peer's reputation, its streak of correct results and
    /// its fault count, measured from the last update.
    static let streakHalfLifeSeconds: UInt64 = 7 * 86_400
    static let faultHalfLifeSeconds: UInt64 = 3_600
    /// How long a client waits for the nodes of a spot check's second chain, and for the stages of
    /// a wrong chain to send signed statements of their inputs and outputs.
    public static let witnessTimeout = Interval.seconds(2)
}
