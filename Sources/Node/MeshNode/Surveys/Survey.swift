public import Primitives
public import Wire

/// Crawls a whole swarm by asking every known node for the node states that it knows, until no new
/// nodes appear. This finds the nodes beyond a single gossip neighborhood.
///
/// The survey performs no I/O and reads no clock. `Node.queries(for:at:)` feeds it and returns its
/// next queries, and `Node.send` sends them.
public struct Survey: Sendable {
    /// How far a swarm survey has got with querying one node.
    private enum Progress: Sendable {
        /// The surveyed node is being dialed, and there is no session with it yet.
        case connecting(until: Instant, nextDial: Instant)
        case asked(until: Instant)
        case done
    }

    /// How often a client that surveys a swarm checks for new sessions and replies.
    public static let pollInterval = Interval.milliseconds(20)

    /// Whether a swarm survey has queried every node that it found, or has run out of time.
    public private(set) var isDone = false
    /// When a swarm survey next checks for replies and timeouts, unless a packet arrives earlier.
    public private(set) var nextDeadline: Instant
    private var end: Instant
    private let nodeLimit: Int
    private var newest = OrderedTable<NodeID, SignedState>()
    private var progress = OrderedTable<NodeID, Progress>()

    /// Starts a survey of all nodes in a swarm.
    ///
    /// - Parameters:
    ///   - answered: Peers that have just sent their node states, and would ignore a second request
    ///     so soon.
    ///   - nodeLimit: The most nodes to find. Above the usual limit, the survey takes as long as
    ///     its nodes need.
    public init(answered: [NodeID], nodeLimit: Int = Limits.surveyNodeCount, at now: Instant) {
        (nextDeadline, self.nodeLimit) = (now, nodeLimit)
        end = now + Limits.surveyTime
        for peer in answered { progress[peer] = .done }
    }

    /// The newest state of each node that a swarm survey has found, ordered by node ID.
    public var states: [SignedState] { newest.values }

    /// Records that a surveyed node has replied with the node states that it knows.
    public mutating func statesArrived(from peer: NodeID) { progress[peer] = .done }

    /// Adds node states from gossip to a swarm survey, keeping the newest state of each node.
    package mutating func take(_ found: [SignedState]) {
        for signed in found where newest.count < nodeLimit {
            let known = newest[signed.state.id]
            if known.map({ $0.state.sequence < signed.state.sequence }) ?? true {
                newest[signed.state.id] = signed
            }
        }
    }

    /// Returns the dials and state requests that a swarm survey sends now. Only a limited number of
    /// nodes is queried at once.
    package mutating func next(at now: Instant, hasSession: (NodeID) -> Bool) -> [SurveyQuery] {
        var queries: [SurveyQuery] = []
        var openCount = 0
        for (id, step) in zip(progress.keys, progress.values) {
            switch step {
            case .done: continue
            case .connecting(let end, _) where hasSession(id):
                queries.append(.knownStates(of: id))
                progress[id] = .asked(until: end)
                openCount += 1
            case .connecting(let end, let nextDial) where nextDial <= now && now < end:
                // Relays drop requests beyond their rate limit, which a survey can reach.
                queries.append(.redial(id))
                progress[id] = .connecting(until: end, nextDial: now + Limits.surveyDialInterval)
                openCount += 1
            case .connecting(let end, _), .asked(let end):
                // An unresponsive node is shown with the state that its peers report.
                if end <= now { progress[id] = .done } else { openCount += 1 }
            }
        }
        // Each turn reads all states, so a large survey has fewer turns and does more in each.
        let scale = 1 + newest.count / Limits.surveyNodeCount
        for signed in newest.values where openCount < Limits.surveyAskCount * min(scale, 8) {
            guard progress[signed.state.id] == nil else { continue }
            progress[signed.state.id] = .connecting(
                until: now + Limits.surveyAnswerTime, nextDial: now + Limits.surveyDialInterval)
            queries.append(.dial(signed.record))
            if nodeLimit > Limits.surveyNodeCount { end = now + Limits.surveyTime }
            openCount += 1
        }
        isDone = openCount == 0 || end <= now
        nextDeadline = min(end, now + Self.pollInterval * scale)
        return queries
    }
}
