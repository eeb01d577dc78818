internal import Gossip
internal import Identity
internal import Pieces
public import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Wire

/// A snapshot of the round-trip times and uplink rates needed to choose one chain. Round trips from
/// this node are measured, and others are predicted from coordinates. Rates are the claims in the
/// nodes' records.
struct LinkTable {
    private let own: NodeID
    private var peers = OrderedTable<NodeID, Peer>()
    /// The round-trip time assumed when there is neither a measurement nor a prediction.
    private let unknownRoundTrip: Int

    private struct Peer {
        /// The round-trip time from this node, if there is a session.
        var measuredRoundTrip: Int?
        var coordinate: Coordinate?
        var uplinkRate: Int?
        var isMetered = false
        var reach: Reach?
        /// The expected delay before the peer can accept an offer.
        var setupTime = Interval.zero
    }

    init(_ node: borrowing Node, to ids: [NodeID], at now: Instant) {
        own = node.id
        // On the internet, an unmeasured node is usually far away.
        unknownRoundTrip =
            NodeSettings.unknownRoundTripMicroseconds * (node.sessions.hasMetStrangers ? 4 : 1)
        for id in ids where id != own {
            let record = node.knownRecord(of: id)
            peers[id] = Peer(
                measuredRoundTrip: node.sessions.roundTrip(to: id).map { Int($0.microseconds) },
                coordinate: node.gossip.known[id]?.signed.state.coordinate,
                uplinkRate: record?.uplink?.bytesPerSecond, isMetered: record?.isMetered ?? false,
                reach: record?.reach, setupTime: node.setupTime(of: id, record, at: now))
        }
        peers[own] = Peer(
            coordinate: node.gossip.ownState.coordinate, uplinkRate: node.sessions.uplinkRate,
            reach: node.record.reach)
    }

    /// The round-trip time between two nodes in microseconds. Nil stands for this node.
    func roundTrip(_ one: NodeID?, _ other: NodeID?) -> Int {
        let (first, second) = (one ?? own, other ?? own)
        if first == second { return 0 }
        guard let here = peers[first], let there = peers[second] else { return unknownRoundTrip }
        if first == own, let measured = there.measuredRoundTrip { return measured }
        if second == own, let measured = here.measuredRoundTrip { return measured }
        // Hole punching fails beside a symmetric NAT, and a relay is a detour.
        let reaches = [here.reach, there.reach]
        let isRelayed =
            reaches.allSatisfy { $0?.isHidden == true } && reaches.contains { $0?.ipv4 == .hard }
        guard let from = here.coordinate, let to = there.coordinate, from.isKnown, to.isKnown else {
            return unknownRoundTrip * (isRelayed ? 2 : 1)
        }
        return Int(from.predictedRoundTrip(to: to).microseconds) * (isRelayed ? 2 : 1)
    }

    /// The rate of a hop in bytes per second; nil if it stays inside a local network.
    func rate(from sender: NodeID?, to receiver: NodeID?) -> (
        bytesPerSecond: Int, isMeasured: Bool
    )? {
        let wide = Int(Interval.wideAreaRoundTrip.microseconds)
        guard roundTrip(sender, receiver) >= wide,
            max(roundTrip(nil, sender), roundTrip(nil, receiver)) >= wide
        else { return nil }
        if let rate = peers[sender ?? own]?.uplinkRate { return (rate, true) }
        let assumed = NodeSettings.assumedUplinkRate
        return (peers[sender ?? own]?.isMetered == true ? assumed / 2 : assumed, false)
    }

    /// The quickest chain for some of a request's layers.
    func chooseChain(
        for request: RoutedRequest, layers: LayerRange, among candidates: [ChainCandidate],
        ends: ChainEnds = ChainEnds(), excluded: [NodeID] = [],
        settings: ChainSettings = ChainSettings()
    ) -> ChainChoice {
        let load = request.load
        let candidates = candidates.map { candidate in
            var candidate = candidate
            let setup = peers[candidate.id]?.setupTime ?? .zero
            candidate.extraMicroseconds = Int(setup.microseconds) / NodeSettings.setupStepCount
            return candidate
        }
        return Placement.chooseChain(
            layerCount: request.layerCount, candidates: candidates, layers: layers, ends: ends,
            roundTripMicroseconds: roundTrip,
            transferMicroseconds: { sender, receiver in
                guard let rate = rate(from: sender, to: receiver) else { return 0 }
                let row = Int(Interval.sending(request.rowByteCount, at: rate.0).microseconds)
                // Only the last row of a prompt returns to the entry.
                return receiver == nil && !request.returnsPrompt ? row : load.withPromptShare(row)
            },
            positionCount: 1 + (load.withPromptShare(1) - 1) / NodeSettings.promptSpeedup,
            excluded: excluded, settings: settings)
    }
}

/// Link estimates for this node's own requests.
extension Node {
    /// An estimate of how long it takes to get a peer's answer to an offer, beyond a round trip.
    ///
    /// In a large swarm states travel only two hops, and links change. Many known states are then
    /// minutes old: their owners may no longer be idle, or may have other relays.
    fileprivate func setupTime(of peer: NodeID, _ record: NodeRecord?, at now: Instant) -> Interval
    {
        let heardAt = sessions.path(to: peer)?.heardAt
        let isConnected = heardAt.map { now.since($0) < SessionSettings.mappingLifetime } ?? false
        var time = record?.isHidden == true && !isConnected ? NodeSettings.traversalTime : .zero
        let age = now.since(gossip.known[peer]?.heardAt ?? .origin)
        if gossip.known.count >= NodeSettings.largeNeighbourhoodCount,
            age > NodeSettings.freshStateAge
        {
            time = time + NodeSettings.staleStateTime
        }
        return time
    }

    /// The slowest hop that carries the whole prompt; nil if all are local.
    ///
    /// - Parameter includesEntry: also considers the hop from this node, which carries embeddings.
    private func slowestHop(of request: RoutedRequest, includesEntry: Bool, at now: Instant)
        -> (bytesPerSecond: Int, isMeasured: Bool)?
    {
        let stages = pipelines.client.chain(of: request.id).map(\.node)
        let links = LinkTable(self, to: stages, at: now)
        let nodes = (includesEntry ? [id] : []) + stages + (request.returnsPrompt ? [id] : [])
        return zip(nodes, nodes.dropFirst()).compactMap(links.rate).min { $0.0 < $1.0 }
    }

    /// How many rows a step of the prompt should have at most. A stage passes a step on only once
    /// it has all of it, so on a slow link small steps let the hops overlap.
    public func stepRowLimit(of id: RequestID, at now: Instant) -> Int {
        guard let request = router[id], !pipelines.client.prefixCacheUse(of: id).isHashing,
            let hop = slowestHop(of: request, includesEntry: true, at: now)
        else { return .max }
        // A record may understate an uplink. Only so many steps are in flight, so steps that are
        // too small would then leave it idle.
        let measured = pipelines.client.rowsPerSecond(of: id) * request.rowByteCount
        let byteCount = NodeSettings.stepUploadTime.byteCount(at: max(hop.bytesPerSecond, measured))
        let pass = Limits.promptPassRowCount
        return max(1, byteCount / request.rowByteCount / pass) * pass
    }

    /// About how long the slowest measured uplink of the chain takes for the prompt's activations.
    public func promptUploadTime(of id: RequestID, at now: Instant) -> Interval {
        guard let request = router[id],
            let hop = slowestHop(of: request, includesEntry: false, at: now),
            hop.isMeasured
        else { return .zero }
        let cached = pipelines.client.prefixCacheUse(of: id).rowCount
        let rowCount = max(0, request.load.promptTokenCount - cached)
        return .sending(rowCount * request.rowByteCount, at: hop.bytesPerSecond)
    }
}
