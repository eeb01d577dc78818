internal import Identity
internal import Primitives
internal import Wire

/// The signed states (presence, layers, load) of this node and nearby nodes. A change is pushed to
/// all gossip neighbors, which forward it. Digests in liveness probes keep states alive and reveal
/// newer versions, which a node then requests.
struct StateTable: Sendable {
    /// The gossip digests sent to one neighbor rotate through the states of distant nodes. This is
    /// the position in that rotation, and when the last digest was sent.
    private struct DigestWalk {
        var next = 0
        var sentAt = Instant.origin
    }

    /// A pending request for all node states that a peer knows: the count so far and the deadline.
    private struct StateQuestion {
        var stateCount = 0
        var until: Instant
    }

    /// A departed node's tombstone: its last sequence number, to reject gossip of its older states.
    private struct Departure {
        let sequence: UInt64
        let until: Instant
    }

    /// An unanswered liveness check of a node. Gossip that it was alive before the check is
    /// ignored.
    private struct Doubt {
        let askedAt: Instant
        /// The deadline by which a node that may be dead must answer a liveness check.
        let until: Instant
    }

    /// The states of other nodes, learned by gossip, by node ID. This node's own is never included.
    private(set) var known = OrderedTable<NodeID, KnownState>()
    /// The state that this node announces by gossip (presence, layers, load), as last signed.
    private(set) var ownState: NodeState
    private var vivaldi: Vivaldi
    private var links = OrderedTable<NodeID, DigestWalk>()
    private var departed = OrderedTable<NodeID, Departure>()
    private var doubts = OrderedTable<NodeID, Doubt>()
    /// The node states waiting to be gossiped on: the latest per node, with the peer that sent it.
    private var onward = OrderedTable<NodeID, (item: StateItem, from: NodeID)>()
    /// The ID prefixes of nodes whose gossip states were just requested, to avoid asking twice.
    private var requested = ExpiringSet<UInt64>(limit: Limits.gossipMarkCount)
    /// Peers that were recently sent all known node states, and may not request them again yet.
    private var answered = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers that were asked for all the node states they know, and have not finished replying.
    private var questions = OrderedTable<NodeID, StateQuestion>()

    /// Rate limiters for forwarding gossiped states, per originating node and per sending peer.
    private var handedOfOwner = RateLimits<NodeID>(limit: Limits.gossipLimiterCount)
    private var handedOfBearer = RateLimits<NodeID>(limit: Limits.gossipLimiterCount)

    private var pushBucket: TokenBucket
    private(set) var pushAt = Instant.never
    private(set) var refreshAt = Instant.origin
    /// The interval at which this node re-signs and gossips its state. It grows while the state is
    /// unchanged, and is nil until the state is first sent.
    private var refreshGap: Interval?
    private(set) var handOnAt = Instant.never

    init(ownState: NodeState, vivaldi: Vivaldi, settings: GossipSettings) {
        self.ownState = ownState
        self.vivaldi = vivaldi
        pushBucket = TokenBucket(
            burst: settings.pushBurst, each: settings.pushInterval, at: .origin)
    }

    var nextDeadline: Instant { min(min(refreshAt, pushAt), handOnAt) }

    var coordinate: Coordinate { vivaldi.coordinate }

    // MARK: links

    mutating func linkBegan(with peer: NodeID) {
        links[peer] = DigestWalk()
        known.update(peer) { $0.hopCount = 1 }
    }

    mutating func linkEnded(with peer: NodeID) {
        links.remove(peer)
        known.update(peer) {
            $0.hopCount = 3
            $0.toldTo.removeAll { $0 == peer }
        }
    }

    /// Records a gossip message from a peer, which proves that the peer is alive.
    mutating func heard(_ peer: NodeID, at now: Instant) {
        doubts.remove(peer)
        known.update(peer) {
            $0.heardAt = now
            $0.heardFrom = peer
        }
    }

    /// Records a liveness check of a node that is otherwise assumed alive while quiet. If too many
    /// checks are pending, the node counts as alive until its gossiped state expires.
    mutating func doubt(
        _ owner: NodeID, askedAt: Instant, until: Instant, _ context: borrowing GossipContext
    ) {
        guard context.record.isPatient, let entry = known[owner], entry.signed.record.isPatient,
            doubts.count < Limits.gossipMarkCount || doubts.contains(owner)
        else { return }
        doubts[owner] = Doubt(askedAt: askedAt, until: until)
    }

    /// Whether a node was sent a liveness check and no one has heard from it since.
    func isDoubted(_ owner: NodeID) -> Bool {
        guard let doubt = doubts[owner] else { return false }
        return known[owner].map { $0.heardAt <= doubt.askedAt } ?? true
    }

    var isEverybodyPatient: Bool {
        for index in known.values.indices {
            let record = known.values[index].signed.record
            // Metered nodes use long timeouts even if they are not patient.
            guard record.isPatient || record.isMetered else { return false }
        }
        return true
    }

    /// Whether a peer is on a metered connection and assumes that quiet neighbors are alive. Such a
    /// peer retains node states for long, so it is sent little gossip.
    func isLeaf(_ peer: NodeID) -> Bool {
        known[peer].map { $0.signed.record.isMetered && $0.signed.record.isPatient } ?? false
    }

    /// Re-signs and gossips this node's state early, for a neighbor that expires states quickly.
    mutating func refreshSoon(at now: Instant, _ settings: GossipSettings) {
        refreshAt = min(refreshAt, now + settings.stateRefreshFirst)
    }

    /// Records that a peer is alive because a SWIM indirect probe, via another node, reached it.
    mutating func heardIndirectly(_ peer: NodeID, at heardAt: Instant) {
        known.update(peer) { $0.heardAt = max($0.heardAt, heardAt) }
    }

    mutating func keep(_ peer: NodeID, heardAt: Instant, _ settings: GossipSettings) {
        known.update(peer) {
            $0.extend(to: heardAt, from: peer)
            ($0.hopCount, $0.secondHopUntil) = (2, heardAt + settings.stateExpiry)
            $0.signedAt = max($0.signedAt, heardAt)
        }
    }

    mutating func measured(_ roundTrip: Interval, to peer: NodeID) {
        known.update(peer) { $0.roundTrip = roundTrip }
        guard let remote = known[peer]?.state.coordinate else { return }
        vivaldi.update(roundTrip: roundTrip, remote: remote)
    }

    // MARK: this node's own state

    /// Updates the state that this node announces by gossip. Returns false if nothing changed.
    mutating func setOwn(_ state: NodeState) -> Bool {
        var next = state
        next.id = ownState.id
        next.sequence = ownState.sequence
        next.coordinate = ownState.coordinate
        guard next != ownState else { return false }
        ownState = next
        return true
    }

    mutating func signOwn(_ context: inout GossipContext) {
        ownState.sequence += 1
        ownState.coordinate = vivaldi.coordinate
        context.signedState = SignedState(ownState, record: context.record, keys: context.keys)
    }

    /// Signs this node's final gossip state, which announces that it is leaving the swarm.
    mutating func signLeaving(_ context: inout GossipContext) {
        ownState.presence = .leaving
        signOwn(&context)
        links = OrderedTable()
    }

    /// Gossips a change in this node's state or addresses as soon as the rate limit allows.
    mutating func ownChanged(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        refreshGap = nil
        pushAt = min(pushAt, now)
        pushOwn(at: now, &context, into: &outgoing)
    }

    /// Signs this node's state (presence, layers, load) and sends it to every gossip neighbor.
    mutating func pushOwn(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        guard pushBucket.take(at: now) else {
            pushAt = pushBucket.nextAt(now)
            return
        }
        pushAt = .never
        let gap = refreshGap ?? context.settings.stateRefreshFirst
        refreshAt = now + context.random.jittered(gap)
        refreshGap = nextRefreshGap(after: gap, context)
        signOwn(&context)
        guard !context.record.isTransient else { return }
        let item = StateItem(hopCount: 0, age: 0, signed: context.signedState)
        for peer in links.keys {
            context.send(.states(answerCount: nil, [item]), to: peer, into: &outgoing)
        }
    }

    private func nextRefreshGap(
        after gap: Interval, _ context: borrowing GossipContext
    ) -> Interval {
        let settings = context.settings
        guard context.hasPatientCompany else { return min(gap * 2, settings.stateRefresh) }
        return gap < settings.patientStateRefreshSecond
            ? settings.patientStateRefreshSecond : settings.patientStateRefresh
    }

    /// Periodically re-signs and gossips this node's unchanged state, because its network
    /// coordinate moves and signatures expire.
    mutating func refreshOwn(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        refreshAt = .never
        pushOwn(at: now, &context, into: &outgoing)
    }

    /// Handles a copy of this node's own state that a peer gossiped back. A higher sequence number
    /// was signed before a restart, with a clock that ran ahead, so the next one must exceed it.
    /// Returns false if the state is forged.
    mutating func ownEchoed(
        _ signed: SignedState, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) -> Bool {
        context.counters.ownStatesEchoed += 1
        guard signed.state.sequence > ownState.sequence else {
            context.counters.stale += 1
            return true
        }
        context.counters.signaturesChecked += 1
        guard signed.record.signingKey == context.keys.signingKey,
            signed.isAuthentic(suite: context.keys.suite), signed.state.sequence < .max / 2
        else {
            context.counters.forged += 1
            return false
        }
        ownState.sequence = signed.state.sequence
        ownChanged(at: now, &context, into: &outgoing)
        context.counters.stale += 1
        return true
    }

    // MARK: incoming states

    /// Whether a gossiped node state is new, and so should be verified and stored. A duplicate of
    /// the stored state only extends its lifetime.
    mutating func isNews(
        _ item: StateItem, from peer: NodeID, at now: Instant, _ context: inout GossipContext
    ) -> Bool {
        let (owner, state) = (item.signed.record.id, item.signed.state)
        if item.signed.record.isTransient {
            context.counters.transientRefused += 1
            context.counters.statesRefused += 1
            return false
        }
        if let departure = departed[owner], state.sequence <= departure.sequence {
            context.counters.stale += 1
            return false
        }
        let heardAt = self.heardAt(item, from: peer, at: now, context.settings)
        if let entry = known[owner], state.sequence <= entry.state.sequence {
            context.counters.stale += 1
            guard state.sequence == entry.state.sequence else { return false }
            known.update(owner) {
                $0.extend(to: heardAt, from: peer)
                $0.tell(peer)
            }
            return false
        }
        // A departure makes no claim of liveness, and may arrive after its session has ended.
        let isOld =
            state.presence != .leaving && doubts[owner].map { heardAt <= $0.askedAt } == true
        guard !isOld, now.since(heardAt) < expiry(of: item.signed, context) else {
            context.counters.statesRefused += 1
            return false
        }
        return true
    }

    /// Stores a new, verified node state that arrived by gossip, and forwards it if appropriate.
    mutating func accept(
        _ item: StateItem, from peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        let owner = item.signed.record.id
        let isLeaving = item.signed.state.presence == .leaving
        let isNewOwner = known[owner] == nil
        if isLeaving {
            remove(owner, leftWith: item.signed.state.sequence, at: now, &context)
        } else {
            guard insert(item, from: peer, at: now, &context) else {
                context.counters.statesRefused += 1
                return
            }
            context.counters.statesAdopted += 1
            context.emit(.stateChanged(owner))
        }
        // A state that came from its owner travels one more hop. In a small swarm, joins and
        // departures are forwarded to every node.
        let isSmall = known.count <= context.settings.smallSwarmLimit
        let isOwnWord = item.hopCount == 0 && owner == peer
        let isFromLink = owner == peer || links.contains(peer)
        let (ofOwner, ofBearer) = (Limits.statesOfOwner, Limits.statesOfBearer)
        guard isOwnWord || (isSmall && isFromLink && (isLeaving || isNewOwner)),
            (isLeaving && !isNewOwner)
                || handedOfOwner.take(owner, burst: ofOwner.burst, each: ofOwner.interval, at: now),
            handedOfBearer.take(peer, burst: ofBearer.burst, each: ofBearer.interval, at: now)
        else { return }
        gather(item, from: peer, at: now, &context, into: &outgoing)
    }

    /// Stores a node's gossiped state. Returns false if the table has no room for another node.
    private mutating func insert(
        _ item: StateItem, from peer: NodeID, at now: Instant, _ context: inout GossipContext
    ) -> Bool {
        let owner = item.signed.record.id
        // Being close to a peer that is not a link does not make the owner close to this node.
        let far = links.contains(peer) ? min(3, max(2, Int(item.hopCount) + 1)) : 3
        let hopCount = links.contains(owner) ? 1 : far
        let old = known[owner]
        let heardAt = self.heardAt(item, from: peer, at: now, context.settings)
        if old == nil {
            // A peer that sends its own state may be about to become a link.
            let hopCount = owner == peer ? 1 : hopCount
            switch room(for: owner, hopCount: hopCount, heardAt: heardAt, at: now, context) {
            case .free: break
            case .full: return false
            case .taken(let victim):
                known.remove(victim)
                context.emit(.stateGone(victim))
            }
        }
        known[owner] = KnownState(
            signed: item.signed, heardAt: max(heardAt, old?.heardAt ?? .origin),
            hopCount: min(hopCount, old?.hopCount ?? 3), roundTrip: old?.roundTrip, signedAt: now,
            heardFrom: peer,
            secondHopUntil: hopCount <= 2
                ? now + expiry(of: item.signed, context) : old?.secondHopUntil ?? .origin,
            toldTo: [peer])
        departed.remove(owner)
        return true
    }

    private enum Room: Equatable { case free, full, taken(from: NodeID) }

    /// Finds room for another node in the table of gossiped states. Distant nodes are admitted only
    /// in a small swarm. In a full table, fewer hops win, then recent news, then the smaller XOR
    /// distance.
    private func room(
        for owner: NodeID, hopCount: Int, heardAt: Instant, at now: Instant,
        _ context: borrowing GossipContext
    ) -> Room {
        let (settings, own, isClient) = (context.settings, context.id, context.record.isTransient)
        if hopCount >= 3, !isClient, known.count >= settings.smallSwarmLimit { return .full }
        guard known.count >= settings.neighbourhoodLimit else { return .free }
        func rank(_ id: NodeID, _ hopCount: Int, _ heardAt: Instant) -> (Int, Int, Bytes32) {
            // Links change, and a node that was behind a former one keeps its hops for minutes.
            let isQuiet = !isClient && now.since(heardAt) > settings.patientDigestAge
            return (hopCount, isQuiet ? 1 : 0, id.distance(to: own))
        }
        var (worst, room) = (rank(owner, hopCount, heardAt), Room.full)
        for (index, id) in known.keys.enumerated() {
            let rank = rank(id, known.values[index].hopCount, known.values[index].heardAt)
            if rank > worst, !links.contains(id) { (worst, room) = (rank, .taken(from: id)) }
        }
        return room
    }

    // MARK: forwarding

    /// Queues a node's state for forwarding to gossip neighbors. A state that announces a departure
    /// is sent immediately; others are batched briefly.
    private mutating func gather(
        _ item: StateItem, from peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        guard !context.record.isTransient, !context.record.isMetered else { return }
        onward[item.signed.record.id] = (item, peer)
        let isUrgent = item.signed.state.presence == .leaving
        let isFull = onward.count >= Limits.gossipStatesPerMessage
        if isUrgent || isFull { return handOn(at: now, &context, into: &outgoing) }
        handOnAt = min(handOnAt, now + context.settings.passOnDelay)
    }

    /// Forwards the queued states of other nodes, in one message per gossip neighbor.
    mutating func handOn(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        handOnAt = .never
        let items = onward
        onward = OrderedTable()
        for link in links.keys {
            var batch: [StateItem] = []
            for (owner, (item, bearer)) in zip(items.keys, items.values)
            where owner != link && bearer != link {
                var age = item.age
                if let entry = known[owner] {
                    if entry.toldTo.contains(link) { continue }
                    known.update(owner) { $0.tell(link) }
                    age = self.age(of: entry, at: now)
                }
                let hopCount = min(item.hopCount, 254) + 1
                batch.append(StateItem(hopCount: hopCount, age: age, signed: item.signed))
            }
            if batch.isEmpty { continue }
            context.send(.states(answerCount: nil, batch), to: link, into: &outgoing)
        }
    }

    /// Gossips to a peer the node states it may lack, starting with those of this node's neighbors.
    mutating func introduce(
        to peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        var owners: [NodeID] = []
        for isLink in [true, false] {
            for index in known.keys.indices where (known.values[index].hopCount == 1) == isLink {
                let owner = known.keys[index]
                if owner != peer, !known.values[index].toldTo.contains(peer) {
                    owners.append(owner)
                }
            }
        }
        owners = Array(owners.prefix(Limits.gossipStatesPerMessage))
        sendStates(of: owners, isAnswer: false, to: peer, at: now, &context, into: &outgoing)
    }

    /// Sends a peer the stored gossip states of the given nodes. A reply to a request for all
    /// states (`isAnswer`) includes this node's own state and the total count across all its
    /// messages.
    private mutating func sendStates(
        of owners: [NodeID], isAnswer: Bool, to peer: NodeID, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        var items: [StateItem] = []
        if isAnswer, !context.record.isTransient {
            items.append(StateItem(hopCount: 0, age: 0, signed: context.signedState))
        }
        for owner in owners {
            guard let entry = known[owner] else { continue }
            items.append(
                StateItem(
                    hopCount: UInt8(entry.hopCount), age: age(of: entry, at: now),
                    signed: entry.signed))
            if links.contains(peer) { known.update(owner) { $0.tell(peer) } }
        }
        let size = Limits.gossipStatesPerMessage
        var start = 0
        while start < items.count || (isAnswer && start == 0) {
            let end = min(items.count, start + size)
            let message = GossipMessage.states(
                answerCount: isAnswer ? items.count : nil, Array(items[start..<end]))
            context.send(message, to: peer, into: &outgoing)
            start = max(end, 1)
        }
    }

    // MARK: state requests

    /// Asks a peer for the gossiped state of every node that it knows.
    mutating func askForAll(
        _ peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        // A peer that never completes its reply must not hold a slot forever.
        questions.removeAll { $1.until <= now }
        if questions[peer] == nil, questions.count < Limits.gossipQuestionCount {
            questions[peer] = StateQuestion(until: now + Limits.gossipQuestionTime)
        }
        context.send(.askStates([]), to: peer, into: &outgoing)
    }

    /// Stops waiting for an unreachable peer to answer a request for all the node states it knows.
    mutating func forgetQuestion(to peer: NodeID) { questions.remove(peer) }

    /// Counts the node states in one part of a peer's reply to a request for all it knows. The
    /// parts may be reordered. Emits an event when the reply is complete.
    mutating func countAnswer(
        of peer: NodeID, stateCount: Int, answerCount: Int, _ context: inout GossipContext
    ) {
        guard var question = questions[peer] else { return }
        question.stateCount += stateCount
        let isWhole = question.stateCount >= answerCount
        questions[peer] = isWhole ? nil : question
        if isWhole { context.emit(.statesAnswered(from: peer, count: question.stateCount)) }
    }

    /// Sends a peer the gossiped node states it requested by ID prefix, or all if it named none.
    mutating func answer(
        _ prefixes: [UInt64], of peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        guard prefixes.isEmpty else {
            if prefixes.contains(context.id.prefix), !context.record.isTransient {
                let own = StateItem(hopCount: 0, age: 0, signed: context.signedState)
                context.send(.states(answerCount: nil, [own]), to: peer, into: &outgoing)
            }
            var owners: [NodeID] = []
            for prefix in prefixes {
                if let index = position(of: prefix), !owners.contains(known.keys[index]) {
                    owners.append(known.keys[index])
                }
            }
            sendStates(of: owners, isAnswer: false, to: peer, at: now, &context, into: &outgoing)
            return
        }
        guard !answered.contains(peer, at: now) else {
            context.counters.flooded += 1
            return
        }
        answered.insert(peer, until: now + .milliseconds(Limits.gossipAnswerMilliseconds))
        let owners = known.keys.filter { $0 != peer }
        sendStates(of: owners, isAnswer: true, to: peer, at: now, &context, into: &outgoing)
    }

    /// Lets a peer request all node states again, since a new session suggests it has lost them.
    mutating func forgetAnswer(to peer: NodeID) { answered.remove(peer) }

    // MARK: digests

    /// Finds a node in the table of gossiped states by its six-byte ID prefix; returns its index.
    private func position(of prefix: UInt64) -> Int? {
        let index = known.position(of: NodeID(lowestWith: prefix)).index
        guard index < known.count, known.keys[index].prefix == prefix else { return nil }
        return index
    }

    /// Builds the digest of node state versions that a gossip probe carries: this node's neighbors
    /// and, in a small swarm, a rotating subset of the other nodes.
    mutating func digest(
        for peer: NodeID, farCount: Int, at now: Instant, _ context: borrowing GossipContext
    ) -> (links: [DigestItem], far: [DigestItem]) {
        let linkItems = linkDigest(for: peer, at: now, context)
        var far: [DigestItem] = []
        guard !context.record.isMetered, known.count <= context.settings.smallSwarmLimit,
            !known.isEmpty, !isLeaf(peer)
        else { return (linkItems, far) }
        let walk = links[peer] ?? DigestWalk()
        var isListed = Array(repeating: false, count: known.count)
        let (isPatient, longestAge) = (context.hasPatientCompany, context.settings.patientDigestAge)
        func list(_ index: Int) {
            let entry = known.values[index]
            let owner = entry.signed.record.id
            if isListed[index] || owner == peer || links.contains(owner) { return }
            if entry.heardFrom == peer || far.count >= farCount { return }
            if isPatient, now.since(entry.heardAt) > longestAge { return }
            isListed[index] = true
            far.append(digestItem(of: entry, at: now))
        }
        // List new states first, then rotate through the others.
        for index in known.keys.indices where known.values[index].signedAt >= walk.sentAt {
            list(index)
        }
        var visited = 0
        while visited < known.count, far.count < farCount {
            list((walk.next + visited) % known.count)
            visited += 1
        }
        let next = (walk.next + visited) % known.count
        links.update(peer) { $0 = DigestWalk(next: next, sentAt: now) }
        return (linkItems, far)
    }

    /// The state versions of this node's other neighbors, for the digest in a gossip probe or
    /// reply.
    func linkDigest(
        for peer: NodeID, at now: Instant, _ context: borrowing GossipContext
    ) -> [DigestItem] {
        // A metered node is a leaf: no node learns about others through it.
        guard !context.record.isMetered else { return [] }
        return links.keys.compactMap { owner in
            guard owner != peer, let entry = known[owner], entry.heardFrom != peer else {
                return nil
            }
            return digestItem(of: entry, at: now)
        }
    }

    private func digestItem(of entry: KnownState, at now: Instant) -> DigestItem {
        DigestItem(
            prefix: entry.signed.record.id.prefix,
            sequence: UInt32(truncatingIfNeeded: entry.state.sequence), age: age(of: entry, at: now)
        )
    }

    /// Processes a gossip neighbor's digest of node state versions: extends the lifetimes of known
    /// states and requests newer ones.
    ///
    /// - Parameter sequence: The sequence number of the peer's own state, if the message has it.
    mutating func readDigest(
        sequence: UInt32?, links: [DigestItem], far: [DigestItem], from peer: NodeID,
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        var wanted: [UInt64] = []
        let own = sequence.map { (DigestItem(prefix: peer.prefix, sequence: $0, age: 0), 1) }
        let items = [own].compactMap { $0 } + links.map { ($0, 2) } + far.map { ($0, 3) }
        for (item, hopCount) in items where item.prefix != context.id.prefix {
            let isNewer = read(item, hopCount, from: peer, at: now, context)
            guard isNewer, !requested.contains(item.prefix, at: now) else { continue }
            guard wanted.count < Limits.gossipDigestItemCount else { break }
            requested.insert(item.prefix, until: now + .seconds(1))
            wanted.append(item.prefix)
        }
        if !wanted.isEmpty { context.send(.askStates(wanted), to: peer, into: &outgoing) }
    }

    /// Processes one entry of a gossip digest. Returns whether to request that node's full state.
    private mutating func read(
        _ item: DigestItem, _ hopCount: Int, from peer: NodeID, at now: Instant,
        _ context: borrowing GossipContext
    ) -> Bool {
        let settings = context.settings
        let heardAt = self.heardAt(age: item.age, isDirect: hopCount == 1, at: now, settings)
        // An entry this old can only refer to a metered or patient node.
        let isOld = now.since(heardAt) >= settings.stateExpiry
        let usual = isOld ? settings.meteredStateExpiry : settings.stateExpiry
        let longest = context.record.isPatient ? settings.patientStateExpiry : usual
        guard now.since(heardAt) + .seconds(2) < longest else { return false }
        guard let index = position(of: item.prefix) else {
            let isDoubted = zip(doubts.keys, doubts.values).contains { owner, doubt in
                owner.prefix == item.prefix && heardAt <= doubt.askedAt
            }
            if isDoubted { return false }
            let hasLeft = zip(departed.keys, departed.values).contains { owner, departure in
                owner.prefix == item.prefix && !item.isNewer(than: departure.sequence)
            }
            guard !hasLeft else { return false }
            let owner = NodeID(lowestWith: item.prefix)
            return room(for: owner, hopCount: hopCount, heardAt: heardAt, at: now, context) != .full
        }
        let secondHopUntil = now + expiry(of: known.values[index].signed, context)
        known.update(at: index) { entry in
            entry.extend(to: heardAt, from: peer)
            if hopCount == 2, entry.hopCount > 1 {
                entry.hopCount = 2
                entry.secondHopUntil = secondHopUntil
            }
        }
        return item.isNewer(than: known.values[index].state.sequence)
    }

    // MARK: expiry

    private func age(of entry: KnownState, at now: Instant) -> UInt8 {
        Age.byte(of: now.since(entry.heardAt))
    }

    /// The local time at which the node that signed a gossiped state counts as last heard from.
    private func heardAt(
        _ item: StateItem, from peer: NodeID, at now: Instant, _ settings: GossipSettings
    ) -> Instant {
        let record = item.signed.record
        if settings.isObserver, record.isPatient { return now }
        return heardAt(age: item.age, isDirect: record.id == peer, at: now, settings)
    }

    /// Converts a gossiped time since a node was last heard from to a time on the local clock.
    ///
    /// - Parameter isDirect: Whether the report comes from that node itself.
    private func heardAt(
        age: UInt8, isDirect: Bool, at now: Instant, _ settings: GossipSettings
    ) -> Instant {
        isDirect ? now : now - (Age.interval(of: age) + settings.hopAllowance)
    }

    /// How long a node's gossiped state is kept after anyone last heard from the node.
    private func expiry(of signed: SignedState, _ context: borrowing GossipContext) -> Interval {
        let (settings, isPatient) = (context.settings, context.record.isPatient)
        if isPatient, signed.record.isPatient { return settings.patientStateExpiry }
        return context.record.isMetered || signed.record.isMetered
            ? settings.meteredStateExpiry : settings.stateExpiry
    }

    private func signedExpiry(
        of signed: SignedState, _ context: borrowing GossipContext
    ) -> Interval {
        context.record.isPatient && signed.record.isPatient
            ? context.settings.patientSignedExpiry : context.settings.signedExpiry
    }

    /// Removes the gossiped state of a node that has left or stopped re-signing it, and leaves a
    /// tombstone so that delayed copies cannot restore it.
    private mutating func remove(
        _ owner: NodeID, leftWith sequence: UInt64, at now: Instant, _ context: inout GossipContext
    ) {
        if departed.count >= Limits.gossipMarkCount, departed[owner] == nil {
            var first = 0
            for index in departed.values.indices
            where departed.values[index].until < departed.values[first].until { first = index }
            departed.remove(departed.keys[first])
        }
        departed[owner] = Departure(
            sequence: sequence, until: now + context.settings.signedExpiry)
        if known.remove(owner) != nil { context.emit(.stateGone(owner)) }
    }

    /// The sequence number of the last gossiped state of a node that has left the swarm.
    func lastSequence(of owner: NodeID) -> UInt64? { departed[owner]?.sequence }

    /// How long gossip remembers a liveness check. No node forwards a sign of life older than this.
    private static let doubtTime = Interval.seconds(150)

    /// Why a node's gossiped state expired, if it did: the node went silent or stopped re-signing.
    enum Expiry { case none, unheard, unsigned }

    /// The nodes for which `expire` may have something to do. This copies no state.
    func aging(at now: Instant, _ context: borrowing GossipContext) -> [NodeID] {
        let (all, settings) = (known.values, context.settings)
        let isPatient = context.hasPatientCompany
        let unheard = isPatient ? settings.meteredStateExpiry : settings.stateExpiry
        return all.indices.filter {
            now.since(all[$0].heardAt) >= min(unheard, settings.patientStateExpiry)
                || now.since(all[$0].signedAt) >= settings.signedExpiry
                || all[$0].hopCount == 2 && all[$0].secondHopUntil <= now
                || doubts.contains(known.keys[$0])
        }.map { known.keys[$0] }
    }

    /// Removes a node's gossiped state if the node has been silent or has not re-signed it for too
    /// long. Also demotes a node from two hops away to three if no recent digest confirms the two.
    mutating func expire(
        _ owner: NodeID, at now: Instant, _ context: inout GossipContext
    ) -> Expiry {
        guard let entry = known[owner] else { return .none }
        if now.since(entry.signedAt) >= signedExpiry(of: entry.signed, context) {
            context.counters.statesExpired += 1
            remove(owner, leftWith: entry.state.sequence, at: now, &context)
            return .unsigned
        }
        let isSilent =
            doubts[owner].map { $0.until <= now && entry.heardAt <= $0.askedAt } ?? false
        if isSilent || now.since(entry.heardAt) >= expiry(of: entry.signed, context) {
            context.counters.statesExpired += 1
            known.remove(owner)
            context.emit(.stateGone(owner))
            return .unheard
        }
        if entry.hopCount == 2, entry.secondHopUntil <= now {
            known.update(owner) { $0.hopCount = 3 }
        }
        return .none
    }

    /// Removes gossip's expired state requests, reply rate limits, tombstones and liveness checks.
    mutating func expireMarks(at now: Instant) {
        requested.removeExpired(at: now)
        answered.removeExpired(at: now)
        departed.removeAll { _, departure in departure.until <= now }
        doubts.removeAll { _, doubt in now.since(doubt.askedAt) > Self.doubtTime }
    }

    /// Shifts the timestamps of all gossiped states past a stall in which this node heard no one.
    mutating func postpone(by time: Interval) {
        for index in known.keys.indices {
            known.update(at: index) {
                $0.heardAt = $0.heardAt + time
                $0.signedAt = $0.signedAt + time
                $0.secondHopUntil = $0.secondHopUntil + time
            }
        }
        refreshAt = refreshAt + time
        doubts = OrderedTable()
    }
}

extension NodeID {
    fileprivate init(lowestWith prefix: UInt64) {
        self.init(Bytes32(first: prefix << 16, second: 0, third: 0, fourth: 0))
    }
}

extension DigestItem {
    /// Whether a gossip digest entry refers to a later version of a node's state than the given
    /// sequence number. Only the low 32 bits are compared, allowing for wraparound.
    fileprivate func isNewer(than sequence: UInt64) -> Bool {
        Int32(bitPattern: self.sequence &- UInt32(truncatingIfNeeded: sequence)) > 0
    }
}
