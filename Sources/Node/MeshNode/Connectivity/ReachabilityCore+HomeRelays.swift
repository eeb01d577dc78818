internal import Primitives
internal import Reachability
internal import Sessions

/// Chooses a node's home relays among its peers, and holds the NAT's mappings to them open.
extension ReachabilityCore {
    mutating func chooseAnchors(among peers: [DirectPeer], isInFleet: Bool, isMetered: Bool) {
        func candidates(_ isAble: (DirectPeer) -> Bool) -> [RelayCandidate] {
            peers.filter(isAble).map {
                RelayCandidate($0.record, at: $0.address, isLink: $0.isGossipLink)
            }
        }
        chooseAnchors(
            among: candidates(\.canBeHomeRelay),
            neighbors: isInFleet ? candidates(\.canBeLocalRelay) : [],
            count: isMetered ? NodeSettings.meteredAnchorCount : Limits.anchorCount)
    }

    /// Contacts the home relays that have been silent for long, or all if the node is cut off.
    func sendKeepAlives(
        over sessions: borrowing SessionCore, isCutOff: Bool, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        for anchor in anchorIDs {
            let silence = now.since(sessions.heardAt(from: anchor) ?? now)
            if isCutOff || silence >= keepAliveInterval { outgoing.send(.keepAlive, to: anchor) }
        }
    }

    mutating func probeShortTimeout(
        over sessions: borrowing SessionCore, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let anchor = shortTimeout.anchor ?? anchorIDs.first,
            let wait = shortTimeout.advance(
                anchor: anchor, heardAt: sessions.heardAt(from: anchor),
                longestSilence: sessions.longestSilence(before: anchor), at: now)
        else { return }
        outgoing.send(.askKnock(seconds: UInt8(wait.seconds)), to: anchor)
    }

    /// Measures how long this node's NAT keeps an idle mapping, by asking a silent peer to send a
    /// packet after a delay.
    mutating func measureMappingLife(
        over sessions: borrowing SessionCore, with peers: [DirectPeer], random: inout SeededRandom,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        if let helper = mappingLife.helper {
            mappingLife.look(
                heardAt: sessions.heardAt(from: helper),
                silence: sessions.longestSilence(before: helper), at: now)
        }
        guard mappingLife.wantsTrial(at: now) else { return }
        let anchors = anchorIDs
        let spare = peers.filter { $0.canTimeMapping(homeRelays: anchors, at: now) }
        guard !spare.isEmpty else { return }
        let helper = spare[random.below(spare.count)].id
        let wait = mappingLife.begin(with: helper, at: now)
        outgoing.send(.askKnock(seconds: UInt8(wait.seconds)), to: helper)
    }
}

extension MessageQueue {
    mutating func send(_ message: ChannelMessage, to peer: NodeID) {
        send(message.encoded, to: peer, priority: .control)
    }
}
