internal import Identity
internal import Placement
package import Primitives
internal import Tasks
package import Trust
internal import Wire

/// Decides which peers may compute for this node and how often their results are checked, based on
/// the owner's settings and on each peer's reputation.
package struct TrustPolicy: Sendable {
    /// The wall-clock time in seconds since 1970. Peers' reputations use this clock because they
    /// outlive the process.
    var calendarSeconds: UInt64 = 0
    private let own: NodeID
    private let settings: TrustSettings
    private(set) var reputation: Reputation
    private(set) var convictions = Convictions()
    var isInFleet = false
    /// The randomness for choosing which requests are spot-checked and which nodes are preferred.
    /// It is secret, so that peers can't predict either.
    private var checkEntropy: EntropyStream
    private let choiceSeed: UInt64

    package init(own: NodeID, settings: TrustSettings, entropy: Bytes32) {
        self.own = own
        self.settings = settings
        reputation = settings.reputation
        var secret = EntropyStream(seed: Digest.of(entropy.bytes, for: .token).raw)
        choiceSeed = secret.nextUInt64()
        checkEntropy = secret
    }

    /// Whether a request must be verified on a second chain, and fails rather than run unchecked.
    var requiresCheck: Bool { settings.check == .twice }

    func isTrusted(_ peer: NodeID) -> Bool { peer == own || settings.trusted.contains(peer) }

    func isBanned(_ peer: NodeID) -> Bool {
        !isTrusted(peer) && reputation.isShunned(peer, at: calendarSeconds)
    }

    /// Whether a peer is this node, is trusted, and is on this computer or its local network. The
    /// caller knows whether it is in the circle.
    ///
    /// - Parameters:
    ///   - address: The address of the direct session with the peer, if there is one.
    ///   - isOnInternet: Whether this node has ever reached a peer on a public address.
    package func relation(
        to peer: NodeID, at address: PeerAddress?, ownAddresses: [PeerAddress], isOnInternet: Bool
    ) -> PeerRelation {
        var relation = PeerRelation()
        (relation.isSelf, relation.isTrusted) = (peer == own, isTrusted(peer))
        relation.isNearby =
            address.map { Proximity(of: $0, from: ownAddresses) <= .link } ?? !isOnInternet
        return relation
    }

    /// Updates the reputation of some peers after good or bad conduct, and returns the event that
    /// saves it to disk.
    mutating func record(_ conduct: Reputation.Conduct, of peers: [NodeID]) -> [VerifierEvent] {
        for peer in peers { reputation.note(conduct, of: peer, at: calendarSeconds) }
        return peers.isEmpty ? [] : [.keepReputation(reputation)]
    }

    /// What one of this node's own checks has found today.
    func conviction(
        of node: NodeID, _ member: NodeID?, _ evidence: [UInt8]?, as status: Conviction.Status
    ) -> Conviction {
        Conviction(
            of: node, member: member, proof: evidence.map { Digest.of($0, for: .blob) },
            status: status, at: calendarSeconds)
    }

    /// Adds a conviction, and bans its node if it is proven. Returns whether it was news.
    mutating func add(_ conviction: Conviction) -> Bool {
        guard convictions.add(conviction) else { return false }
        if conviction.status == .proven {
            let duration = convictions.banSeconds(for: conviction, isInFleet: isInFleet)
            reputation.ban(conviction.node, for: duration, at: conviction.notedAt)
        }
        return true
    }

    /// Takes over what other processes have saved, and returns the convictions that were news.
    mutating func merge(_ saved: SavedTrust) -> [Conviction] {
        reputation.merge(saved.reputation)
        reputation.liftBans(in: saved.acquittals)
        return convictions.merge(saved.convictions)
    }

    /// Adds another gateway's passed checks. A convicted node has to earn this one's trust itself.
    mutating func pool(_ counts: [PassedChecks]) {
        for passed in counts where !convictions.has(.proven, passed.node, at: calendarSeconds) {
            reputation.pool(passed, at: calendarSeconds)
        }
    }

    /// Whether a proof against a node waits to be verified, so that all its work is checked.
    func isAccused(_ peer: NodeID) -> Bool { convictions.has(.accused, peer, at: calendarSeconds) }

    /// Decides at random whether to verify a request on a second chain. The peer with the least
    /// established reputation sets the odds.
    mutating func drawsCheck(of strangers: [NodeID], least: Int? = nil) -> Bool {
        guard settings.check == .spot || settings.check == .strangers else { return requiresCheck }
        let least = least ?? settings.leastChecksPerMillion
        let chances = strangers.map {
            reputation.checksPerMillion(
                of: $0, least: isAccused($0) ? 1_000_000 : least, at: calendarSeconds)
        }
        guard let chance = chances.max() else { return false }
        return Int(checkEntropy.nextUInt64() % 1_000_000) < chance
    }

    /// Decides at random whether an untrusted worker's result for a task has to be confirmed.
    mutating func drawTaskCheck(of worker: NodeID) -> TaskCheck {
        guard settings.check != .none else { return .none }
        guard !requiresCheck else { return .required }
        return drawsCheck(of: [worker], least: settings.leastTaskChecksPerMillion)
            ? .ifPossible : .later(rank: checkEntropy.nextUInt64())
    }

    /// Filters the candidates for a request, restricts them to the layers they may run, and adjusts
    /// their claimed speed by their reputation.
    ///
    /// - Parameters:
    ///   - rivals: The untrusted members of the request's other replicas.
    ///   - party: Returns a peer together with its network.
    ///   - isStranger: Returns whether reputation applies to a peer.
    func vet(
        _ candidates: [ChainCandidate], for request: RoutedRequest, rivals: [Party],
        party: (NodeID) -> Party, isStranger: (NodeID) -> Bool
    ) -> [ChainCandidate] {
        let times = candidates.map(\.layerMicroseconds).filter { $0 > 0 }.sorted()
        let medianTime =
            times.isEmpty ? ChainSettings().unknownLayerMicroseconds : times[times.count / 2]
        return candidates.compactMap { candidate in
            let peer = candidate.id
            guard !isTrusted(peer) else { return candidate }
            // A request that began on trusted nodes has no replica to check an untrusted one.
            guard request.outcome != .trusted || !requiresCheck else { return nil }
            // One owner may control a whole network, and return the same wrong result twice.
            let network = rivals.isEmpty ? nil : party(peer).network
            guard !isBanned(peer),
                !rivals.contains(where: { $0.peer == peer || $0.network == network })
            else { return nil }
            var candidate = candidate
            let (held, kept) = (candidate.holding.layers, settings.privateLayerCount)
            let (lower, upper) = (max(held.lower, kept), min(held.upper, request.layerCount - kept))
            guard lower < upper else { return nil }
            candidate.holding.layers = LayerRange(lower, upper)
            return isStranger(peer) ? discounted(candidate, medianTime: medianTime) : candidate
        }
    }

    /// Adjusts a candidate stage's claimed speed and load by its reputation: a newcomer is assumed
    /// to be no faster than the median, and each past fault counts as one active request. Random
    /// jitter breaks near ties. It is fixed for the life of the process, so that a chat stays on
    /// the nodes that have its KV caches.
    private func discounted(_ claim: ChainCandidate, medianTime: Int) -> ChainCandidate {
        var candidate = claim
        if claim.layerMicroseconds == 0 || reputation.isNew(claim.id, at: calendarSeconds) {
            candidate.layerMicroseconds = max(claim.layerMicroseconds, medianTime)
        }
        var jitter = SeededRandom(seed: choiceSeed ^ claim.id.raw.first)
        candidate.layerMicroseconds += jitter.below(candidate.layerMicroseconds / 4 + 1)
        candidate.activeRequestCount += reputation.faultCount(of: claim.id, at: calendarSeconds)
        return candidate
    }
}
