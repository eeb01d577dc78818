internal import Identity
internal import Primitives
internal import Wire

/// A node's partial view of the swarm (HyParView, Leitao 2007): its direct gossip neighbors
/// (links), and a passive view of peers to replace them with. It only receives verified records.
struct MembershipView: Sendable {
    /// A bootstrap peer, retried with exponential backoff while this node has no gossip neighbors.
    private struct Contact {
        var nextTryAt: Instant
        var wait: Interval
        /// The number of consecutive failed handshakes with a bootstrap peer.
        var failureCount = 0
    }

    /// HyParView's active view: each direct gossip neighbor, and when it became one.
    private(set) var links = OrderedTable<NodeID, Instant>()
    /// HyParView's passive view: the reserve gossip peers, each with its count of failed dials.
    private var reserve = OrderedTable<NodeID, Int>()
    private var contacts = OrderedTable<NodeID, Contact>()
    /// Peers that were asked to become gossip neighbors and have not answered yet.
    private var requested = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers in backoff, which must not yet be asked again to become gossip neighbors.
    private var resting = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers whose gossip is ignored because they sent something with an invalid signature.
    private var banned = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers outside the gossip neighborhood that were sent a sample of this node's peers (a
    /// HyParView shuffle). A reply may reveal a network partition.
    private var reachedOut = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)

    /// The next time and current interval of each periodic task that maintains gossip membership.
    /// Intervals grow while nothing changes, and are reset to nil when a neighbor is lost.
    private(set) var promoteAt = Instant.origin
    private var promoteGap: Interval?
    /// The earliest time at which this node may again ask a distant node to become a gossip
    /// neighbor, to break up a clique. It is checked when `promoteAt` fires.
    private var bridgeAt = Instant.origin
    private(set) var shuffleAt = Instant.origin
    private var shuffleGap: Interval?
    private(set) var reachOutAt = Instant.origin
    private var reachOutGap: Interval?
    /// How many nodes outside the gossip neighborhood have answered since a neighbor was last lost.
    /// Many of them show that the swarm is large.
    private var strangerCount = 0
    private(set) var optimiseAt = Instant.origin
    private var optimiseGap: Interval?

    var nextDeadline: Instant { min(min(promoteAt, shuffleAt), min(reachOutAt, optimiseAt)) }

    /// Postpones the gossip membership timers by the time for which this process was stalled.
    mutating func postpone(by time: Interval) {
        promoteAt = promoteAt + time
        shuffleAt = shuffleAt + time
        reachOutAt = reachOutAt + time
        optimiseAt = optimiseAt + time
    }

    var reservePeers: [NodeID] { reserve.keys }

    func isLink(_ peer: NodeID) -> Bool { links.contains(peer) }

    func isBanned(_ peer: NodeID, at now: Instant) -> Bool { banned.contains(peer, at: now) }

    func isRequested(_ peer: NodeID, at now: Instant) -> Bool { requested.contains(peer, at: now) }

    /// Whether a peer is a gossip neighbor, reserve or bootstrap peer, so its record must be kept.
    func refers(to peer: NodeID) -> Bool {
        links.contains(peer) || reserve.contains(peer) || contacts.contains(peer)
    }

    func hasRoom(for peer: NodeID, _ settings: GossipSettings) -> Bool {
        links.contains(peer) || links.count < settings.activeLimit
    }

    /// Whether a peer may be asked now to become a gossip neighbor.
    func isCandidate(_ peer: NodeID, at now: Instant, _ context: borrowing GossipContext)
        -> Bool
    {
        !links.contains(peer) && !requested.contains(peer, at: now)
            && !resting.contains(peer, at: now) && !banned.contains(peer, at: now)
            && context.records[peer].map { isWorthLink($0, context) } == true
    }

    /// Whether a gossip link to a peer is worth its cost. A node with enough links avoids those
    /// that would be relayed, and those that need a relay circuit to set up and have a metered
    /// endpoint.
    private func isWorthLink(_ other: NodeRecord, _ context: borrowing GossipContext) -> Bool {
        let own = context.record
        guard other.isHidden, links.count >= context.settings.joinLinkCount else { return true }
        return !own.needsRelay(to: other) && !own.isMetered && !other.isMetered
    }

    /// A gossip neighbor that can be dropped because this node's symmetric NAT forces its traffic
    /// through a relay and there are enough other neighbors.
    func spareRelayedLink(_ context: borrowing GossipContext) -> NodeID? {
        let own = context.record
        guard own.reach?.ipv4 == .hard, links.count > context.settings.joinLinkCount else {
            return nil
        }
        for peer in links.keys {
            // A metered link costs little, and its peer would not easily find a new one.
            guard let other = context.records[peer], !other.isMetered else { continue }
            if own.needsRelay(to: other) { return peer }
        }
        return nil
    }

    // MARK: view changes

    /// Adds a peer to this node's gossip neighbors. Returns false if it already is one.
    mutating func addLink(to peer: NodeID, at now: Instant) -> Bool {
        requested.remove(peer)
        reserve.remove(peer)
        guard !links.contains(peer) else { return false }
        links[peer] = now
        return true
    }

    /// Moves a gossip neighbor to the reserve (the passive view) and schedules a search for
    /// another.
    ///
    /// - Parameter isAgreed: True if one side replaced the link with a better one, false if it was
    ///   lost.
    mutating func removeLink(
        to peer: NodeID, isAgreed: Bool, at now: Instant, _ context: inout GossipContext
    ) {
        links.remove(peer)
        // Behind NAT each search costs relay circuits, and one link swap leads to the next.
        if !isAgreed || !context.record.isHidden || links.count < context.settings.joinLinkCount {
            promoteGap = nil
            optimiseGap = nil
        }
        if !isAgreed {
            // After a loss, go back to the initial intervals.
            shuffleGap = nil
            reachOutGap = nil
            strangerCount = 0
            shuffleAt = min(shuffleAt, now + context.settings.shuffleInterval)
            reachOutAt = min(reachOutAt, now + context.settings.reachOutInterval)
        }
        addToReserve(peer, &context)
        promoteAt = min(promoteAt, now)
    }

    mutating func removeAllLinks() { links = OrderedTable() }

    /// Schedules the next search for lower-latency gossip neighbors, with exponential backoff.
    mutating func scheduleOptimising(at now: Instant, _ context: inout GossipContext) {
        let gap = optimiseGap ?? context.settings.optimiseInterval
        optimiseAt = now + context.random.jittered(gap)
        optimiseGap = min(gap * 2, context.settings.optimiseIntervalMaximum)
    }

    mutating func addToReserve(_ peer: NodeID, _ context: inout GossipContext) {
        guard peer != context.id, !links.contains(peer), reserve[peer] == nil,
            let record = context.records[peer], !record.isTransient
        else { return }
        if reserve.count >= context.settings.passiveLimit {
            reserve.remove(reserve.keys[context.random.below(reserve.count)])
        }
        reserve[peer] = 0
    }

    mutating func removeFromReserve(_ peer: NodeID) { reserve.remove(peer) }

    /// Keeps this node from asking a peer to become a gossip neighbor until the given time.
    mutating func rest(_ peer: NodeID, until end: Instant) { resting.insert(peer, until: end) }

    mutating func ban(_ peer: NodeID, until end: Instant) {
        banned.insert(peer, until: end)
        reserve.remove(peer)
        contacts.remove(peer)
    }

    mutating func connected(to peer: NodeID, _ context: inout GossipContext) {
        contacts.update(peer) { $0.failureCount = 0 }
        reserve.update(peer) { $0 = 0 }
        if !links.contains(peer) { addToReserve(peer, &context) }
    }

    /// Delays further gossip requests to a peer with which no session could be established.
    mutating func failedToConnect(to peer: NodeID, at now: Instant, _ settings: GossipSettings) {
        requested.remove(peer)
        resting.insert(peer, until: now + settings.retryInterval)
        contacts.update(peer) { contact in
            let wait = settings.retryInterval * (1 << min(contact.failureCount, 12))
            contact.failureCount += 1
            contact.nextTryAt = now + min(wait, settings.silentContactInterval)
        }
    }

    /// Resets the backoff of all gossip peers after a network change, which may make them
    /// reachable.
    mutating func tryAllAgain(at now: Instant) {
        for peer in contacts.keys {
            contacts[peer] = Contact(nextTryAt: now, wait: GossipSettings.contactWait)
        }
        resting = ExpiringSet(limit: Limits.gossipMarkCount)
        promoteAt = min(promoteAt, now)
        reachOutAt = min(reachOutAt, now)
    }

    /// Counts a failed dial of a reserve gossip peer, and forgets the peer after too many in a row.
    mutating func countFailure(of peer: NodeID) {
        guard let failures = reserve[peer] else { return }
        reserve[peer] = failures + 1 < GossipSettings.reserveTryCount ? failures + 1 : nil
    }

    /// Removes gossip's expired requests, backoffs and bans, and backs off from peers that did not
    /// answer a request to become a neighbor.
    mutating func expire(at now: Instant, _ settings: GossipSettings) {
        for peer in requested.removeExpired(at: now) {
            resting.insert(peer, until: now + settings.retryInterval)
        }
        resting.removeExpired(at: now)
        banned.removeExpired(at: now)
        reachedOut.removeExpired(at: now)
    }

    // MARK: joining

    /// Joins the swarm through a bootstrap peer. Asks it to become a gossip neighbor while this
    /// node has few, and otherwise keeps it in reserve.
    mutating func join(
        through peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        guard contacts.contains(peer) || contacts.count < Limits.gossipContactCount else {
            return addToReserve(peer, &context)
        }
        // Hearing about an unreachable peer from others does not cancel its backoff.
        guard !isSilent(peer, at: now) else { return }
        contacts[peer] = Contact(
            nextTryAt: now + GossipSettings.contactWait, wait: GossipSettings.contactWait)
        guard links.count + requested.count < context.settings.joinLinkCount,
            isCandidate(peer, at: now, context)
        else { return addToReserve(peer, &context) }
        requested.insert(peer, until: now + GossipSettings.requestTime)
        context.send(.join(context.signedState), to: peer, into: &outgoing)
    }

    private mutating func retryContacts(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        for peer in contacts.keys {
            guard let contact = contacts[peer], contact.nextTryAt <= now else { continue }
            let wait = min(contact.wait * 2, GossipSettings.contactWaitMaximum)
            contacts.update(peer) { ($0.nextTryAt, $0.wait) = (now + wait, wait) }
            context.send(.join(context.signedState), to: peer, into: &outgoing)
        }
    }

    /// Performs one step of the HyParView random walk that announces a joining node. If this node
    /// has room for another gossip neighbor, it asks the new node to become one.
    mutating func walk(
        _ newcomer: SignedState, hopsLeft: Int, from peer: NodeID, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        let id = newcomer.record.id
        if hopsLeft == context.settings.passiveHops { addToReserve(id, &context) }
        let hasRoom = links.count + requested.count < context.settings.activeLimit
        let isFree = !links.contains(id) && !requested.contains(id, at: now)
        if isFree, hasRoom || hopsLeft == 0 {
            addToReserve(id, &context)
            if hasRoom { request(id, .low, at: now, &context, into: &outgoing) }
            return
        }
        let others = carriers(context).filter { $0 != peer && $0 != id }
        guard hopsLeft > 0, let next = context.pick(others) else { return }
        context.send(
            .forwardJoin(hopsLeft: hopsLeft - 1, newcomer), to: next, into: &outgoing)
    }

    // MARK: link requests

    mutating func request(
        _ peer: NodeID, _ priority: NeighborPriority, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        requested.insert(peer, until: now + GossipSettings.requestTime)
        context.send(.neighbor(priority, context.signedState), to: peer, into: &outgoing)
    }

    /// Clears the pending gossip neighbor request to a peer. Returns whether its reply was
    /// expected.
    mutating func takeAnswer(of peer: NodeID) -> Bool {
        requested.remove(peer) || contacts.contains(peer) || links.contains(peer)
    }

    /// Handles a peer's refusal to become a gossip neighbor: backs off and keeps it in reserve.
    mutating func refused(by peer: NodeID, at now: Instant, _ context: inout GossipContext) {
        resting.insert(peer, until: now + context.settings.retryInterval)
        addToReserve(peer, &context)
        if links.count < context.enoughLinkCount { promoteAt = now }
    }

    /// Periodically asks peers to become gossip neighbors while there is room for more, and retries
    /// the bootstrap peers while there are no neighbors.
    ///
    /// - Parameter known: The known nearby nodes, which are candidates along with the reserve
    ///   peers.
    mutating func promote(
        from known: OrderedTable<NodeID, KnownState>, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        let settings = context.settings
        guard !context.record.isTransient else {
            promoteAt = .never
            return
        }
        let gap = promoteGap ?? settings.promoteInterval
        promoteAt = now + context.random.jittered(gap)
        if links.isEmpty { retryContacts(at: now, &context, into: &outgoing) }
        bridge(to: known, at: now, &context, into: &outgoing)
        var wanted = min(
            gap < GossipSettings.calmPromoteInterval ? settings.promoteCount : 1,
            settings.activeLimit - links.count - requested.count)
        guard wanted > 0 else { return }
        // A node that has some links can back off while no peer has a free slot.
        promoteGap =
            links.count < context.enoughLinkCount
            ? nil : min(gap * 2, settings.promoteIntervalMaximum)
        var candidates: [NodeID] = []
        for peer in known.keys where isCandidate(peer, at: now, context) {
            candidates.append(peer)
        }
        for peer in reserve.keys
        where !known.contains(peer) && isCandidate(peer, at: now, context) {
            candidates.append(peer)
        }
        while wanted > 0, !candidates.isEmpty {
            let peer = candidates.remove(at: context.random.below(candidates.count))
            request(peer, links.isEmpty ? .high : .low, at: now, &context, into: &outgoing)
            wanted -= 1
        }
    }

    /// Breaks up cliques in the gossip graph. Nodes that joined together may be linked only to each
    /// other, leaving more than half of a small swarm over two hops away. Such a node sends a
    /// high-priority neighbor request to one of the distant nodes.
    private mutating func bridge(
        to known: OrderedTable<NodeID, KnownState>, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        let settings = context.settings
        guard known.count <= settings.smallSwarmLimit, !links.isEmpty, !context.record.isMetered,
            bridgeAt <= now
        else { return }
        let far = zip(known.keys, known.values).filter { $1.hopCount > 2 }.map(\.0)
        guard far.count * 2 > known.count else { return }
        promoteAt = min(promoteAt, now + settings.bridgeInterval)
        let newest = links.values.reduce(Instant.origin, max)
        guard now.since(newest) >= settings.bridgeInterval else { return }
        // Include peers that have just refused.
        var candidates: [NodeID] = []
        for peer in far
        where !requested.contains(peer, at: now) && !banned.contains(peer, at: now)
            && context.records[peer] != nil
        { candidates.append(peer) }
        guard let peer = context.pick(candidates) else { return }
        bridgeAt = now + settings.bridgeInterval
        request(peer, .high, at: now, &context, into: &outgoing)
    }

    // MARK: shuffles

    /// Periodically runs a HyParView shuffle: sends a sample of this node's active and passive
    /// views on a random walk, so that every passive view holds nodes from all over the swarm.
    mutating func shuffle(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        let settings = context.settings
        let gap = shuffleGap ?? settings.shuffleInterval
        shuffleAt = now + context.random.jittered(gap)
        shuffleGap = min(gap * 2, settings.shuffleIntervalMaximum)
        guard !context.record.isTransient, let target = context.pick(carriers(context))
        else { return }
        let message = GossipMessage.shuffle(
            hopsLeft: settings.shuffleHops, origin: context.record,
            sample(without: target, &context))
        context.send(message, to: target, into: &outgoing)
    }

    /// Periodically exchanges samples of known peers with a node outside the gossip neighborhood.
    /// This finds the other side of a healed partition, and keeps the reserve peers fresh in a
    /// large swarm.
    mutating func reachOut(
        beyond known: OrderedTable<NodeID, KnownState>, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        let settings = context.settings
        let gap = reachOutGap ?? settings.reachOutInterval
        reachOutAt = now + context.random.jittered(gap)
        // A metered node knows few peers, and leaves it to others to detect a healed partition.
        reachOutGap =
            isWhole(known, settings) && !context.record.isMetered
            ? nil : min(gap * 2, settings.reachOutIntervalMaximum)
        guard !context.record.isTransient else { return }
        let strangers =
            reserve.keys.filter { !known.contains($0) }
            + contacts.keys.filter {
                !known.contains($0) && !links.contains($0) && !reserve.contains($0)
                    && !isSilent($0, at: now)
            }
        guard let peer = context.pick(strangers) else { return }
        reachedOut.insert(peer, until: now + GossipSettings.reachOutRest)
        let message = GossipMessage.shuffle(
            hopsLeft: 0, origin: context.record, sample(without: peer, &context))
        context.send(message, to: peer, into: &outgoing)
    }

    /// Whether the swarm seems small enough that this node follows every other node by gossip.
    private func isWhole(
        _ known: OrderedTable<NodeID, KnownState>, _ settings: GossipSettings
    ) -> Bool {
        known.count < settings.smallSwarmLimit && strangerCount < GossipSettings.strangerCount
    }

    /// Whether a bootstrap peer was unreachable and is still in backoff.
    private func isSilent(_ peer: NodeID, at now: Instant) -> Bool {
        contacts[peer].map { $0.failureCount > 0 && $0.nextTryAt > now } ?? false
    }

    /// The neighbors that gossip's random walks go to: the unmetered ones, or all if there are
    /// none.
    private func carriers(_ context: borrowing GossipContext) -> [NodeID] {
        let carriers = links.keys.filter { !(context.records[$0]?.isMetered ?? false) }
        return carriers.isEmpty ? links.keys : carriers
    }

    private func sample(without peer: NodeID, _ context: inout GossipContext) -> [NodeRecord] {
        var sample: [NodeRecord] = []
        for (peers, count) in [
            (links.keys, context.settings.shuffleActiveCount),
            (reserve.keys, context.settings.shufflePassiveCount),
        ] {
            var others = peers.filter { $0 != peer }
            for _ in 0..<min(count, others.count) {
                let other = others.remove(at: context.random.below(others.count))
                if let record = context.records[other] { sample.append(record) }
            }
        }
        return sample
    }

    /// Forwards a HyParView shuffle (a sample of peers on a random walk) to a neighbor. If the walk
    /// ends at this node, replies with a sample of its own and returns true.
    mutating func receiveShuffle(
        _ sample: [NodeRecord], of origin: NodeRecord, hopsLeft: Int, from peer: NodeID,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) -> Bool {
        let others = carriers(context).filter { $0 != peer && $0 != origin.id }
        if hopsLeft > 0, let next = context.pick(others) {
            let onward = GossipMessage.shuffle(hopsLeft: hopsLeft - 1, origin: origin, sample)
            context.send(onward, to: next, into: &outgoing)
            return false
        }
        let answer = self.sample(without: origin.id, &context)
        context.send(.shuffleReply(answer), to: origin.id, into: &outgoing)
        return true
    }

    /// Handles the reply to a HyParView shuffle. In a small swarm, a reply from outside the gossip
    /// neighborhood indicates a partition, so its sender is asked to become a neighbor. In a large
    /// swarm most nodes are outside, and one in eight is asked, which keeps the graph random.
    mutating func shuffleAnswered(
        by peer: NodeID, known: OrderedTable<NodeID, KnownState>, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        guard reachedOut.remove(peer), known[peer] == nil,
            !context.record.isMetered || links.isEmpty
        else { return }
        let isSmall = isWhole(known, context.settings)
        let isWanted = isCandidate(peer, at: now, context)
        // Count peers that are too costly for a link too, or they would be contacted forever.
        if isWanted || context.records[peer]?.isHidden == true { strangerCount += 1 }
        guard isWanted else { return }
        if isSmall || context.random.below(8) == 0 {
            request(peer, .high, at: now, &context, into: &outgoing)
        }
    }
}

/// Adding and dropping gossip neighbors, which involves the membership view, the failure detector
/// and the table of node states.
extension GossipCore {
    mutating func addLink(to peer: NodeID, at now: Instant, into outgoing: inout MessageQueue) {
        guard view.addLink(to: peer, at: now) else { return }
        detector.watch(peer, at: now)
        states.linkBegan(with: peer)
        context.emit(.neighborUp(peer))
        // Send a full digest, so that the peer can request the states that it lacks.
        probe(peer, farCount: Limits.gossipDigestItemCount, at: now, into: &outgoing)
    }

    /// Drops a gossip neighbor locally, without sending it a message.
    ///
    /// - Parameter isAgreed: True if one side replaced the link with a better one, false if it was
    ///   lost.
    mutating func dropLink(to peer: NodeID, isAgreed: Bool = false, at now: Instant) {
        guard view.isLink(peer) else { return }
        detector.unwatch(peer)
        states.linkEnded(with: peer)
        if !isAgreed { context.emit(.neighborDown(peer)) }
        view.removeLink(to: peer, isAgreed: isAgreed, at: now, &context)
        if !isAgreed { stir(at: now) }
    }

    /// Drops a gossip neighbor and sends it a disconnect message.
    private mutating func cutLink(
        to peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        context.send(.disconnect, to: peer, into: &outgoing)
        dropLink(to: peer, isAgreed: true, at: now)
        view.rest(peer, until: now + settings.retryInterval)
    }

    /// Bans a peer that sent an invalid signature. Nodes verify before they forward, so the sender
    /// is treated as the forger.
    mutating func ban(_ peer: NodeID, at now: Instant) {
        dropLink(to: peer, at: now)
        view.ban(peer, until: now + settings.banTime)
    }

    // MARK: link requests

    mutating func receiveJoin(
        _ signed: SignedState, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard takeSender(signed, from: peer, at: now, into: &outgoing) else { return }
        answerRequest(
            of: peer, isAccepted: view.hasRoom(for: peer, settings), isLonely: true, at: now,
            into: &outgoing)
        stir(at: now)
        guard joinBucket.take(at: now) else { return }
        let walk = GossipMessage.forwardJoin(hopsLeft: settings.joinHops, signed)
        for other in view.links.keys where other != peer {
            context.send(walk, to: other, into: &outgoing)
        }
    }

    mutating func receiveForwardJoin(
        _ hopsLeft: Int, _ signed: SignedState, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let newcomer = signed.record.id
        guard newcomer != id, view.isLink(peer) else { return }
        guard !signed.record.isTransient else {
            context.counters.transientRefused += 1
            return
        }
        let item = StateItem(hopCount: 1, age: 0, signed: signed)
        takeStates([item], from: peer, at: now, into: &outgoing)
        guard context.records[newcomer] != nil, !view.isBanned(peer, at: now) else { return }
        stir(at: now)
        if let last = states.lastSequence(of: newcomer), signed.state.sequence <= last { return }
        // Forward our verified copy: `signed` was not verified if we already had this state.
        view.walk(
            states.known[newcomer]?.signed ?? signed, hopsLeft: hopsLeft, from: peer, at: now,
            &context, into: &outgoing)
    }

    mutating func receiveNeighbor(
        _ priority: NeighborPriority, _ signed: SignedState, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard takeSender(signed, from: peer, at: now, into: &outgoing) else { return }
        var isAccepted = view.hasRoom(for: peer, settings)
        if !isAccepted, let victim = victim(of: priority, asker: peer, at: now) {
            isAccepted = true
            cutLink(to: victim, at: now, into: &outgoing)
        }
        answerRequest(
            of: peer, isAccepted: isAccepted, isLonely: priority == .high, at: now,
            into: &outgoing)
    }

    /// Verifies and stores the sender's own signed state from a gossip join or neighbor message.
    /// Returns false if the message must be ignored.
    private mutating func takeSender(
        _ signed: SignedState, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        guard signed.record.id == peer else {
            context.counters.malformed += 1
            return false
        }
        guard !signed.record.isTransient, !context.record.isTransient else {
            context.counters.transientRefused += 1
            return false
        }
        let item = StateItem(hopCount: 0, age: 0, signed: signed)
        takeStates([item], from: peer, at: now, into: &outgoing)
        return !view.isBanned(peer, at: now) && context.records[peer] != nil
    }

    /// Accepts or refuses a peer's request to become a gossip neighbor. A refused peer that has no
    /// neighbors is told about other nodes.
    private mutating func answerRequest(
        of peer: NodeID, isAccepted: Bool, isLonely: Bool, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let reply = GossipMessage.neighborReply(isAccepted: isAccepted, context.signedState)
        context.send(reply, to: peer, into: &outgoing)
        if isAccepted { return addLink(to: peer, at: now, into: &outgoing) }
        view.addToReserve(peer, &context)
        if isLonely { states.introduce(to: peer, at: now, &context, into: &outgoing) }
    }

    mutating func receiveNeighborReply(
        _ isAccepted: Bool, _ signed: SignedState, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard view.takeAnswer(of: peer) else {
            context.counters.unsolicited += 1
            if isAccepted { context.send(.disconnect, to: peer, into: &outgoing) }
            return
        }
        guard takeSender(signed, from: peer, at: now, into: &outgoing) else { return }
        guard isAccepted else { return view.refused(by: peer, at: now, &context) }
        addLink(to: peer, at: now, into: &outgoing)
        cutSurplus(beside: peer, at: now, into: &outgoing)
    }

    /// Handles a liveness probe from a peer that considers this node its gossip neighbor. The
    /// relation is symmetric, so this node either adds the peer or tells it to disconnect.
    mutating func restoreSymmetry(
        with peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        // The probe overtook the reply to a pending link request.
        if view.isRequested(peer, at: now) {
            addLink(to: peer, at: now, into: &outgoing)
            return cutSurplus(beside: peer, at: now, into: &outgoing)
        }
        guard !view.isLink(peer) else { return }
        guard view.links.count < settings.activeLimit, let record = context.records[peer],
            !record.isTransient, !context.record.isTransient
        else { return context.send(.disconnect, to: peer, into: &outgoing) }
        addLink(to: peer, at: now, into: &outgoing)
    }

    mutating func receiveDisconnect(from peer: NodeID, at now: Instant) {
        guard view.isLink(peer) else { return }
        dropLink(to: peer, isAgreed: true, at: now)
        view.rest(peer, until: now + settings.retryInterval)
    }

    mutating func receiveLeave(
        _ signed: SignedState, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard signed.record.id == peer, signed.state.presence == .leaving else {
            context.counters.malformed += 1
            return
        }
        let item = StateItem(hopCount: 0, age: 0, signed: signed)
        takeStates([item], from: peer, at: now, into: &outgoing)
        guard view.isLink(peer) else { return }
        dropLink(to: peer, at: now)
        view.removeFromReserve(peer)
        view.rest(peer, until: now + settings.retryInterval)
    }

    // MARK: shuffles

    mutating func receiveShuffle(
        _ hopsLeft: Int, _ origin: NodeRecord, _ sample: [NodeRecord], from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard origin.id != id, !origin.isTransient, !context.record.isTransient else { return }
        guard hopsLeft == 0 || view.isLink(peer) else {
            context.counters.unsolicited += 1
            return
        }
        // Verify before forwarding: a node that forwards a forgery is treated as the forger.
        let sample = sample.filter { $0.id != id && !$0.isTransient }
        for record in [origin] + sample where !verify(record) { return ban(peer, at: now) }
        let endsHere = view.receiveShuffle(
            sample, of: origin, hopsLeft: hopsLeft, from: peer, &context, into: &outgoing)
        if endsHere { keep([origin] + sample, from: peer, at: now) }
    }

    mutating func receiveShuffleReply(
        _ sample: [NodeRecord], from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        keep(sample, from: peer, at: now)
        view.shuffleAnswered(
            by: peer, known: states.known, at: now, &context, into: &outgoing)
    }

    private mutating func keep(_ sample: [NodeRecord], from peer: NodeID, at now: Instant) {
        for record in sample where record.id != id && !record.isTransient {
            guard verify(record) else { return ban(peer, at: now) }
            view.addToReserve(record.id, &context)
        }
    }

    // MARK: near and far links

    /// The round-trip time to a peer, as measured by gossip probes or the transport, or else as
    /// predicted by Vivaldi network coordinates.
    private func expectedRoundTrip(to peer: NodeID) -> Interval? {
        if let measured = detector.roundTrip(to: peer) { return measured }
        guard let entry = states.known[peer] else { return nil }
        if let measured = entry.roundTrip { return measured }
        let (own, other) = (states.coordinate, entry.state.coordinate)
        return own.isKnown && other.isKnown ? own.predictedRoundTrip(to: other) : nil
    }

    /// The gossip neighbors by increasing round-trip time, with unmeasured ones last.
    private func linksByNearness() -> [NodeID] {
        let links = view.links.keys.map {
            (roundTrip: detector.roundTrip(to: $0) ?? .seconds(60), peer: $0)
        }
        return links.sorted(by: <).map(\.peer)
    }

    /// The gossip neighbor, if any, to drop in favor of a peer that asks with the given priority.
    private mutating func victim(
        of priority: NeighborPriority, asker: NodeID, at now: Instant
    ) -> NodeID? {
        switch priority {
        case .low: return nil
        case .high:
            var farHalf: [NodeID] = []
            for peer in linksByNearness().dropFirst(settings.activeLimit / 2) {
                guard let since = view.links[peer], now.since(since) > settings.newLinkTime
                else { continue }
                farHalf.append(peer)
            }
            return context.pick(farHalf)
        case .near:
            guard let expected = expectedRoundTrip(to: asker) else { return nil }
            return farthestNearLink(worseThan: expected)
        }
    }

    /// Drops a gossip neighbor if there is one too many, because two requests were accepted at once
    /// or a closer neighbor was added.
    private mutating func cutSurplus(
        beside peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard view.links.count > settings.activeLimit else { return }
        let byNearness = linksByNearness().filter { $0 != peer }
        let half = settings.activeLimit / 2
        let surplus =
            byNearness.count > half ? byNearness[max(0, half - 1)] : byNearness[0]
        cutLink(to: surplus, at: now, into: &outgoing)
    }

    /// The slowest among the closer half of the gossip neighbors, if a candidate with the given
    /// round-trip time would be clearly better.
    private func farthestNearLink(worseThan expected: Interval) -> NodeID? {
        guard let last = linksByNearness().prefix(settings.activeLimit / 2).last,
            let roundTrip = detector.roundTrip(to: last), roundTrip > expected * 2,
            roundTrip > expected + settings.optimiseGain
        else { return nil }
        return last
    }

    /// Periodically lowers gossip latency with a simplified X-BOT exchange (Leitao 2009): asks the
    /// closest non-neighbor to replace the slowest among the closer half of the neighbors.
    mutating func optimiseLinks(at now: Instant, into outgoing: inout MessageQueue) {
        while let dear = view.spareRelayedLink(context) {
            cutLink(to: dear, at: now, into: &outgoing)
        }
        view.scheduleOptimising(at: now, &context)
        guard !context.record.isTransient, view.links.count >= settings.activeLimit
        else { return }
        var best: (roundTrip: Interval, peer: NodeID)?
        for peer in states.known.keys where view.isCandidate(peer, at: now, context) {
            guard let roundTrip = expectedRoundTrip(to: peer) else { continue }
            if best.map({ roundTrip < $0.roundTrip }) ?? true { best = (roundTrip, peer) }
        }
        guard let best, farthestNearLink(worseThan: best.roundTrip) != nil else { return }
        view.request(best.peer, .near, at: now, &context, into: &outgoing)
    }
}

extension NodeRecord {
    /// Whether the NATs of two nodes rule out hole punching, so that they need a relay.
    fileprivate func needsRelay(to other: NodeRecord) -> Bool {
        isHidden && other.isHidden && (reach?.ipv4 == .hard || other.reach?.ipv4 == .hard)
    }
}
