internal import Identity
internal import Primitives

/// What peers say of our address. One that enough of them agree on goes into our record
/// (Protocol.md, "Own address"); a single liar moves nothing, nor do many in one network, and
/// nobody moves it often.
struct AddressVotes: Sendable {
    private struct Vote: Sendable {
        var address: PeerAddress
        /// Where the voter is.
        var origin: PeerAddress
        /// It has called this node there, which this node could not have prepared.
        var isCaller: Bool
        var at: Instant
    }

    private var votes = OrderedTable<NodeID, Vote>()
    private var restsUntil = Instant.origin

    /// The last word of each peer counts; at the limit the oldest vote makes room.
    mutating func add(
        _ address: PeerAddress, by voter: NodeID, from origin: PeerAddress, isCaller: Bool,
        at now: Instant
    ) {
        guard !address.isUnspecified else { return }
        // One network can't push the others' votes out.
        if !origin.isPrivate { votes.removeAll { $1.origin.prefix == origin.prefix } }
        if votes[voter] == nil, votes.count >= Limits.addressVoteCount {
            let oldest = votes.values.reduce(Instant.never) { min($0, $1.at) }
            votes.removeAll { $1.at == oldest }
        }
        votes[voter] = Vote(address: address, origin: origin, isCaller: isCaller, at: now)
    }

    /// A new address that enough agree on, and clearly more than on any other of its family; none
    /// so soon after another. A vote for a told address counts while its voter's session lives.
    ///
    /// - Parameter trustsCallers: whether one who has called this node there is enough.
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

    /// One owner may have all of a public network (libp2p counts observers likewise); in private
    /// ones peers are told apart by their ids alone.
    func count(for address: PeerAddress) -> Int {
        let origins = votes.values.filter { $0.address == address }.map(\.origin)
        let networks = Set(origins.filter { !$0.isPrivate }.map(\.prefix))
        return networks.count + origins.count { $0.isPrivate }
    }
}
