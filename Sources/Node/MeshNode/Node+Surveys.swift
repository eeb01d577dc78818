internal import Gossip
internal import Identity
internal import Kademlia
public import Primitives
internal import Sessions
internal import Wire

/// Lets a client survey a swarm, either by querying every node (`Survey`) or from a sample
/// (`Census`), using only messages that every node answers.
extension Node {
    /// Passes the node states known from gossip to a swarm survey, and returns the survey's next
    /// queries. Call this after every input until the survey is done.
    public func queries(for survey: inout Survey, at now: Instant) -> [SurveyQuery] {
        survey.take(knownStates)
        return survey.next(at: now) { hasPeer($0) }
    }

    /// Sends one query of a swarm survey. A dial can take several datagrams, so the driver should
    /// empty the outbox between queries.
    public mutating func send(_ query: SurveyQuery, at now: Instant, into outbox: inout Outbox) {
        ask(query, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Starts a census, which estimates a swarm's size and health from a sample. Call this before
    /// the client meets any peer.
    public mutating func beginCensus(
        _ settings: CensusSettings = CensusSettings(), at now: Instant
    ) -> Census {
        precondition(isTransient)
        restGossip(at: now)
        return Census(settings: settings, seed: random.next())
    }

    /// Passes new replies to a census, which estimates a swarm from a sample, and sends its next
    /// queries. Call this frequently until the census is done.
    ///
    /// - Parameter byteCount: The bytes that this client has sent and received so far.
    public mutating func advance(
        _ census: inout Census, byteCount: Int, at now: Instant, into outbox: inout Outbox
    ) {
        // Without any peer, a lookup would end immediately.
        guard census.hasBegun || !sessions.establishedPeers.isEmpty else { return }
        for sight in kademlia.takeSights() { census.see(sight, at: now) }
        census.take(from: gossip, sessions, kademlia, directory.adHolders, at: now)
        let heardStates = census.wantsStates
        let questions = census.next(byteCount: byteCount, at: now)
        if census.wantsStates != heardStates {
            if census.wantsStates {
                gossip = settings.gossipCore(keys, record, seed: random.next())
            } else {
                restGossip(at: now)
            }
        }
        for question in questions { ask(question, at: now, into: &outbox) }
        settle(at: now, into: &outbox)
    }

    private mutating func ask(_ query: SurveyQuery, at now: Instant, into outbox: inout Outbox) {
        switch query {
        case .nodes(let target):
            _ = kademlia.findNodes(near: target, urgent: false, at: now, into: &outgoing)
        case .state(let id): gossip.askOwnState(of: id, into: &outgoing)
        case .knownStates(let id): gossip.askStates(of: id, at: now, into: &outgoing)
        case .holders(let block): findHolders(of: block, isUrgent: false, at: now)
        case .connect(let id):
            guard let record = knownRecord(of: id) else { return }
            sessions.connect(to: record, address: nil, at: now, into: &outbox)
        case .dial(let record): meet([record], at: now, into: &outbox)
        case .redial(let id): reach(id, at: now, into: &outbox)
        }
    }

    /// Suspends gossip while a client samples a swarm. A client normally asks each new peer for all
    /// its node states, up to 60 kB each, and sampling meets hundreds of peers.
    private mutating func restGossip(at now: Instant) { gossip.leave(at: now, into: &outgoing) }
}
