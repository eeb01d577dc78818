/// Limits on the resources that untrusted peers can use in any module, and on what a node remembers
/// about them.
extension Limits {
    // MARK: rate limits

    /// The per-second budgets for one peer, one network and all peers together: event loop time,
    /// and bytes sent in replies. Requests over budget are dropped.
    public static let workMicroseconds = (peer: 200_000, network: 300_000, all: 600_000)
    public static let answerByteCounts = (peer: 128 << 10, network: 256 << 10, all: 2 << 20)
    /// The burst allowance of the rate limits on peers' requests: this much time's worth of budget
    /// can be spent at once.
    public static let accountBurst = Interval.seconds(4)
    /// The maximum number of peers, networks or addresses that a rate limiter tracks. The one that
    /// has used the least of its allowance is evicted.
    public static let accountCount = 1_024

    // MARK: memory and request slots

    /// The size limit of each of a node's four buffers, given the memory for its KV caches: queued
    /// activations, activations kept for replay, partly received messages and outgoing messages. At
    /// the limit, data of the peer or network that uses the most is evicted.
    public static func bufferByteCount(beside cacheByteCount: Int) -> Int {
        max(cacheByteCount / 4, 16 << 20)
    }
    /// How long a request may hold a slot at a stage without sending a step before any new request
    /// can take the slot. One time applies before its first step, and the other afterwards.
    public static let unusedPlaceTimes = (new: Interval.seconds(10), begun: Interval.seconds(60))
    /// The number of steps in a stage's batch that are shared evenly among clients when there are
    /// several. Further steps wait.
    public static let sharedBatchStepCount = 16
    /// The maximum number of provider records that a node stores per DHT topic from one /24 or /48.
    /// More are rejected.
    public static let storedAdsPerNetwork = 8

    // MARK: traffic that peers can trigger

    /// Rate limits for unanswered connection attempts: to one private address, to one public
    /// network, and for all retries together. Further attempts are not sent.
    public static let unansweredCallsOfAddress = (burst: 10, interval: Interval.seconds(3))
    public static let unansweredCallsOfNetwork = (burst: 32, interval: Interval.seconds(1))
    public static let repeatedCalls = (burst: 256, interval: Interval.milliseconds(100))
    /// Rate limits for forwarding node states by gossip, per originating node and per peer that
    /// passed them on. Neighbors learn of the rest from the digests in gossip probes.
    public static let statesOfOwner = (burst: 10, interval: Interval.seconds(1))
    public static let statesOfBearer = (burst: 128, interval: Interval.milliseconds(250))
    /// The rate limit for log lines triggered by peers. Further lines are only counted.
    public static let peerNotes = (burst: 1_000, interval: Interval.seconds(1))

    // MARK: checks

    /// The maximum number of peers whose reputation a client remembers. The least recently seen is
    /// evicted.
    public static let reputationCount = 4_096
    /// The maximum number of chains that one verified request may use to resolve a disagreement
    /// between their results before it fails.
    public static let laneCount = 16
    /// The memory for the activations of all requests that two chains compute for verification,
    /// kept so that a third chain can break a tie. A request that doesn't fit is still compared,
    /// and fails if its two chains disagree.
    public static let checkedByteCount = 256 << 20
    /// The maximum number of concurrent investigations into which node caused a wrong result.
    /// Beyond this, all nodes of the wrong chain are only marked as suspect.
    public static let inquestCount = 4
    /// The maximum number of evidence files, which prove that a node signed a wrong result, in a
    /// data directory, and their size in all. No more are written.
    public static let evidenceCount = 4_096
    public static let evidenceByteCount = 4 << 30

    // MARK: fleets

    /// The maximum number of revoked fleet members whose certificates have not yet expired. More
    /// are rejected.
    public static let revokedMemberCount = 16_384
    /// The maximum size of a fleet's member list, enough for about 500,000 members. Larger ones are
    /// rejected.
    public static let fleetFileByteCount = 64 << 20
}
