internal import Identity
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Whom this node lets compute for it, and how far it believes them.
extension Node {
    /// What outlives a process goes by the calendar: seconds since 1970.
    public mutating func setCalendar(seconds: UInt64, at now: Instant, into outbox: inout Outbox) {
        guard seconds != calendarSeconds else { return }
        calendarSeconds = seconds
        sessions.setCalendar(seconds: seconds, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    func isTrusted(_ peer: NodeID) -> Bool { peer == id || settings.trust.trusted.contains(peer) }

    /// Whether a peer is checked, and chosen by what is remembered of it.
    func isStranger(_ peer: NodeID) -> Bool {
        guard !isTrusted(peer) else { return false }
        if settings.trust.check == .spot || settings.trust.check == .twice { return true }
        guard let address = sessions.directAddress(of: peer) else {
            return sessions.hasMetStrangers
        }
        // With IPv6 the computers of a home have public addresses.
        return !address.isPrivate
            && (address.isIPv4 || !record.addresses.contains { $0.high == address.high })
    }

    /// A peer and its network, as far as that is known before it is met.
    func party(of peer: NodeID) -> Party {
        let told = knownRecord(of: peer)?.addresses.first
        return Party(peer, at: sessions.address(of: peer) ?? told)
    }

    mutating func remember(_ conduct: Reputation.Conduct, of peers: [NodeID]) {
        for peer in peers { reputation.note(conduct, of: peer, at: calendarSeconds) }
        if !peers.isEmpty { emit(.keepReputation(reputation)) }
    }

    /// Whether a request with these nodes is checked: as often as the least known one has to be.
    mutating func drawsCheck(of peers: [NodeID]) -> Bool {
        let trust = settings.trust
        guard trust.check == .spot || trust.check == .strangers else {
            return trust.check == .twice
        }
        let chances = peers.filter { isStranger($0) }.map {
            reputation.checksPerMillion(
                of: $0, least: trust.leastChecksPerMillion, at: calendarSeconds)
        }
        guard let chance = chances.max() else { return false }
        return Int(checkEntropy.nextUInt64() % 1_000_000) < chance
    }

    /// The candidates that may have a part in a request, with the layers that they may run and the
    /// speed that is believed of them.
    func vetted(_ candidates: [ChainCandidate], for request: RoutedRequest) -> [ChainCandidate] {
        let rivals = rivals(ofLane: request.id)
        let times = candidates.map(\.layerMicroseconds).filter { $0 > 0 }.sorted()
        let usualTime =
            times.isEmpty ? ChainSettings().unknownLayerMicroseconds : times[times.count / 2]
        return candidates.compactMap { candidate in
            let peer = candidate.id
            guard !isTrusted(peer) else { return candidate }
            // It has no second chain that would check a stranger.
            guard request.outcome != .trusted || settings.trust.check != .twice else { return nil }
            // One owner may have all of a network, and tell one lie twice.
            let network = rivals.isEmpty ? nil : party(of: peer).network
            guard !reputation.isShunned(peer, at: calendarSeconds),
                !rivals.contains(where: { $0.peer == peer || $0.network == network })
            else { return nil }
            var candidate = candidate
            let (held, kept) = (candidate.holding.layers, settings.trust.privateLayerCount)
            let (lower, upper) = (max(held.lower, kept), min(held.upper, request.layerCount - kept))
            guard lower < upper else { return nil }
            candidate.holding.layers = LayerRange(lower, upper)
            return isStranger(peer) ? believed(candidate, usualTime: usualTime) : candidate
        }
    }

    /// A newcomer is taken for no faster than the usual node, and each fault counts like a request
    /// that it serves. Between nearly equal ones chance decides, once for each process: a chat then
    /// stays with the nodes that have its KV caches.
    private func believed(_ told: ChainCandidate, usualTime: Int) -> ChainCandidate {
        var candidate = told
        if told.layerMicroseconds == 0 || reputation.isNew(told.id, at: calendarSeconds) {
            candidate.layerMicroseconds = max(told.layerMicroseconds, usualTime)
        }
        var chance = SeededRandom(seed: choiceSeed ^ told.id.raw.first)
        candidate.layerMicroseconds += chance.below(candidate.layerMicroseconds / 4 + 1)
        candidate.activeRequestCount += reputation.faultCount(of: told.id, at: calendarSeconds)
        return candidate
    }
}
