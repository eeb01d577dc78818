import Circle
import Identity
public import MeshNode
public import Platform
public import Primitives
import Runtime
public import Wire

/// Finds out which nodes and models a mesh has.
extension MeshSession {
    /// Asks peers for the node states that they know, then measures the round-trip time to each
    /// node. Returns nil if no peer responds in time.
    ///
    /// - Parameter isSurvey: Whether to query the whole swarm instead of one neighborhood.
    public mutating func health(within timeout: Interval, isSurvey: Bool = false)
        throws(SystemError) -> HealthReport?
    {
        guard let answered = try firstStates(within: timeout) else { return nil }
        let states = isSurvey ? try run(Survey(answered: answered, at: SystemClock.now())) : nil
        let ids = loop.node.knownStates.map(\.state.id)
        for id in ids.prefix(Limits.healthReachCount) {
            loop.with { node, now, outbox in node.reach(id, at: now, into: &outbox) }
        }
        // Model names and round-trip times that miss this deadline are shown as unknown.
        let end = SystemClock.now() + Limits.healthReachTime
        while SystemClock.now() < end, !isInterrupted {
            _ = try turn(until: end)
            let isMeasured = ids.allSatisfy { loop.node.roundTrip(to: $0) != nil }
            let models = loop.node.knownStates.flatMap { $0.state.holdings.map(\.model) }
            if isMeasured, models.allSatisfy({ loop.node.manifest($0) != nil }) { break }
        }
        return HealthReport(loop.node, states: states)
    }

    /// Queries the nodes once more, after `health` has found them. Call it about once a second: a
    /// node that misses a few calls counts as silent, long before gossip drops it.
    ///
    /// - Returns: The states that a survey has found, if one was asked for.
    public mutating func watch(isSurvey: Bool) throws(SystemError) -> [SignedState]? {
        // The survey would wait for a watched node that has died, and delay the news of that.
        let survey = Survey(answered: loop.node.watched.keys, at: SystemClock.now())
        let surveyed = isSurvey ? try run(survey) : nil
        loop.with { node, now, outbox in
            // One peer at a time tells of newcomers, because its reply is long.
            let watched = node.watched
            let peers = watched.keys.filter { watched[$0]?.contact == .responding }
            if peers.isEmpty {
                node.askStates(at: now, into: &outbox)
            } else {
                node.askStates(
                    of: peers[Int(now.since(.origin).seconds) % peers.count], at: now, into: &outbox
                )
            }
            let members = Set(node.circleMembers.map(\.id))
            let rank = { (id: NodeID) in
                (watched.contains(id) ? 0 : 1, members.contains(id) ? 0 : 1, id)
            }
            let ids = node.knownStates.filter { !$0.record.isMetered }.map(\.state.id)
                .sorted { rank($0) < rank($1) }
            node.watch(Array(ids.prefix(Limits.healthReachCount)), at: now, into: &outbox)
        }
        try wait(for: .milliseconds(250))
        return surveyed
    }

    /// Joins a swarm and takes a census of it. Returns nil if no bootstrap peer responds in time.
    public mutating func census(through addresses: [PeerAddress], startingWithin timeout: Interval)
        throws(SystemError) -> Census?
    {
        var census = loop.with { node, now, _ in node.beginCensus(at: now) }
        join(through: addresses)
        let deadline = SystemClock.now() + timeout
        while !census.isDone, !isInterrupted {
            if !census.hasBegun, SystemClock.now() >= deadline { return nil }
            _ = try turn(until: SystemClock.now() + Survey.pollInterval)
            let byteCount = Int(clamping: loop.trafficByteCount)
            loop.with { node, now, outbox in
                node.advance(&census, byteCount: byteCount, at: now, into: &outbox)
            }
        }
        return census
    }

    /// Surveys the whole swarm, and returns the node states found. Returns nil if no peer responds
    /// in time.
    public mutating func survey(within timeout: Interval, nodeLimit: Int) throws(SystemError)
        -> [SignedState]?
    {
        guard let answered = try firstStates(within: timeout) else { return nil }
        return try run(Survey(answered: answered, nodeLimit: nodeLimit, at: SystemClock.now()))
    }

    /// Asks peers for node states, and returns those that are the first to respond, or nil.
    private mutating func firstStates(within timeout: Interval) throws(SystemError) -> [NodeID]? {
        let deadline = SystemClock.now() + timeout
        var answered: [NodeID] = []
        askForStates()
        while answered.isEmpty {
            guard SystemClock.now() < deadline, !isInterrupted else { return nil }
            for event in try turn(until: deadline) {
                if case .statesArrived(let peer, _) = event { answered.append(peer) }
            }
        }
        return answered
    }

    private mutating func run(_ survey: Survey) throws(SystemError) -> [SignedState] {
        var survey = survey
        while true {
            for query in loop.node.queries(for: &survey, at: SystemClock.now()) {
                loop.with { node, now, outbox in node.send(query, at: now, into: &outbox) }
            }
            if survey.isDone || isInterrupted { return survey.states }
            repeat {
                for case .statesArrived(let peer, _) in try turn(until: survey.nextDeadline) {
                    survey.statesArrived(from: peer)
                }
            } while SystemClock.now() < survey.nextDeadline && !isInterrupted
        }
    }

    private mutating func askForStates() {
        let peers = loop.node.knownStates.map(\.state.id).filter { loop.node.hasPeer($0) }
        for peer in peers.prefix(NodeSettings.stateAskCount) {
            loop.with { node, now, outbox in node.askStates(of: peer, at: now, into: &outbox) }
        }
    }
}
