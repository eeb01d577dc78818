package import Identity
package import Primitives
internal import Wire

/// What a node knows about peers beyond its sessions, routing table and gossip: how to find them,
/// which ones hold layers according to the DHT, and which ones seem to be down.
///
/// The directory performs no I/O. The caller reports what it observes, and asks whom to contact.
package struct PeerDirectory: Sendable {
    private(set) var adHolders = AdHolders()
    private(set) var findings = NetworkFindings()
    var household = HouseholdRecords()
    private var book = RecordBook()
    private var bootstrap: Bootstrap
    private var unreachable = UnreachablePeers()
    private var suspects = SuspectedNodes()
    /// When a client with open requests next asks a peer for node states.
    private var nextRefresh = Instant.never
    private var refreshCount = 0
    /// The model whose holders are being probed for liveness after a client reported missing
    /// layers, and when their time to reply ends.
    private var holderProbe: (model: Digest, endsAt: Instant)?
    private var nextHolderProbe = Instant.origin

    /// Creates an empty directory of a node's peers.
    ///
    /// - Parameter isClient: A client retries bootstrap peers sooner, because a user is waiting.
    package init(random: SeededRandom, isClient: Bool) {
        bootstrap = Bootstrap(random: random, isClient: isClient)
    }

    package var nextDeadline: Instant {
        min(bootstrap.nextDeadline, min(nextRefresh, holderProbe?.endsAt ?? .never))
    }

    // MARK: records

    package func record(of peer: NodeID) -> NodeRecord? { book[peer] }

    /// Remembers a peer's node record, which the caller has authenticated.
    package mutating func learn(_ record: NodeRecord) { book.add(record) }

    /// Remembers authenticated provider records and the nodes that signed them.
    mutating func learn(_ ads: [Ad], at now: Instant) {
        for ad in ads {
            book.add(ad.record)
            adHolders.add(ad, at: now)
        }
    }

    /// Drops a peer's provider records, which have proved stale.
    mutating func forgetAds(of peer: NodeID) { adHolders.remove(peer) }

    /// Stops trusting a peer's provider record for a model, because the peer lacks those layers.
    mutating func refuteAd(for model: Digest, of peer: NodeID) { adHolders.refute(model, at: peer) }

    // MARK: bootstrapping

    /// Whether there are bootstrap peers on the internet, and all of them have timed out.
    var isInternetSilent: Bool { bootstrap.isInternetSilent }

    package mutating func addBootstrapPeer(_ address: PeerAddress, at now: Instant) {
        bootstrap.add(address, at: now)
    }

    /// Returns the bootstrap peers to contact now, and schedules their next attempts.
    package mutating func takeDueBootstrapPeers(at now: Instant) -> [PeerAddress] {
        bootstrap.due(at: now)
    }

    /// Whether an address is tried only because a member of the household once had it.
    func isFormerAddress(_ address: PeerAddress) -> Bool {
        household.has(address) && !bootstrap.contains(address)
    }

    mutating func stopBootstrapping() { bootstrap.removeAll() }

    /// Records that the node at an address, such as a bootstrap peer's, has identified itself with
    /// its node record.
    mutating func introduced(_ record: NodeRecord, at address: PeerAddress) {
        bootstrap.note(isSilent: false, at: address)
        book.add(record)
    }

    mutating func inquiryTimedOut(at address: PeerAddress, now: Instant) {
        bootstrap.note(isSilent: true, at: address)
        bootstrap.retrySoon(address, at: now)
    }

    mutating func removeBootstrapPeer(_ address: PeerAddress) { bootstrap.remove(address) }

    /// Records that another node answered with this node's key.
    mutating func keyUsedElsewhere(at address: PeerAddress) {
        findings.keyUsedElsewhere(at: address)
    }

    mutating func noteClone(of peer: NodeID) -> Bool { findings.noteClone(of: peer) }

    // MARK: sessions

    /// Whether the node has had a session since it last began to contact its bootstrap peers.
    var hasJoined: Bool { bootstrap.isSatisfied }

    package mutating func sessionEstablished(with record: NodeRecord) {
        book.add(record)
        bootstrap.isSatisfied = true
        unreachable.remove(record.id)
    }

    package mutating func handshakeFailed(with record: NodeRecord, at now: Instant) {
        unreachable.add(record, at: now)
    }

    /// Whether background traffic should skip a peer because handshakes with it failed recently.
    package func isBackingOff(from record: NodeRecord, at now: Instant) -> Bool {
        unreachable.isResting(record, at: now)
    }

    /// Starts contacting bootstrap peers again when the node's last session ends. Further calls
    /// leave the backoff alone.
    package mutating func becameIsolated(at now: Instant) {
        if bootstrap.isSatisfied { bootstrap.restart(at: now) }
    }

    /// Forgets which handshakes failed, after the machine has moved to another network.
    package mutating func networkChanged(needsPeers: Bool, at now: Instant) {
        unreachable.removeAll()
        if needsPeers { bootstrap.restart(at: now) }
    }

    // MARK: suspicion

    var hasSuspects: Bool { !suspects.isEmpty }

    /// Whether a peer failed to reply within the last `time` and has not been heard of since.
    ///
    /// - Parameter heardAt: When gossip last had evidence that the peer was alive.
    package func isSuspected(
        _ record: NodeRecord, heardAt: Instant?, for time: Interval, at now: Instant
    ) -> Bool {
        suspects.contains(record, heardAt: heardAt, for: time, at: now)
    }

    mutating func suspect(_ record: NodeRecord, at now: Instant) { suspects.add(record, at: now) }

    /// Records that a peer was sent a liveness probe.
    package mutating func probed(_ record: NodeRecord, at now: Instant) {
        suspects.ask(record, at: now)
    }

    /// Suspects a peer of being down if it was sent a liveness probe, has had time to reply, and
    /// has not.
    package mutating func suspectSilentPeers(at now: Instant) { suspects.addSilent(at: now) }

    /// Stops suspecting a peer of being down because it has sent a message, and returns whether it
    /// was suspected.
    package mutating func heard(from peer: NodeID) -> Bool { suspects.clear(peer) }

    /// Starts probing the holders of layers that a client reports as missing, and returns the ones
    /// to contact. They are suspected until they reply. Probes are rate-limited.
    package mutating func probeHolders(_ holders: [NodeRecord], of model: Digest, at now: Instant)
        -> [NodeID]
    {
        guard nextHolderProbe <= now, holderProbe == nil else { return [] }
        nextHolderProbe = now + NodeSettings.wantedLayersRest
        holderProbe = (model, now + NodeSettings.suspicionAnswerTime)
        let probed = holders.prefix(NodeSettings.wantedLayersHolderCount)
        for record in probed { suspects.add(record, at: now) }
        return probed.map(\.id)
    }

    /// Returns the model whose holders were probed for liveness, once they have had time to reply.
    package mutating func takeProbedModel(at now: Instant) -> Digest? {
        guard let holderProbe, holderProbe.endsAt <= now else { return nil }
        self.holderProbe = nil
        return holderProbe.model
    }

    // MARK: polling

    /// Starts polling peers for node states. A client has no neighbors that push changes to it.
    mutating func startRefreshing(at now: Instant) {
        nextRefresh = min(nextRefresh, now + NodeSettings.clientRefreshInterval)
    }

    /// Returns the peer that a client should poll for node states now, in round-robin order.
    /// Polling stops when the client's last request ends.
    mutating func takeRefreshPeer(
        among peers: @autoclosure () -> [NodeID], every interval: Interval, hasRequests: Bool,
        at now: Instant
    ) -> NodeID? {
        guard nextRefresh <= now else { return nil }
        nextRefresh = hasRequests ? now + interval : .never
        let peers = peers()
        guard hasRequests, !peers.isEmpty else { return nil }
        refreshCount += 1
        return peers[refreshCount % peers.count]
    }
}
