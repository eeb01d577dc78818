internal import Primitives

/// An iterative search of the mainline DHT for the nodes that store an info hash.
struct MainlineLookup: Sendable {
    /// A node that takes announcements.
    struct Storer: Sendable {
        var address: PeerAddress
        var token: [UInt8]
        var seenAddress: PeerAddress?
    }

    private struct Candidate: Sendable {
        var address: PeerAddress
        var distance: [UInt8]
        var hasSecureID: Bool
        var storer: Storer?
    }

    private let infoHash: [UInt8]
    /// The starting points, whose IDs are unknown.
    private let seeds: [PeerAddress]
    /// The nodes that have not failed, the closest first.
    private var candidates: [Candidate] = []
    private var asked: [PeerAddress] = []
    private var silentDistances: [[UInt8]] = []

    init(of infoHash: [UInt8], from seeds: [PeerAddress]) {
        (self.infoHash, self.seeds) = (infoHash, seeds)
    }

    /// The closest nodes, and the closest ones with secure IDs, which impostors can't displace.
    private var closest: [Candidate] {
        var secureCount = 0
        return candidates.enumerated().filter { rank, candidate in
            if candidate.hasSecureID { secureCount += 1 }
            return rank < RendezvousSettings.closestCount
                || candidate.hasSecureID && secureCount <= RendezvousSettings.secureCount
        }.map(\.element)
    }

    /// The nodes to announce to, once the search has ended.
    mutating func finish() -> [Storer] {
        candidates.removeAll { $0.storer == nil }
        return closest.compactMap(\.storer)
    }

    /// Whether timeouts have ended a finished search far from the hash, as they do when this node's
    /// own connection drops out.
    var fellShort: Bool {
        guard let nearest = candidates.first?.distance else { return true }
        return silentDistances.count { $0.lexicographicallyPrecedes(nearest) }
            >= RendezvousSettings.shortfallCount
    }

    /// The next node to ask. The search has ended if there is none and no reply is awaited.
    mutating func next() -> PeerAddress? {
        guard asked.count < Limits.mainlineLookupQueryCount,
            let address = (closest.map(\.address) + seeds).first(where: { !asked.contains($0) })
        else { return nil }
        asked.append(address)
        return address
    }

    /// - Parameter reply: Nil if the query has timed out.
    mutating func take(_ reply: MainlineReply?, from address: PeerAddress) {
        if reply == nil {
            silentDistances += candidates.filter { $0.address == address }.map(\.distance)
        }
        candidates.removeAll { $0.address == address }
        guard let reply else { return }
        if let token = reply.token {
            add(
                MainlineNode(id: reply.id, address: address),
                Storer(address: address, token: token, seenAddress: reply.seenAddress))
        }
        // One node per network, so that one operator can neither fill the list nor be flooded.
        for node in reply.nodes
        where !(asked + candidates.map(\.address)).contains(where: {
            $0.prefix == node.address.prefix
        }) { add(node, nil) }
    }

    private mutating func add(_ node: MainlineNode, _ storer: Storer?) {
        let distance = zip(node.id, infoHash).map { $0 ^ $1 }
        let rank = candidates.firstIndex { distance.lexicographicallyPrecedes($0.distance) }
        candidates.insert(
            Candidate(
                address: node.address, distance: distance, hasSecureID: node.hasSecureID,
                storer: storer), at: rank ?? candidates.count)
    }
}
