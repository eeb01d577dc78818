internal import Identity
public import Primitives
internal import Tasks
internal import Wire

/// The nodes that may run a job's tasks.
public struct WorkerScope: Sendable {
    /// Whether the client's own node runs some of a job's tasks.
    public var includesSelf: Bool
    /// The only peers that may see a job's tasks, or nil for any peer.
    public var peers: [NodeID]?
    /// A peer that gets none of a job's tasks, because it shares the client's cores.
    public var excluded: NodeID?
    /// The model of a job of generation tasks, all of whose layers a worker must have loaded.
    private var model: Digest?

    public init(includesSelf: Bool, peers: [NodeID]? = nil) {
        self.includesSelf = includesSelf
        self.peers = peers
    }

    init(holdersOf model: Digest, among peers: [NodeID]?) {
        (includesSelf, self.peers, self.model) = (false, peers, model)
    }

    /// Whether a peer runs such tasks, and may see this job's.
    func admits(_ peer: NodeRecord, in state: NodeState) -> Bool {
        guard peers?.contains(peer.id) != false, peer.id != excluded else { return false }
        guard let model else { return peer.flags.contains(.runsTasks) }
        return peer.capabilities.contains(.keepsBacklogs)
            && state.holding(of: model)?.isWhole == true
    }
}

/// Paces the chores of a client that has open jobs: looking for workers, asking peers which nodes
/// they know, and saving the workers' reputation.
struct WorkerSearch: Sendable {
    /// The number of nodes that one job contacts at a time. Each may need a handshake.
    static let askCount = 12
    /// The time between searches doubles from the first value to the second. A new client learns
    /// of its first nodes within a few round trips.
    private static let intervals = Interval.milliseconds(5)...Interval.milliseconds(100)
    private static let informantInterval = Interval.milliseconds(500)
    private static let savingInterval = Interval.seconds(10)

    private var scopes = OrderedTable<JobID, WorkerScope>()
    private var interval = Backoff(Self.intervals)
    private var informantCount = 0
    private var nextInformantAt = Instant.origin
    private var nextSavingAt = Instant.origin
    private var hasReputationChanged = false
    private(set) var nextDeadline = Instant.never

    mutating func add(_ job: JobID, scope: WorkerScope, at now: Instant) {
        scopes[job] = scope
        nextDeadline = now
        interval.reset()
    }

    mutating func remove(_ job: JobID) { scopes[job] = nil }

    /// Returns the open jobs, and schedules the next search for their workers.
    mutating func takeTurn(at now: Instant) -> [(JobID, WorkerScope)] {
        nextDeadline = scopes.isEmpty ? .never : now + interval.wait
        interval.next()
        return Array(zip(scopes.keys, scopes.values))
    }

    /// The next peer to ask for the nodes that it knows, if that is due. The intervals grow,
    /// because a small mesh has no more nodes to find.
    mutating func takeInformant(among peers: [NodeID], at now: Instant) -> NodeID? {
        guard nextInformantAt <= now, !peers.isEmpty else { return nil }
        informantCount += 1
        let usual = Self.informantInterval * min(1 + informantCount / peers.count, 20)
        // The first answers miss the nodes that were started together with the job.
        nextInformantAt = now + Self.intervals.upperBound.doubled(informantCount - 1, upTo: usual)
        return peers[informantCount % peers.count]
    }

    mutating func noteReputationChange() { hasReputationChanged = true }

    /// Whether workers' reputations have changed since the last call.
    mutating func takeReputationChange() -> Bool { exchange(&hasReputationChanged, with: false) }

    /// Whether workers' reputations have changed and it is time to save them.
    mutating func isSavingDue(at now: Instant) -> Bool {
        guard nextSavingAt <= now, takeReputationChange() else { return false }
        nextSavingAt = now + Self.savingInterval
        return true
    }
}
