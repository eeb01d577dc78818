internal import Identity
internal import Primitives
internal import Wire

/// A node's partial view of the swarm (HyParView, Leitao 2007): its active links, and a passive
/// view of peers to replace them with. It only ever receives verified records.
struct MembershipView: Sendable {
    /// A bootstrap peer. It is retried with exponential backoff while this node has no links.
    private struct Contact {
        var nextTryAt: Instant
        var wait: Interval
        /// The number of consecutive failed handshakes.
        var failureCount = 0
    }

    /// The active view: each linked peer, and when the link was made.
    private(set) var links = OrderedTable<NodeID, Instant>()
    /// The passive view, with each peer's number of failed attempts.
    private var reserve = OrderedTable<NodeID, Int>()
    private var contacts = OrderedTable<NodeID, Contact>()
    /// Peers with a pending link request.
    private var requested = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers that must not be asked for a link again yet.
    private var resting = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers that are ignored because they forwarded a forgery.
    private var banned = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)
    /// Peers outside the neighborhood that were sent a shuffle. A reply may reveal a partition.
    private var reachedOut = ExpiringSet<NodeID>(limit: Limits.gossipMarkCount)

    /// The next time and current interval of each periodic task. Intervals grow while nothing
    /// changes, and are reset to nil when a link is lost.
    private(set) var promoteAt = Instant.origin
    private var promoteGap: Interval?
    /// The earliest time for the next `bridge`. It is checked when `promoteAt` fires.
    private var bridgeAt = Instant.origin
    private(set) var shuffleAt = Instant.origin
    private var shuffleGap: Interval?
    private(set) var reachOutAt = Instant.origin
    private var reachOutGap: Interval?
    /// The number of nodes outside the neighborhood that have answered since a link was last lost.
    private var strangerCount = 0
    private(set) var optimiseAt = Instant.origin
    private var optimiseGap: Interval?

    var nextDeadline: Instant { min(min(promoteAt, shuffleAt), min(reachOutAt, optimiseAt)) }

    /// Shifts the timers after this node was stalled.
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

    /// Whether the view still needs this peer's record.
    func refers(to peer: NodeID) -> Bool {
        links.contains(peer) || reserve.contains(peer) || contacts.contains(peer)
    }

    func hasRoom(for peer: NodeID, _ settings: GossipSettings) -> Bool {
        links.contains(peer) || links.count < settings.activeLimit
    }

    /// Whether the peer may be asked for a link.
    func isCandidate(_ peer: NodeID, at now: Instant, _ context: borrowing GossipContext)
        -> Bool
    {
        !links.contains(peer) && !requested.contains(peer, at: now)
            && !resting.contains(peer, at: now) && !banned.contains(peer, at: now)
            && context.records[peer].map { isWorthLink($0, context) } == true
    }

    /// Whether a link is worth its cost. A node with enough links avoids those that would be
    /// relayed, and those that need a relay circuit to set up and have a metered endpoint.
    private func isWorthLink(_ other: NodeRecord, _ context: borrowing GossipContext) -> Bool {
        let own = context.record
        guard other.isHidden, links.count >= context.settings.joinLinkCount else { return true }
        return !own.needsRelay(to: other) && !own.isMetered && !other.isMetered
    }

    /// A link that is relayed because of this node's symmetric NAT, if there are enough other
    /// links.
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

    /// Adds a link. Returns false if it already exists.
    mutating func addLink(to peer: NodeID, at now: Instant) -> Bool {
        requested.remove(peer)
        reserve.remove(peer)
        guard !links.contains(peer) else { return false }
        links[peer] = now
        return true
    }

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

    /// Schedules the next search for closer links, with exponential backoff.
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

    /// Excludes a peer from link requests until `end`.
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

    /// Backs off from a peer with which no session could be established.
    mutating func failedToConnect(to peer: NodeID, at now: Instant, _ settings: GossipSettings) {
        requested.remove(peer)
        resting.insert(peer, until: now + settings.retryInterval)
        contacts.update(peer) { contact in
            let wait = settings.retryInterval * (1 << min(contact.failureCount, 12))
            contact.failureCount += 1
            contact.nextTryAt = now + min(wait, settings.silentContactInterval)
        }
    }

    /// Resets all backoff after a network change, since silent peers may be reachable now.
    mutating func tryAllAgain(at now: Instant) {
        for peer in contacts.keys {
            contacts[peer] = Contact(nextTryAt: now, wait: GossipSettings.contactWait)
        }
        resting = ExpiringSet(limit: Limits.gossipMarkCount)
        promoteAt = min(promoteAt, now)
        reachOutAt = min(reachOutAt, now)
    }

    /// Counts a failed attempt, and removes the peer after too many in a row.
    mutating func countFailure(of peer: NodeID) {
        guard let failures = reserve[peer] else { return }
        reserve[peer] = failures + 1 < GossipSettings.reserveTryCount ? failures + 1 : nil
    }

    /// Removes expired marks, and backs off from peers that did not answer a link request.
    mutating func expire(at now: Instant, _ settings: GossipSettings) {
        for peer in requested.removeExpired(at: now) {
            resting.insert(peer, until: now + settings.retryInterval)
        }
        resting.removeExpired(at: now)
        banned.removeExpired(at: now)
        reachedOut.removeExpired(at: now)
    }

    // MARK: joining

    /// Joins the swarm through a bootstrap peer. Requests a link while there are few, and otherwise
    /// adds the peer to the passive view.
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

    /// Performs one step of a join's random walk. If this node has a free slot, it asks the new
    /// node for a link.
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

    /// Consumes a pending request. Returns whether a reply from this peer was expected.
    mutating func takeAnswer(of peer: NodeID) -> Bool {
        requested.remove(peer) || contacts.contains(peer) || links.contains(peer)
    }

    /// Handles a peer's refusal of a link request.
    mutating func refused(by peer: NodeID, at now: Instant, _ context: inout GossipContext) {
        resting.insert(peer, until: now + context.settings.retryInterval)
        addToReserve(peer, &context)
        if links.count < context.enoughLinkCount { promoteAt = now }
    }

    /// Periodically fills free link slots, and retries the bootstrap peers while there are no
    /// links.
    ///
    /// - Parameter known: The neighborhood, which supplies candidates along with the passive view.
    mutating func promote(
        from known: OrderedTable<NodeID, KnownState>, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        let settings = context.settings
        let gap = promoteGap ?? settings.promoteInterval
        promoteAt = now + context.random.jittered(gap)
        guard !context.record.isTransient else { return }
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

    /// Breaks up cliques. Nodes that joined together may be linked only to each other, leaving more
    /// than half of a small swarm over two hops away. Such a node sends a high-priority link
    /// request to one of the distant nodes.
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

    /// Periodically sends a sample of both views on a random walk, so that every passive view holds
    /// nodes from all over the swarm.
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

    /// Periodically exchanges samples with a peer outside the neighborhood. This finds the other
    /// side of a healed partition, and keeps the passive view fresh in a large swarm.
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

    /// Whether the neighborhood is expected to contain the whole swarm.
    private func isWhole(
        _ known: OrderedTable<NodeID, KnownState>, _ settings: GossipSettings
    ) -> Bool {
        known.count < settings.smallSwarmLimit && strangerCount < GossipSettings.strangerCount
    }

    /// Whether a bootstrap peer was unreachable and is still in backoff.
    private func isSilent(_ peer: NodeID, at now: Instant) -> Bool {
        contacts[peer].map { $0.failureCount > 0 && $0.nextTryAt > now } ?? false
    }

    /// The links used for forwarding: the unmetered ones, or all if there are none.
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

    /// Forwards a shuffle, or answers it and returns true if its walk ends here.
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

    /// Handles a shuffle reply. In a small swarm, a reply from outside the neighborhood indicates a
    /// partition, so a link is requested. In a large swarm most nodes are outside, and one in eight
    /// gets a link, which keeps the graph random.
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

/// Creating and dropping links, which involves the view, the failure detector and the state table.
extension GossipCore {
    mutating func addLink(to peer: NodeID, at now: Instant, into outgoing: inout MessageQueue) {
        guard view.addLink(to: peer, at: now) else { return }
        detector.watch(peer, at: now)
        states.linkBegan(with: peer)
        context.emit(.neighborUp(peer))
        // Send a full digest, so that the peer can request the states that it lacks.
        probe(peer, farCount: Limits.gossipDigestItemCount, at: now, into: &outgoing)
    }

    /// - Parameter isAgreed: True if one side replaced the link with a better one, false if it was
    ///   lost.
    mutating func dropLink(to peer: NodeID, isAgreed: Bool = false, at now: Instant) {
        guard view.isLink(peer) else { return }
        detector.unwatch(peer)
        states.linkEnded(with: peer)
        context.emit(.neighborDown(peer))
        view.removeLink(to: peer, isAgreed: isAgreed, at: now, &context)
        if !isAgreed { stir(at: now) }
    }

    /// Drops a link and notifies the peer.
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

    /// Processes the state of a message's sender. Returns false if the message must be ignored.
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

    /// Accepts or refuses a link request. A refused node without links is told about other nodes.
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

    /// Handles a probe from a peer that considers this node a link. Links are symmetric, so this
    /// node either adds the link or tells the peer to drop it.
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

    /// The round-trip time as measured by a link or session, or else as predicted by coordinates.
    private func expectedRoundTrip(to peer: NodeID) -> Interval? {
        if let measured = detector.roundTrip(to: peer) { return measured }
        guard let entry = states.known[peer] else { return nil }
        if let measured = entry.roundTrip { return measured }
        let (own, other) = (states.coordinate, entry.state.coordinate)
        return own.isKnown && other.isKnown ? own.predictedRoundTrip(to: other) : nil
    }

    /// The links by increasing round-trip time, with unmeasured ones last.
    private func linksByNearness() -> [NodeID] {
        let links = view.links.keys.map {
            (roundTrip: detector.roundTrip(to: $0) ?? .seconds(60), peer: $0)
        }
        return links.sorted(by: <).map(\.peer)
    }

    /// The link that a request of this priority may replace.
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

    /// Drops a link if there is one too many, because two requests were accepted at once or a
    /// closer link was added.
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

    /// The slowest link of the near half, if a candidate with this round trip would be clearly
    /// better.
    private func farthestNearLink(worseThan expected: Interval) -> NodeID? {
        guard let last = linksByNearness().prefix(settings.activeLimit / 2).last,
            let roundTrip = detector.roundTrip(to: last), roundTrip > expected * 2,
            roundTrip > expected + settings.optimiseGain
        else { return nil }
        return last
    }

    /// Periodically runs a simplified X-BOT exchange (Leitao 2009): asks the closest unlinked node
    /// to replace the slowest link of the near half.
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
    /// Whether the two nodes' NATs rule out hole punching.
    fileprivate func needsRelay(to other: NodeRecord) -> Bool {
        isHidden && other.isHidden && (reach?.ipv4 == .hard || other.reach?.ipv4 == .hard)
    }
}
