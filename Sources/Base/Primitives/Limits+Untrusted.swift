/// Limits on the resources that untrusted peers can use in any module, and on what a node remembers
/// about them.
extension Limits {
    // MARK: rate limits

    /// The per-second budgets for one peer, one network and all peers together: event loop time,
    /// and bytes sent in replies. Requests over budget are dropped.
    public static let workMicroseconds = (peer: 200_000, network: 300_000, all: 600_000)
    public static let answerByteCounts = (peer: 128 << 10, network: 256 << 10, all: 2 << 20)
    /// The burst allowance: this much time's worth of budget can be spent at once.
    public static let accountBurst = Interval.seconds(4)
    /// Peers, networks or addresses that a rate limiter tracks. The one with the least debt is
    /// evicted.
    public static let accountCount = 1_024

    // MARK: memory and request slots

    /// The size of each of four buffers, given the size of the KV caches: queued activations,
    /// activations kept for replay, partly received messages and outgoing messages. At the limit,
    /// data of the party that uses the most is evicted.
    public static func bufferByteCount(beside cacheByteCount: Int) -> Int {
        max(cacheByteCount / 4, 16 << 20)
    }
    /// How long a request may go without a step before any new request can take its slot: before
    /// its first step, and afterwards.
    public static let unusedPlaceTimes = (new: Interval.seconds(10), begun: Interval.seconds(60))
    /// Steps per batch that are shared evenly when there are several clients. Further steps wait.
    public static let sharedBatchStepCount = 16
    /// Provider records per topic from one /24 or /48. More are rejected.
    public static let storedAdsPerNetwork = 8

    // MARK: traffic that peers can trigger

    /// Rate limits for unanswered connection attempts: to one private address, to one public
    /// network, and for all retries together. Further attempts are not sent.
    public static let unansweredCallsOfAddress = (burst: 10, interval: Interval.seconds(3))
    public static let unansweredCallsOfNetwork = (burst: 32, interval: Interval.seconds(1))
    public static let repeatedCalls = (burst: 256, interval: Interval.milliseconds(100))
    /// Rate limits for forwarding node states, per owner and per forwarding peer. Neighbors learn
    /// of the rest from digests.
    public static let statesOfOwner = (burst: 10, interval: Interval.seconds(1))
    public static let statesOfBearer = (burst: 128, interval: Interval.milliseconds(250))
    /// The rate limit for log lines triggered by peers. Further lines are only counted.
    public static let peerNotes = (burst: 1_000, interval: Interval.seconds(1))

    // MARK: checks

    /// Peers whose reputation a client remembers. The least recently seen is evicted.
    public static let reputationCount = 4_096
    /// Replicas that one request may use to resolve a disagreement before it fails.
    public static let laneCount = 16
    /// Activations of all checked requests that are kept for a third replica. A request that
    /// doesn't fit is still compared, and fails if its two replicas disagree.
    public static let checkedByteCount = 256 << 20
    /// Concurrent fault attributions. Beyond this, all nodes of a wrong chain are only marked as
    /// suspect.
    public static let inquestCount = 4
    /// Evidence files in a data directory. No more are written.
    public static let evidenceCount = 16

    // MARK: fleets

    /// Revoked members whose certificates have not yet expired. More are rejected.
    public static let revokedMemberCount = 16_384
    /// The size of a fleet's member list, enough for about 500,000 members. Larger ones are
    /// rejected.
    public static let fleetFileByteCount = 64 << 20
}
