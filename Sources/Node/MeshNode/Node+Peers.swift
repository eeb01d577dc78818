internal import Accounting
internal import Circle
internal import Gossip
internal import Groups
public import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Policies
public import Primitives
internal import Reachability
internal import Rendezvous
internal import Sessions
internal import Tasks
internal import Trust
public import Wire

/// Handles a node's peers: bootstrapping, and the events of sessions, gossip and the DHT.
extension Node {
    // MARK: driver interface

    /// Adds bootstrap peers by address.
    public mutating func meet(
        _ addresses: [PeerAddress], at now: Instant, into outbox: inout Outbox
    ) {
        for address in addresses where !reachability.isLocal(address) {
            directory.addBootstrapPeer(address, at: now)
        }
        fireOwn(at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Stops contacting addresses that a bootstrap peer's name no longer has.
    public mutating func forgetBootstrapPeers(_ addresses: [PeerAddress]) {
        for address in addresses { directory.removeBootstrapPeer(address) }
    }

    /// Dials peers whose records were persisted by an earlier run.
    public mutating func meet(
        _ records: [NodeRecord], at now: Instant, into outbox: inout Outbox
    ) {
        for record in records.prefix(Limits.seedCount)
        where record.id != id && settings.isAuthentic(record) {
            directory.learn(record)
            if memberList != nil { directory.household.learn(record) }
            dial(record, at: now, into: &outbox)
        }
        settle(at: now, into: &outbox)
    }

    /// Leaves the mesh gracefully: notifies peers, ends this node's stages with a reason, and
    /// closes its sessions.
    public mutating func leave(at now: Instant, into outbox: inout Outbox) {
        isLeaving = true
        directory.stopBootstrapping()
        pipelines.server.refuseAll(into: &outgoing)
        dismissTasks()
        dismissLeaders()
        gossip.leave(at: now, into: &outgoing)
        settle(at: now, into: &outbox)
        sessions.closeAll(at: now, into: &outbox)
    }

    /// Asks a peer for every node state that it knows.
    public mutating func askStates(
        of peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        gossip.askStates(of: peer, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Asks a few peers for every node state that they know. A client's states expire unless
    /// refreshed.
    public mutating func askStates(at now: Instant, into outbox: inout Outbox) {
        askStates(at: now)
        settle(at: now, into: &outbox)
    }

    /// Opens a session with a known node, to measure the path to it.
    public mutating func reach(_ peer: NodeID, at now: Instant, into outbox: inout Outbox) {
        if let record = knownRecord(of: peer) { dial(record, at: now, into: &outbox) }
        settle(at: now, into: &outbox)
    }

    /// Looks up a node by ID in the DHT. If found, the node becomes a peer.
    public mutating func lookUp(_ id: NodeID, at now: Instant, into outbox: inout Outbox) {
        _ = kademlia.findNodes(near: id, urgent: true, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    public func isLookingUp(_ id: NodeID) -> Bool { kademlia.isLookingUp(id) }

    // MARK: queries

    /// All known node states, ordered by node ID. A node that is in use but still serves this
    /// node's circle counts as idle.
    public var knownStates: [SignedState] {
        gossip.known.values.map { isServingCircle($0.signed.state) ? $0.signed.asIdle : $0.signed }
    }
    public var ownState: NodeState { gossip.ownState }
    /// All known node states, plus this node's own unless it is a client.
    public var workingStates: [SignedState] {
        isTransient ? knownStates : knownStates + [gossip.signedState]
    }
    public var peerCount: Int { sessions.establishedPeers.count }
    /// The addresses of this node, of its sessions, and of the nodes that gossip knows of.
    public var addressesInTouch: [PeerAddress] {
        record.addresses + sessions.establishedPeers.compactMap { sessions.directAddress(of: $0) }
            + gossip.known.values.flatMap(\.signed.record.addresses)
    }
    /// Whether the node has no peers other than clients.
    public var isAlone: Bool {
        !sessions.establishedPeers.contains { sessions.record(of: $0)?.isTransient == false }
    }
    /// The number of this node's own requests, and of those that it serves as a stage.
    public var requestCounts: (own: Int, served: Int) {
        (pipelines.client.requestCount, stageCount)
    }
    /// The number of handshakes that this node initiated, including rekeying.
    public var handshakeCount: UInt64 { sessions.counters.handshakesStarted }
    public var nodeCountEstimate: Int { kademlia.nodeCountEstimate }
    package var routingTableCount: Int { kademlia.tableCount }
    /// The number of times that placement has chosen layers, including initial choices.
    public var placementMoveCount: Int { hosting.placement.moveCount }
    public func roundTrip(to peer: NodeID) -> Interval? { sessions.roundTrip(to: peer) }
    public func manifest(_ model: Digest) -> SignedManifest? {
        pieceCore.manifest(model) ?? hosting.ownerClaims[model]?.manifest
    }
    public func hasPeer(_ peer: NodeID) -> Bool { sessions.isEstablished(peer) }

    // MARK: events

    mutating func handle(
        _ event: GossipEvent, at now: Instant, into outbox: inout Outbox
    ) {
        switch event {
        case .stateChanged(let peer):
            neighborsChanged = true
            guard let signed = gossip.known[peer]?.signed else { return }
            sessions.learn(signed.record, at: now, into: &outbox)
            if signed.record.isHidden, !sessions.isEstablished(peer), sessions.isKnown(peer) {
                askForChannel(to: signed.record, at: now, into: &outbox)
            }
            learnManifests(signed.state, at: now)
        case .stateGone: neighborsChanged = true
        case .neighborUp(let peer):
            if let record = gossip.record(of: peer) {
                kademlia.learn(record, at: now, into: &outgoing)
            }
        case .neighborDown(let peer): note(ofPeer: .lost(peer), at: now)
        case .statesAnswered(let peer, let count):
            // A client may have started a search before it knew any holders.
            if isTransient { catalog.searches.retryAll(at: now) }
            // The states of a large swarm change seldom, and each reply is long.
            if isTransient, !router.isEmpty, count >= NodeSettings.largeNeighborhoodCount {
                gossip.setStateExpiry(NodeSettings.crowdedClientStateExpiry)
            }
            emit(event: .statesArrived(from: peer, count: count))
            if router.isOffline { advanceRequests(at: now) }
        }
    }

    mutating func handle(_ event: KademliaEvent, at now: Instant) {
        switch event {
        case .foundNodes(_, let records):
            guard !isTransient else { return }
            for record in records where !record.isTransient {
                gossip.join(through: record, at: now, into: &outgoing)
            }
        case .foundAds(gatewaySearch, let ads):
            gatewaySearch = nil
            for ad in ads { directory.learn(ad.record) }
            verdicts.searchEnded(finding: ads.map(\.record.id).filter { $0 != id }, at: now)
        case .foundAds(let lookup, let ads):
            directory.learn(ads.filter { settings.isCompletePeer($0.record) }, at: now)
            catalog.searches.lookupEnded(lookup, hasFoundHolders: !ads.isEmpty)
            reportMissingManifests()
            searchManifests(at: now)
            offerSources(at: now)
            advanceRequests(at: now)
        case .published: break
        }
    }

    /// Fetches the manifests of a peer's models, so that users can refer to them by name.
    private mutating func learnManifests(_ state: NodeState, at now: Instant) {
        guard !isCurated else { return }
        for holding in state.holdings where pieceCore.manifest(holding.model) == nil {
            pieceCore.findManifest(
                .digest(holding.model), from: [state.id], at: now, into: &outgoing)
        }
    }

    /// Asks a few peers for every node state that they know.
    mutating func askStates(at now: Instant) {
        for peer in sessions.informants.prefix(NodeSettings.stateAskCount) {
            gossip.askStates(of: peer, at: now, into: &outgoing)
        }
    }

    /// Polls one peer for the node states that it knows, if this node is a client with open
    /// requests or downloads, and its next poll is due.
    mutating func refreshClientStates(at now: Instant) {
        let peer = directory.takeRefreshPeer(
            among: sessions.informants,
            every: hasLargeNeighborhood && !router.isEmpty
                ? NodeSettings.crowdedClientRefreshInterval : NodeSettings.clientRefreshInterval,
            hasRequests: !router.isEmpty || !catalog.awaitedPieces.isEmpty, at: now)
        if let peer { gossip.askStates(of: peer, at: now, into: &outgoing) }
    }

    /// A client polls other peers than its stages, whose states it would lose in a large swarm.
    mutating func keepStageStates(at now: Instant) {
        guard isTransient, hasLargeNeighborhood else { return }
        for stage in router.ids.flatMap({ pipelines.client.liveStages(of: $0) }) {
            guard let path = sessions.path(to: stage.node) else { continue }
            gossip.keepState(of: stage.node, heardAt: path.heardAt)
        }
    }

    /// Whether a node failed to reply when asked, and has not been heard of since.
    func isSuspected(_ record: NodeRecord, at now: Instant) -> Bool {
        directory.isSuspected(
            record, heardAt: gossip.known[record.id]?.heardAt, for: NodeSettings.suspicionTime,
            at: now)
    }

    var hasLargeNeighborhood: Bool { gossip.known.count >= NodeSettings.largeNeighborhoodCount }

    /// Whether the node has only just joined, and its first neighbors' states are on their way.
    func awaitsNeighbors(at now: Instant) -> Bool {
        now.since(min(now, deadlines.joinedAt)) < NodeSettings.neighborWait
    }

    /// Starts a DHT lookup for the provider records of a block of layers.
    mutating func findHolders(of block: LayerBlock, isUrgent: Bool, at now: Instant) {
        guard !awaitsNeighbors(at: now) else { return }
        topicLoad.lookupCount += 1
        _ = kademlia.findAds(
            topic: block.topic, wanted: Limits.holderAdCount, urgent: isUrgent, at: now,
            into: &outgoing)
    }

    // MARK: sessions

    func knownRecord(of peer: NodeID) -> NodeRecord? {
        // A node can be a stage of its own requests, and may even be a layer's only holder.
        if peer == id { return record }
        let candidates = [
            gossip.record(of: peer), kademlia.record(of: peer), sessions.record(of: peer),
            directory.record(of: peer),
        ]
        return candidates.compactMap { $0 }.max { $0.sequence < $1.sequence }
    }

    mutating func handle(
        _ event: SessionEvent, at now: Instant, into outbox: inout Outbox
    ) {
        switch event {
        case .established(let record, let address):
            let events = membership.peerEstablished(
                record.id, presenting: certificate(of: record.id), sessions.admission)
            apply(events, at: now, into: &outbox)
            greetMember(record, at: now, into: &outbox)
            established(record, address, at: now)
        case .recordChanged(let record): kademlia.learn(record, at: now, into: &outgoing)
        case .message(let peer, let bytes): route(bytes, from: peer, at: now, into: &outbox)
        case .closed(let peer, let reason): closed(peer, reason, at: now)
        case .undelivered(let peer): pipelines.peerLost(peer, at: now, into: &outgoing)
        case .unanswered(let peer), .stalled(let peer):
            if let record = knownRecord(of: peer) {
                askForChannel(to: record, at: now, into: &outbox)
            }
        case .reachedByStranger(let peer, let origin):
            if origin.isIPv4, !origin.isPrivate, mayHaveInheritedHoles(at: now) { return }
            reachability.called(by: peer, from: origin, at: now)
        case .unreachable(let peer):
            if let record = knownRecord(of: peer) {
                directory.handshakeFailed(with: record, at: now)
            }
            peerUnreachable(peer, at: now)
        case .introduced(let record, let address):
            if !directory.hasJoined { router.joiningProgressed(at: now) }
            directory.introduced(record, at: address)
            sessions.connect(to: record, address: address, at: now, into: &outbox)
            // A relay in the peer's home sees only its private address, so hole punching fails.
            if sessions.isRelayed(record.id) { sessions.migrate(record.id, to: address, at: now) }
        case .silent(let address):
            directory.inquiryTimedOut(at: address, now: now)
            if !rendezvous.hasFound(address), !directory.isFormerAddress(address) {
                note(ofPeer: .bootstrapSilent(address), at: now)
            }
        case .reachedSelf(let address): directory.removeBootstrapPeer(address)
        case .cloned(let peer):
            if directory.noteClone(of: peer) { note(ofPeer: .cloned(peer), at: now) }
        case .revoked: noteOwnRevocation(at: now, into: &outbox)
        case .keyUsed(let address): directory.keyUsedElsewhere(at: address)
        case .observed(let address, let voter): observed(address, by: voter, at: now)
        }
    }

    private mutating func established(
        _ record: NodeRecord, _ address: PeerAddress, at now: Instant
    ) {
        if !directory.hasJoined { router.joiningProgressed(at: now) }
        directory.sessionEstablished(with: record)
        deadlines.joinedAt = min(deadlines.joinedAt, now)
        circle.peerEstablished(record.id, into: &outgoing)
        ownerView.forget(record.id)
        greetPolicyPeer(record)
        groups.peerLost(record.id)
        accounting.client.peerEstablished(record.id, accounting.journal, into: &outgoing)
        let roundTrip = sessions.roundTrip(to: record.id)
        kademlia.peerEstablished(
            record, address: address, roundTrip: roundTrip, at: now, into: &outgoing)
        if !record.isTransient { note(ofPeer: .met(record.id, address), at: now) }
        askForWantedChannels(of: record, at: now)
        guard settings.isCompletePeer(record) else { return }
        if isTransient {
            if !record.isTransient, router.isEmpty || !hasLargeNeighborhood {
                gossip.askStates(of: record.id, at: now, into: &outgoing)
            }
        } else {
            gossip.peerEstablished(record, address: address, at: now, into: &outgoing)
            if !record.isTransient { gossip.join(through: record, at: now, into: &outgoing) }
        }
        if let roundTrip { gossip.measured(roundTrip: roundTrip, to: record.id, at: now) }
    }

    private mutating func closed(_ peer: NodeID, _ reason: CloseReason, at now: Instant) {
        kademlia.peerClosed(peer, at: now, into: &outgoing)
        gossip.peerClosed(peer, at: now, into: &outgoing)
        circle.peerClosed(peer)
        forgetClosedMembers()
        ownerView.forget(peer)
        hosting.owners.removeAll { $0 == peer }
        groups.peerLost(peer)
        if !sessions.isEstablished(peer) { policies.peerClosed(peer, at: now, into: &outgoing) }
        tasks.peerLost(peer, at: now)
        if reason == .left { watched.update(peer) { $0.contact = .left } }
        guard !reason.isRoutine else { return }
        // Nodes learn of departures through gossip, but a client sees only the closed session.
        if isTransient, reason == .left, let record = knownRecord(of: peer) {
            directory.suspect(record, at: now)
        }
        pieceCore.peerGone(peer, at: now, into: &outgoing)
        pipelines.peerLost(peer, at: now, into: &outgoing)
        restartBootstrapIfAlone(at: now)
    }

    mutating func peerUnreachable(_ peer: NodeID, at now: Instant) {
        kademlia.peerUnreachable(peer, at: now, into: &outgoing)
        gossip.peerUnreachable(peer, at: now, into: &outgoing)
        pieceCore.peerGone(peer, at: now, into: &outgoing)
        pipelines.peerLost(peer, at: now, into: &outgoing)
        tasks.peerLost(peer, at: now)
        directory.forgetAds(of: peer)
        restartBootstrapIfAlone(at: now)
    }

    private mutating func restartBootstrapIfAlone(at now: Instant) {
        if sessions.establishedPeers.isEmpty, !isLeaving { directory.becameIsolated(at: now) }
    }
}
