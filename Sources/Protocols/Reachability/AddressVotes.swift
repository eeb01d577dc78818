internal import Identity
internal import Primitives

/// Peers' observations of this node's external address. An address goes into the record once enough
/// peers agree on it (see Protocol.md). Neither one dishonest peer nor many in a single network can
/// change it, and changes are rate limited.
struct AddressVotes: Sendable {
    /// One peer's observation of this node's address.
    private struct Vote: Sendable {
        var address: PeerAddress
        /// The address of the peer that reported this node's external address.
        var origin: PeerAddress
        /// Whether the peer that reported this node's external address reached it there
        /// unsolicited, without hole punching.
        var isCaller: Bool
        var at: Instant
    }

    private var votes = OrderedTable<NodeID, Vote>()
    private var restsUntil = Instant.origin

    /// Records a peer's latest observation of this node's external address as a vote, evicting the
    /// oldest vote if the table is full.
    mutating func add(
        _ address: PeerAddress, by voter: NodeID, from origin: PeerAddress, isCaller: Bool,
        at now: Instant
    ) {
        guard !address.isUnspecified else { return }
        // One vote per network, so that a network cannot evict the others' votes.
        if !origin.isPrivate { votes.removeAll { $1.origin.prefix == origin.prefix } }
        if votes[voter] == nil, votes.count >= Limits.addressVoteCount {
            let oldest = votes.values.reduce(Instant.never) { min($0, $1.at) }
            votes.removeAll { $1.at == oldest }
        }
        votes[voter] = Vote(address: address, origin: origin, isCaller: isCaller, at: now)
    }

    /// Returns a new external address for this node that enough peers have reported, and clearly
    /// more than any other of its IP version; nil if the address changed recently. A report of an
    /// address that is already announced counts as long as the reporting peer's session lasts.
    ///
    /// - Parameter trustsCallers: Whether one unsolicited handshake at an address is enough.
    mutating func takeAgreed(
        beside told: [PeerAddress], trustsCallers: Bool, peers: [NodeID], at now: Instant
    ) -> PeerAddress? {
        let news = votes.values.filter { !told.contains($0.address) }
        guard restsUntil <= now, !news.isEmpty else { return nil }
        votes.removeAll { told.contains($1.address) && !peers.contains($0) }
        let called = news.first { $0.isCaller && trustsCallers }?.address
        guard let address = news.map(\.address).first(where: isAgreed) ?? called else { return nil }
        restsUntil = now + ReachabilitySettings.addressRest
        return address
    }

    private func isAgreed(_ address: PeerAddress) -> Bool {
        let count = count(for: address)
        guard count >= Limits.addressAgreementCount else { return false }
        return votes.values.map(\.address).allSatisfy { rival in
            rival == address || rival.isIPv4 != address.isIPv4
                || 3 * count >= 4 * self.count(for: rival)
        }
    }

    /// The number of peers that see this node at a given external address. Each public network
    /// counts once, since it may have a single owner (libp2p does the same). On private networks
    /// each peer counts.
    func count(for address: PeerAddress) -> Int {
        let origins = votes.values.filter { $0.address == address }.map(\.origin)
        let networks = Set(origins.filter { !$0.isPrivate }.map(\.prefix))
        return networks.count + origins.count { $0.isPrivate }
    }
}
