/// What strangers get of a node, whatever module they ask, and what it remembers of them.
extension Limits {
    // MARK: accounts

    /// What the questions of a peer, of its network and of all may cost in a second: work of the
    /// event loop, and bytes sent in answer. Further questions are dropped.
    public static let workMicroseconds = (peer: 200_000, network: 300_000, all: 600_000)
    public static let answerByteCounts = (peer: 128 << 10, network: 256 << 10, all: 2 << 20)
    /// The credit of so long may be spent at once.
    public static let accountBurst = Interval.seconds(4)
    /// Peers, networks or addresses with a rate of their own; who owes least is forgotten.
    public static let accountCount = 1_024

    // MARK: memory and places

    /// What each of four buffers takes beside KV caches of a size: rows that wait, rows kept to be
    /// sent again, messages half received, and messages on their way out. At the limit the party
    /// that has most gives way.
    public static func bufferByteCount(beside cacheByteCount: Int) -> Int {
        max(cacheByteCount / 4, 16 << 20)
    }
    /// A request that had no step for so long gives its place to anybody who asks: before its
    /// first step, and after it.
    public static let unusedPlaceTimes = (new: Interval.seconds(10), begun: Interval.seconds(60))
    /// Steps in a batch that prompters share evenly where there are several; more wait.
    public static let sharedBatchStepCount = 16
    /// Ads under one topic from one /24 or /48; more are refused.
    public static let storedAdsPerNetwork = 8

    // MARK: what a node sends because others said so

    /// Calls without an answer, at once and then one each so long: to one private address, to one
    /// public network, and all tries after first ones together. More are not sent.
    public static let unansweredCallsOfAddress = (burst: 10, interval: Interval.seconds(3))
    public static let unansweredCallsOfNetwork = (burst: 32, interval: Interval.seconds(1))
    public static let repeatedCalls = (burst: 256, interval: Interval.milliseconds(100))
    /// States that are handed on, of one owner and of one peer that brings them; others hear of
    /// more by digests.
    public static let statesOfOwner = (burst: 10, interval: Interval.seconds(1))
    public static let statesOfBearer = (burst: 128, interval: Interval.milliseconds(250))
    /// Lines of the log that peers cause; more are counted.
    public static let peerNotes = (burst: 1_000, interval: Interval.seconds(1))

    // MARK: checks

    /// Peers that a prompter remembers; the one that it has not met for longest is forgotten.
    public static let reputationCount = 4_096
    /// Chains that one request may use up to settle who is right; then it fails.
    public static let laneCount = 16
    /// Rows of all checked requests that are kept for a third chain. A request that finds no room
    /// is still compared, and fails where its two chains differ.
    public static let checkedByteCount = 256 << 20
    /// Wrong chains that are searched for their liar at once; of more, all nodes are only doubted.
    public static let inquestCount = 4
    /// Files of evidence in a data folder; no more are written.
    public static let evidenceCount = 16

    // MARK: fleets

    /// Members that are shut out and whose certificates have not ended yet; more are refused.
    public static let revokedMemberCount = 16_384
    /// The list of a fleet's members, some 500,000 of them; a longer one is refused.
    public static let fleetFileByteCount = 64 << 20
}
