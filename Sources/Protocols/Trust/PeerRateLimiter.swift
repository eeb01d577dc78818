public import Primitives
public import Wire

/// What questions have cost this node lately: an account for each peer, one for each network and
/// one for all. Who has overdrawn is not answered.
public struct PeerRateLimiter: Sendable {
    /// The accounts of one resource. Amounts are kept as the time that it takes to earn them.
    private struct Resource: Sendable {
        let perSecond: (peer: Int, network: Int, all: Int)
        var peers = RateLimits<NodeID>(limit: Limits.accountCount)
        var networks = RateLimits<UInt64>(limit: Limits.accountCount)
        var allSpentUntil = Instant.origin

        func admits(_ party: Party, at now: Instant) -> Bool {
            let (debt, burst) = (networks.debt(of: party.network, at: now), Limits.accountBurst)
            // The second half of everybody's credit is for those who have asked little.
            let common = debt < burst / 16 ? burst : burst / 2
            return peers.debt(of: party.peer, at: now) < burst && debt < burst
                && allSpentUntil.since(now) < common
        }

        mutating func charge(_ amount: Int, to party: Party, at now: Instant) {
            let time = Interval.seconds(amount)
            peers.charge(time / perSecond.peer, to: party.peer, at: now)
            networks.charge(time / perSecond.network, to: party.network, at: now)
            allSpentUntil = max(allSpentUntil, now) + time / perSecond.all
        }
    }

    private var work = Resource(perSecond: Limits.workMicroseconds)
    private var answers = Resource(perSecond: Limits.answerByteCounts)

    public init() {}

    /// Whether a message is read; then its work is charged.
    public mutating func admits(
        _ kind: MessageKind, byteCount: Int, from party: Party, at now: Instant
    ) -> Bool {
        guard let cost = kind.workMicroseconds(byteCount: byteCount) else { return true }
        guard work.admits(party, at: now), !kind.hasLongAnswer || answers.admits(party, at: now)
        else { return false }
        work.charge(cost, to: party, at: now)
        return true
    }

    /// What was sent because of a message.
    public mutating func answered(
        _ kind: MessageKind, byteCount: Int, to party: Party, at now: Instant
    ) {
        if kind.hasLongAnswer { answers.charge(byteCount, to: party, at: now) }
    }
}

extension MessageKind {
    /// What reading it costs; nil for answers, and for the steps of requests, which have a place.
    fileprivate func workMicroseconds(byteCount: Int) -> Int? {
        switch self {
        case .findNodes, .findAds, .askStates, .askManifest, .askChunkList, .askChunk,
            .layersWanted, .openChannel:
            30
        // They have a signature in every 150 bytes or so, and one takes some 70 µs to verify.
        case .openStage, .relinkStage, .putAd, .join, .forwardJoin, .neighbor, .shuffle, .states,
            .channelOpened:
            30 + byteCount / 2
        case .revocations: 100 + byteCount / 100
        default: nil
        }
    }

    fileprivate var hasLongAnswer: Bool {
        self == .findNodes || self == .findAds || self == .askStates || self == .askManifest
    }
}
