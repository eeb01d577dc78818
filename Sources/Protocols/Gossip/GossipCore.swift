public import Identity
public import Primitives
public import Wire

/// The gossip state machine of one node (see Protocol.md). It verifies incoming messages and drives
/// three components: `MembershipView` chooses the links, `FailureDetector` checks that they are
/// alive, and `StateTable` replicates each node's signed state.
///
/// No node can declare another dead to a third. A state lives as long as someone has recently heard
/// from its owner, and second-hand reports can only extend that lifetime. Patient nodes
/// (`NodeRecord.isPatient`) assume that quiet neighbors are alive, which lets them probe less
/// often.
public struct GossipCore: ~Copyable, MessageCore {
    private let place = InMemory()
    private let puzzleBitCount: Int
    private var givenSettings: GossipSettings
    var context: GossipContext
    var view = MembershipView()
    var detector: FailureDetector
    var states: StateTable
    /// A rate limiter for each peer's incoming gossip messages.
    private var messageBuckets = OrderedTable<NodeID, TokenBucket>()
    /// Limits how often this node forwards a new node's join request to its gossip neighbors.
    var joinBucket = TokenBucket(
        burst: Limits.gossipJoinBurst,
        each: .nanoseconds(1_000_000_000 / Limits.gossipJoinsPerSecond), at: .origin)
    private var expireAt = Instant.origin
    /// When the gossip neighborhood last changed. The longer ago that was, the less often liveness
    /// probes are sent.
    private var stirredAt = Instant.origin
    private var hasLeft = false
    private var hasFired = false

    /// Creates the gossip state machine of a node, with no peers yet.
    ///
    /// - Parameter initialSequence: The first sequence number of the node's signed state. It must
    ///   exceed any that this identity has signed, so the driver passes wall-clock milliseconds.
    public init(
        keys: NodeKeys, record: NodeRecord, settings: GossipSettings = GossipSettings(),
        puzzleBitCount: Int, initialSequence: UInt64, seed: UInt64
    ) {
        precondition(record.id == keys.id)
        self.puzzleBitCount = puzzleBitCount
        givenSettings = settings
        var random = SeededRandom(seed: seed)
        let vivaldi = Vivaldi(random: random.split())
        detector = FailureDetector(firstNumber: UInt32(truncatingIfNeeded: random.next()))
        let ownState = NodeState(id: keys.id, sequence: initialSequence)
        states = StateTable(ownState: ownState, vivaldi: vivaldi, settings: settings)
        context = GossipContext(
            keys: keys, record: record, settings: settings.adapted(to: record),
            signedState: SignedState(ownState, record: record, keys: keys), random: random)
    }

    // MARK: queries

    public var id: NodeID { context.id }
    /// The gossip settings in effect, with fewer links and longer intervals while this node is on a
    /// metered connection.
    public var settings: GossipSettings { context.settings }
    public var counters: GossipCounters { context.counters }
    /// The states of other nodes, learned by gossip, by node ID. This node's own is never included.
    public var known: OrderedTable<NodeID, KnownState> { states.known }
    /// The state that this node announces by gossip (presence, layers, load), as last signed.
    public var ownState: NodeState { states.ownState }
    /// This node's signed gossip state (presence, layers, load), for replies in other protocols.
    public var signedState: SignedState { context.signedState }
    /// HyParView's active view: the peers with which this node gossips directly.
    public var activePeers: [NodeID] { view.links.keys }
    /// HyParView's passive view: the peers kept in reserve to replace lost gossip neighbors.
    public var passivePeers: [NodeID] { view.reservePeers }

    /// The newest node record (keys, addresses and flags) that gossip has seen for a peer.
    public func record(of peer: NodeID) -> NodeRecord? {
        guard let told = states.known[peer]?.signed.record else { return context.records[peer] }
        guard let kept = context.records[peer], kept.sequence > told.sequence else { return told }
        return kept
    }

    public mutating func nextEvent() -> GossipEvent? { context.events.popFirst() }

    // MARK: calls from the node

    /// Replaces the node record that this node gossips, after its addresses or flags changed.
    public mutating func update(
        record: NodeRecord, at now: Instant, into outgoing: inout MessageQueue
    ) {
        precondition(record.id == id)
        context.record = record
        context.settings = givenSettings.adapted(to: record)
        if !hasLeft { states.ownChanged(at: now, &context, into: &outgoing) }
    }

    /// Retries unreachable gossip peers immediately after this machine's network changed.
    public mutating func networkChanged(at now: Instant) { view.tryAllAgain(at: now) }

    /// Publishes this node's state by gossip, filling in its ID, sequence number and network
    /// coordinate. An unchanged state is not sent. Up to `pushBurst` changes are sent immediately,
    /// and after that the latest one every `pushInterval`.
    ///
    /// - Parameter isRoutine: Whether the change is no reason to probe or refresh sooner.
    public mutating func setState(
        _ state: NodeState, isRoutine: Bool = false, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard states.setOwn(state), !hasLeft else { return }
        guard !isRoutine else { return states.pushOwn(at: now, &context, into: &outgoing) }
        stir(at: now)
        states.ownChanged(at: now, &context, into: &outgoing)
    }

    /// Joins the swarm through a bootstrap peer. Call it once per peer, in any order. Asks the peer
    /// to become a gossip neighbor while more are needed, and otherwise keeps it in reserve.
    public mutating func join(
        through peer: NodeRecord, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard peer.id != id, !hasLeft, verify(peer) else { return }
        guard !peer.isTransient, !context.record.isTransient else { return }
        view.join(through: peer.id, at: now, &context, into: &outgoing)
    }

    /// Tells gossip that a transport session with a peer was established, which makes the peer a
    /// candidate neighbor.
    public mutating func peerEstablished(
        _ record: NodeRecord, address: PeerAddress, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        states.forgetAnswer(to: record.id)
        guard record.id != id, verify(record), !record.isTransient else { return }
        view.connected(to: record.id, &context)
    }

    /// Tells gossip that the transport session with a peer closed. The peer stops being a neighbor,
    /// but its state is kept as long as any node hears from it.
    public mutating func peerClosed(
        _ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard view.isLink(peer) else { return }
        dropLink(to: peer, at: now)
        // Without a link no probe detects a failure, and a patient node would take minutes to.
        if !states.isDoubted(peer) {
            let until = now + callDelay(of: peer) + settings.suspicionTimeout
            states.doubt(peer, askedAt: now, until: until, context)
            guard states.isDoubted(peer) else { return }
            askOwnState(of: peer, into: &outgoing)
        }
        tell(ofSilence: peer, heardFrom: peer, into: &outgoing)
    }

    /// Tells gossip that dialing a peer failed, so that it drops any link to the peer and backs
    /// off.
    public mutating func peerUnreachable(
        _ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        view.failedToConnect(to: peer, at: now, settings)
        states.forgetQuestion(to: peer)
        dropLink(to: peer, at: now)
        view.countFailure(of: peer)
    }

    /// Records the transport's smoothed round-trip time to a peer, for gossip's probe timeouts and
    /// network coordinates.
    public mutating func measured(roundTrip: Interval, to peer: NodeID, at now: Instant) {
        detector.measured(roundTrip, to: peer)
        states.measured(roundTrip, to: peer)
    }

    /// Sets how long a node that is not patient keeps the state of one that nobody hears from.
    public mutating func setStateExpiry(_ expiry: Interval) {
        (givenSettings.stateExpiry, context.settings.stateExpiry) = (expiry, expiry)
    }

    /// Keeps the state of a peer that is working for this client from expiring or being displaced.
    public mutating func keepState(of peer: NodeID, heardAt: Instant) {
        states.keep(peer, heardAt: heardAt, settings)
    }

    /// Requests every node state that a peer knows, without becoming its gossip neighbor. The reply
    /// arrives as `stateChanged` events followed by `statesAnswered`.
    public mutating func askStates(
        of peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard !hasLeft, peer != id else { return }
        states.askForAll(peer, at: now, &context, into: &outgoing)
    }

    /// Asks a peer for its own signed gossip state, to check that the peer is alive.
    public mutating func askOwnState(of peer: NodeID, into outgoing: inout MessageQueue) {
        guard !hasLeft, peer != id else { return }
        context.send(.askStates([peer.prefix]), to: peer, into: &outgoing)
    }

    /// Announces to all gossip neighbors that this node is leaving the swarm. Gossip ignores all
    /// later input.
    public mutating func leave(at now: Instant, into outgoing: inout MessageQueue) {
        guard !hasLeft else { return }
        states.signLeaving(&context)
        for peer in view.links.keys {
            context.send(.leave(context.signedState), to: peer, into: &outgoing)
        }
        view.removeAllLinks()
        hasLeft = true
    }

    // MARK: time

    public var nextDeadline: Instant {
        guard !hasLeft else { return .never }
        return min(
            min(expireAt, detector.nextDeadline), min(view.nextDeadline, states.nextDeadline))
    }

    /// Runs the gossip timers, which produce all of its unsolicited traffic. On an idle node that
    /// means a liveness probe to each neighbor, refreshes of the node's state, HyParView shuffles,
    /// and occasional searches for unknown nodes and closer neighbors. The intervals are in
    /// `GossipSettings`.
    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) {
        guard !hasLeft else { return }
        excuseStall(at: now)
        fireProbes(at: now, into: &outgoing)
        if expireAt <= now { expire(at: now) }
        if view.promoteAt <= now {
            view.promote(from: states.known, at: now, &context, into: &outgoing)
        }
        if view.shuffleAt <= now { view.shuffle(at: now, &context, into: &outgoing) }
        if view.reachOutAt <= now {
            view.reachOut(beyond: states.known, at: now, &context, into: &outgoing)
        }
        if view.optimiseAt <= now { optimiseLinks(at: now, into: &outgoing) }
        if states.refreshAt <= now { states.refreshOwn(at: now, &context, into: &outgoing) }
        if states.pushAt <= now { states.pushOwn(at: now, &context, into: &outgoing) }
        if states.handOnAt <= now { states.handOn(at: now, &context, into: &outgoing) }
    }

    /// Compensates for a stall, such as a closed lid or a stopped process. Timestamps and timeouts
    /// move forward by the time missed, so that the node does not mistake its own absence for that
    /// of its peers.
    private mutating func excuseStall(at now: Instant) {
        defer { hasFired = true }
        guard hasFired, nextDeadline != .never else { return }
        let late = now.since(nextDeadline)
        guard late > .seconds(2) else { return }
        context.counters.stalls += 1
        expireAt = expireAt + late
        view.postpone(by: late)
        states.postpone(by: late)
        detector.restart(at: now, settings)
    }

    private mutating func fireProbes(at now: Instant, into outgoing: inout MessageQueue) {
        for peer in view.links.keys {
            switch detector.checkTimeout(of: peer, at: now, &context, into: &outgoing) {
            case .none: break
            case .missed: stir(at: now)
            case .lost:
                let askedAt = now - settings.suspicionTimeout
                states.doubt(peer, askedAt: askedAt, until: now, context)
                dropLink(to: peer, at: now)
                view.rest(peer, until: now + settings.retryInterval)
                tell(ofSilence: peer, heardFrom: peer, into: &outgoing)
            }
            guard detector.isProbeDue(to: peer, at: now) else { continue }
            let farCount =
                context.hasPatientCompany
                ? settings.patientDigestFarCount : settings.digestFarCount
            probe(peer, farCount: farCount, at: now, into: &outgoing)
        }
        for (peer, asker) in detector.expireRelays(at: now, &context, into: &outgoing)
        where states.isDoubted(peer) {
            tell(ofSilence: peer, heardFrom: asker, into: &outgoing)
        }
    }

    /// Asks this node's other gossip neighbors to probe an unresponsive peer. Every node that knows
    /// the peer thus learns quickly, and first-hand, that it is gone.
    private mutating func tell(
        ofSilence peer: NodeID, heardFrom asker: NodeID, into outgoing: inout MessageQueue
    ) {
        for link in view.links.keys where link != asker && link != peer {
            guard let record = record(of: link), record.isPatient, !record.isMetered else {
                continue
            }
            detector.tell(link, ofSilence: peer, &context, into: &outgoing)
        }
    }

    /// Resets liveness probes to their initial frequency after the gossip neighborhood changed.
    mutating func stir(at now: Instant) {
        stirredAt = now
        expireAt = min(expireAt, now + settings.probeInterval / 8)
        guard !context.record.isMetered else { return }
        for peer in view.links.keys where !(record(of: peer)?.isMetered ?? false) {
            detector.hurry(peer, until: now + settings.probeInterval * 3 / 2)
        }
    }

    /// Sends a neighbor a liveness probe, which also carries the version of this node's state and a
    /// digest of the versions that it has of other nodes' states.
    ///
    /// - Parameter farCount: The maximum number of digest entries for nodes that are not direct
    ///   neighbors.
    mutating func probe(
        _ peer: NodeID, farCount: Int, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let number = detector.beginProbe(
            of: peer, interval: probeInterval(of: peer, at: now), at: now, &context)
        let (links, far) = states.digest(for: peer, farCount: farCount, at: now, context)
        let sequence = UInt32(truncatingIfNeeded: ownState.sequence)
        let probe = GossipMessage.probe(
            number: number, isNeighbor: true, sequence: sequence, links: links, far: far)
        context.send(probe, to: peer, into: &outgoing)
    }

    private func probeInterval(of peer: NodeID, at now: Instant) -> Interval {
        let isMetered = context.record.isMetered || record(of: peer)?.isMetered ?? false
        let isHidden = context.record.isHidden || record(of: peer)?.isHidden ?? false
        return isMetered ? settings.meteredProbeInterval : restInterval(isHidden: isHidden, at: now)
    }

    /// The interval between liveness probes on an idle gossip link. If all known nodes assume that
    /// quiet neighbors are alive, it grows while nothing changes.
    private func restInterval(isHidden: Bool = false, at now: Instant) -> Interval {
        guard context.hasPatientCompany else { return settings.probeInterval }
        let most = isHidden ? settings.hiddenProbeIntervalMaximum : settings.probeIntervalMaximum
        return max(min(now.since(stirredAt) / 8, most), settings.probeInterval)
    }

    /// Rechecks whether all known nodes tolerate long gossip intervals. A single node that expects
    /// news of every node every few seconds restores the short intervals.
    private mutating func lookAtCompany(at now: Instant) {
        let isPatient = context.record.isPatient && states.isEverybodyPatient
        guard isPatient != context.hasPatientCompany else { return }
        context.hasPatientCompany = isPatient
        guard !isPatient else { return }
        states.refreshSoon(at: now, settings)
        stir(at: now)
    }

    /// Removes expired node states, gossip requests, backoffs and bans. Runs four times a second,
    /// and less often when idle or in a client, of which one computer may run hundreds.
    private mutating func expire(at now: Instant) {
        let least = context.record.isTransient ? settings.probeInterval / 2 : .zero
        expireAt = now + max(restInterval(at: now) / 8, least)
        view.expire(at: now, settings)
        states.expireMarks(at: now)
        for owner in states.aging(at: now, context) {
            switch states.expire(owner, at: now, &context) {
            case .none: continue
            case .unheard: break
            case .unsigned: view.removeFromReserve(owner)
            }
            dropLink(to: owner, at: now)
        }
        lookAtCompany(at: now)
    }

    // MARK: messages

    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard !hasLeft, peer != id else { return }
        context.counters.received += 1
        guard !view.isBanned(peer, at: now) else {
            context.counters.ignored += 1
            return
        }
        guard isWithinRate(peer, at: now) else {
            context.counters.flooded += 1
            return
        }
        guard let message = try? GossipMessage(decoding: bytes) else {
            context.counters.malformed += 1
            return
        }
        detector.heard(peer, at: now, &context)
        states.heard(peer, at: now)
        route(message, from: peer, at: now, into: &outgoing)
    }

    private mutating func isWithinRate(_ peer: NodeID, at now: Instant) -> Bool {
        if messageBuckets[peer] == nil {
            if messageBuckets.count >= Limits.gossipLimiterCount {
                let times = messageBuckets.values.map(\.usedAt)
                var oldest = 0
                for index in times.indices where times[index] < times[oldest] { oldest = index }
                messageBuckets.remove(messageBuckets.keys[oldest])
            }
            messageBuckets[peer] = TokenBucket(
                burst: Limits.gossipMessageBurst,
                each: .nanoseconds(1_000_000_000 / Limits.gossipMessagesPerSecond), at: now)
        }
        var isWithinRate = false
        messageBuckets.update(peer) { isWithinRate = $0.take(at: now) }
        return isWithinRate
    }

    private mutating func route(
        _ message: GossipMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        switch message {
        case .join(let signed): receiveJoin(signed, from: peer, at: now, into: &outgoing)
        case .forwardJoin(let hopsLeft, let signed):
            receiveForwardJoin(hopsLeft, signed, from: peer, at: now, into: &outgoing)
        case .neighbor(let priority, let signed):
            receiveNeighbor(priority, signed, from: peer, at: now, into: &outgoing)
        case .neighborReply(let isAccepted, let signed):
            receiveNeighborReply(isAccepted, signed, from: peer, at: now, into: &outgoing)
        case .disconnect: receiveDisconnect(from: peer, at: now)
        case .leave(let signed): receiveLeave(signed, from: peer, at: now, into: &outgoing)
        case .shuffle(let hopsLeft, let origin, let records):
            receiveShuffle(hopsLeft, origin, records, from: peer, at: now, into: &outgoing)
        case .shuffleReply(let records):
            receiveShuffleReply(records, from: peer, at: now, into: &outgoing)
        case .probe(let number, let isNeighbor, let sequence, let links, let far):
            let own =
                isNeighbor && view.isLink(peer) && !states.isLeaf(peer)
                ? states.linkDigest(for: peer, at: now, context) : []
            context.send(
                .probeReply(number: number, .alive, links: own), to: peer, into: &outgoing)
            if isNeighbor { restoreSymmetry(with: peer, at: now, into: &outgoing) }
            guard view.isLink(peer) else { return }
            if isNeighbor {
                let interval = probeInterval(of: peer, at: now)
                detector.probed(by: peer, interval: interval, at: now, &context)
            }
            states.readDigest(
                sequence: sequence, links: links, far: far, from: peer, at: now, &context,
                into: &outgoing)
        case .probeReply(let number, let outcome, let links):
            receiveProbeReply(number, outcome, links, from: peer, at: now, into: &outgoing)
        case .probeRequest(let number, let target):
            receiveProbeRequest(number, target, from: peer, at: now, into: &outgoing)
        case .states(let answerCount, let items):
            takeStates(items, from: peer, at: now, into: &outgoing)
            guard let answerCount else { return }
            states.countAnswer(
                of: peer, stateCount: items.count, answerCount: answerCount, &context)
        case .askStates(let prefixes):
            states.answer(prefixes, of: peer, at: now, &context, into: &outgoing)
        }
    }

    private mutating func receiveProbeReply(
        _ number: UInt32, _ outcome: ProbeOutcome, _ links: [DigestItem], from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        if view.isLink(peer) {
            states.readDigest(
                sequence: nil, links: links, far: [], from: peer, at: now, &context,
                into: &outgoing)
        }
        let result = detector.receiveReply(
            number, outcome, from: peer, at: now, &context, into: &outgoing)
        guard case .reached(let target, let isOneSided) = result else { return }
        states.heardIndirectly(target, at: now - settings.hopAllowance)
        guard isOneSided else { return }
        dropLink(to: target, at: now)
        view.rest(target, until: now + settings.retryInterval * 4)
    }

    /// Handles a gossip neighbor's request for a SWIM indirect probe of a peer that it cannot
    /// reach.
    private mutating func receiveProbeRequest(
        _ number: UInt32, _ target: NodeID, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard view.isLink(peer) else {
            context.counters.unsolicited += 1
            return
        }
        guard target != id else {
            context.send(.probeReply(number: number, .reached), to: peer, into: &outgoing)
            return
        }
        // The target was probed a moment ago and has not answered.
        guard !states.isDoubted(target) else {
            context.send(.probeReply(number: number, .unreached), to: peer, into: &outgoing)
            return
        }
        let delay = callDelay(of: target)
        let until = now + delay + settings.suspicionTimeout * detector.patience
        states.doubt(target, askedAt: now, until: until, context)
        expireAt = min(expireAt, until)
        detector.relayProbe(
            of: target, isKnown: record(of: target) != nil, number: number, for: peer,
            until: now + delay + settings.probeTimeoutMinimum, &context, into: &outgoing)
    }

    /// The extra time needed to probe a node behind NAT that is not a gossip neighbor: a relay
    /// circuit must be opened first.
    private func callDelay(of peer: NodeID) -> Interval {
        record(of: peer)?.isHidden == true && !view.isLink(peer) ? settings.channelDelay : .zero
    }

    /// Processes the signed node states that a peer gossiped. Only new ones are verified and
    /// forwarded.
    mutating func takeStates(
        _ items: [StateItem], from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        for item in items {
            let owner = item.signed.record.id
            if owner == id {
                guard states.ownEchoed(item.signed, at: now, &context, into: &outgoing) else {
                    return ban(peer, at: now)
                }
                continue
            }
            guard states.isNews(item, from: peer, at: now, &context) else { continue }
            guard verify(item.signed.record), verify(item.signed) else {
                return ban(peer, at: now)
            }
            if item.signed.state.presence == .leaving { view.removeFromReserve(owner) }
            let wasKnown = states.known.contains(owner)
            states.accept(item, from: peer, at: now, &context, into: &outgoing)
            // In a large swarm, somebody is always leaving.
            let isSmall = states.known.count < settings.smallSwarmLimit - settings.activeLimit
            if item.signed.state.presence == .leaving, wasKnown, isSmall { stir(at: now) }
            if !wasKnown { lookAtCompany(at: now) }
        }
    }

    // MARK: signatures

    private mutating func verify(_ signed: SignedState) -> Bool {
        context.counters.signaturesChecked += 1
        let isAuthentic = signed.isAuthentic(suite: context.keys.suite)
        if !isAuthentic { context.counters.forged += 1 }
        return isAuthentic
    }

    /// Verifies a node record's signature and proof of work, and stores the record if it is new. An
    /// outdated record is verified too, because gossip forwards it along with the node state that
    /// carried it.
    mutating func verify(_ record: NodeRecord) -> Bool {
        let old = context.records[record.id]
        if let old, old == record { return true }
        context.counters.signaturesChecked += 1
        guard record.isAuthentic(suite: context.keys.suite, puzzleBitCount: puzzleBitCount) else {
            context.counters.forged += 1
            return false
        }
        if let old, record.sequence <= old.sequence { return true }
        if old == nil, context.records.count >= Limits.gossipRecordCount { forgetRecord() }
        context.records[record.id] = record
        return true
    }

    /// Evicts one node record from gossip's full cache, preferably one that is no longer in use,
    /// searching from a random position.
    private mutating func forgetRecord() {
        let start = context.random.below(context.records.count)
        for offset in 0..<context.records.count {
            let peer = context.records.keys[(start + offset) % context.records.count]
            if !view.refers(to: peer), !states.known.contains(peer) {
                context.records.remove(peer)
                return
            }
        }
        context.records.remove(context.records.keys[start])
    }
}

/// The state shared by the gossip components: this node's identity, known records, randomness,
/// counters and the event queue.
struct GossipContext: ~Copyable {
    let keys: NodeKeys
    var record: NodeRecord
    var settings: GossipSettings
    /// This node's latest signed state (presence, layers, load), which several gossip messages
    /// carry.
    var signedState: SignedState
    var random: SeededRandom
    /// Gossip's cache of other nodes' records (keys, addresses and flags). All have been verified.
    var records = OrderedTable<NodeID, NodeRecord>()
    /// Whether this node and all known nodes assume that quiet neighbors are alive, which allows
    /// longer gossip intervals.
    var hasPatientCompany = false
    var counters = GossipCounters()
    var events = Ring<GossipEvent>(capacity: Limits.gossipEventCount)

    init(
        keys: NodeKeys, record: NodeRecord, settings: GossipSettings, signedState: SignedState,
        random: SeededRandom
    ) {
        self.keys = keys
        self.record = record
        self.settings = settings
        self.signedState = signedState
        self.random = random
    }

    var id: NodeID { record.id }
    /// The number of gossip neighbors at which finding more is no longer urgent.
    var enoughLinkCount: Int { record.isMetered ? 1 : settings.joinLinkCount }

    mutating func send(_ message: GossipMessage, to peer: NodeID, into outgoing: inout MessageQueue)
    {
        let bytes = message.encoded()
        counters.sent += 1
        counters.sentByteCount += UInt64(bytes.count)
        outgoing.send(bytes, to: peer)
    }

    mutating func emit(_ event: GossipEvent) {
        let added = events.append(event)
        precondition(added, "gossip events overflow: drain them between inputs")
    }

    mutating func pick(_ peers: [NodeID]) -> NodeID? {
        peers.isEmpty ? nil : peers[random.below(peers.count)]
    }
}
