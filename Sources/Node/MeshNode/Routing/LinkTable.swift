import Gossip
package import Identity
internal import Placement
package import Primitives
internal import Sessions
package import Wire

/// A snapshot of the round-trip times and uplink rates needed to choose one chain. Round trips from
/// this node are measured, and others are predicted from coordinates. Rates are the claims in the
/// nodes' records.
package struct LinkTable: Sendable {
    /// What the node that chooses a chain knows about its own place in the network.
    package struct Origin: Sendable {
        let record: NodeRecord
        package var coordinate = Coordinate.unknown
        /// The measured rate of this node's uplink in bytes per second, if there is one.
        package var uplinkRate: Int?
        /// Whether this node has ever reached a peer on a public address.
        package var isOnInternet = false
        /// The number of peers whose state this node knows from gossip.
        package var knownStateCount = 0

        package init(_ record: NodeRecord) { self.record = record }
    }

    private let origin: Origin
    private var peers = OrderedTable<NodeID, PeerProfile>()
    private let now: Instant

    package init(from origin: Origin, to profiles: [PeerProfile], at now: Instant) {
        self.origin = origin
        self.now = now
        for profile in profiles { peers[profile.id] = profile }
    }

    subscript(id: NodeID) -> PeerProfile? { peers[id] }

    var isOnInternet: Bool { origin.isOnInternet }
    private var own: NodeID { origin.record.id }

    /// The round-trip time in microseconds that is assumed without a measurement or a prediction.
    /// On the internet, an unmeasured node is usually far away.
    private var unknownRoundTrip: Int {
        NodeSettings.unknownRoundTripMicroseconds * (origin.isOnInternet ? 4 : 1)
    }

    /// A round-trip time in microseconds for ranking peers by distance: measured, else predicted
    /// from network coordinates, else a default.
    static func distance(measured: Interval?, from own: Coordinate, to peer: Coordinate?) -> Int {
        if let measured { return Int(measured.microseconds) }
        guard let peer, own.isKnown, peer.isKnown else {
            return NodeSettings.unknownRoundTripMicroseconds
        }
        return Int(own.predictedRoundTrip(to: peer).microseconds)
    }

    func distance(to id: NodeID) -> Int {
        guard id != own else { return 0 }
        return Self.distance(
            measured: peers[id]?.measuredRoundTrip, from: origin.coordinate,
            to: peers[id]?.coordinate)
    }

    /// The round-trip time between two nodes in microseconds. Nil stands for this node.
    package func roundTrip(_ one: NodeID?, _ other: NodeID?) -> Int {
        let (first, second) = (one ?? own, other ?? own)
        if first == second { return 0 }
        guard let here = location(of: first), let there = location(of: second) else {
            return unknownRoundTrip
        }
        if first == own || second == own,
            let measured = peers[first == own ? second : first]?.measuredRoundTrip
        {
            return Int(measured.microseconds)
        }
        // Hole punching fails beside a symmetric NAT, and a relay is a detour.
        let reaches = [here.reach, there.reach]
        let isRelayed =
            reaches.allSatisfy { $0?.isHidden == true } && reaches.contains { $0?.ipv4 == .hard }
        guard let from = here.coordinate, let to = there.coordinate, from.isKnown, to.isKnown else {
            return unknownRoundTrip * (isRelayed ? 2 : 1)
        }
        return Int(from.predictedRoundTrip(to: to).microseconds) * (isRelayed ? 2 : 1)
    }

    private func location(of id: NodeID) -> (coordinate: Coordinate?, reach: Reach?)? {
        if id == own { return (origin.coordinate, origin.record.reach) }
        return peers[id].map { ($0.coordinate, $0.record?.reach) }
    }

    /// The rate at which one node can send to another in bytes per second, or nil if the traffic
    /// stays inside a local network.
    func rate(from sender: NodeID?, to receiver: NodeID?) -> (
        bytesPerSecond: Int, isMeasured: Bool
    )? {
        let wide = Int(Interval.wideAreaRoundTrip.microseconds)
        // A prompt's own steps queue up on a local link too, which inflates its smoothed time.
        func isDistant(_ id: NodeID?) -> Bool {
            id.flatMap { peers[$0]?.minimumRoundTrip }.map { $0 >= .wideAreaRoundTrip }
                ?? (roundTrip(nil, id) >= wide)
        }
        guard roundTrip(sender, receiver) >= wide, isDistant(sender) || isDistant(receiver)
        else { return nil }
        let assumed = NodeSettings.assumedUplinkRate
        guard let sender, sender != own else {
            return (origin.uplinkRate ?? assumed, origin.uplinkRate != nil)
        }
        let record = peers[sender]?.record
        if let rate = record?.uplink?.bytesPerSecond { return (rate, true) }
        return (record?.isMetered == true ? assumed / 2 : assumed, false)
    }

    /// Estimates how long a peer takes to reply to an offer to run a stage, beyond a round trip.
    ///
    /// In a large swarm, gossip carries states only two hops, and its links change. Many known
    /// states are then minutes old: their owners may no longer be idle, or may have other relays.
    package func setupTime(of id: NodeID) -> Interval {
        guard id != own, let peer = peers[id] else { return .zero }
        let isConnected =
            peer.sessionHeardAt.map { now.since($0) < SessionSettings.mappingLifetime } ?? false
        let needsTraversal = peer.record?.isHidden == true && !isConnected
        let isStale =
            origin.knownStateCount >= NodeSettings.largeNeighborhoodCount
            && now.since(peer.gossipHeardAt ?? .origin) > NodeSettings.freshStateAge
        return (needsTraversal ? NodeSettings.traversalTime : .zero)
            + (isStale ? NodeSettings.staleStateTime : .zero)
    }

    /// Finds the fastest chain for a range of a request's layers, given the latency, upload rate
    /// and connection setup time of each candidate node.
    func chooseChain(
        for request: RoutedRequest, layers: LayerRange, among candidates: [ChainCandidate],
        ends: ChainEnds, excluded: [NodeID], settings: ChainSettings
    ) -> ChainChoice {
        let load = request.load
        let isMixed = candidates.contains { !hasSlowPrompts($0.id) }
        let candidates = candidates.map { candidate in
            var candidate = candidate
            if isMixed, hasSlowPrompts(candidate.id) {
                let slowest = candidates.map(\.layerMicroseconds).max() ?? 0
                let unknown = max(slowest, settings.unknownLayerMicroseconds)
                let time = candidate.layerMicroseconds > 0 ? candidate.layerMicroseconds : unknown
                candidate.layerMicroseconds =
                    min(time, Int(Int32.max)) * ChainSettings.slowPromptFactor
            }
            let setup = setupTime(of: candidate.id)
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

    private func hasSlowPrompts(_ id: NodeID) -> Bool {
        (id == own ? origin.record : peers[id]?.record)?.capabilities.contains(.slowPrompts) == true
    }

    // MARK: prompts on slow links

    /// The largest number of tokens that one step of a prompt should have. A stage passes a step on
    /// only once it has all of it, so on a slow link small steps let the hops overlap.
    ///
    /// - Parameter rowsPerSecond: The rate at which the chain has been processing the request.
    package func stepRowLimit(of request: RoutedRequest, on stages: [NodeID], rowsPerSecond: Int)
        -> Int
    {
        guard let hop = slowestHop(of: request, along: [own] + stages) else { return .max }
        // A record may understate an uplink. Only so many steps are in flight, so steps that are
        // too small would then leave it idle.
        let measured = rowsPerSecond * request.rowByteCount
        let byteCount = NodeSettings.stepUploadTime.byteCount(at: max(hop.bytesPerSecond, measured))
        let pass = Limits.promptPassRowCount
        return max(1, byteCount / request.rowByteCount / pass) * pass
    }

    /// Estimates how long the slowest uplink among a chain's stages takes to send the activations
    /// of a prompt's uncached tokens. Zero if that uplink has not been measured.
    package func uploadTime(of request: RoutedRequest, on stages: [NodeID], cachedRowCount: Int)
        -> Interval
    {
        guard let hop = slowestHop(of: request, along: stages), hop.isMeasured else { return .zero }
        let rowCount = max(0, request.load.promptTokenCount - cachedRowCount)
        return .sending(rowCount * request.rowByteCount, at: hop.bytesPerSecond)
    }

    /// The rate of the slowest network hop that carries a request's whole prompt along a path of
    /// nodes, or nil if all hops are local.
    private func slowestHop(of request: RoutedRequest, along path: [NodeID])
        -> (bytesPerSecond: Int, isMeasured: Bool)?
    {
        let nodes = path + (request.returnsPrompt ? [own] : [])
        return zip(nodes, nodes.dropFirst()).compactMap(rate).min { $0.0 < $1.0 }
    }
}

extension LinkTable.Origin {
    init(_ record: NodeRecord, _ gossip: borrowing GossipCore, _ sessions: borrowing SessionCore) {
        self.init(record)
        (coordinate, knownStateCount) = (gossip.ownState.coordinate, gossip.known.count)
        (uplinkRate, isOnInternet) = (sessions.uplinkRate, sessions.hasMetStrangers)
    }
}
