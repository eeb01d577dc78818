/// Who is charged for something: a peer, and its network. Ids cost next to nothing, so all peers of
/// one /24 or /48 together get one share.
public struct Party: Hashable, Comparable, Sendable {
    public let network: UInt64
    public let peer: NodeID

    /// On this computer and in private networks each peer stands for itself.
    public init(_ peer: NodeID, at address: PeerAddress? = nil) {
        self.peer = peer
        network = address.flatMap { $0.isPrivate ? nil : $0.prefix } ?? peer.raw.first
    }

    /// Whether it is outside of private networks.
    public var isPublic: Bool { network != peer.raw.first }

    public static func < (left: Party, right: Party) -> Bool {
        left.network != right.network ? left.network < right.network : left.peer < right.peer
    }

    /// Who gives way where something is short, be it places or bytes (max-min fairness): the peer
    /// that has most in the network that has most, or else in this party's own. Nil where nobody
    /// has more than this party would have with what it wants.
    public func greedier(among claims: [(party: Party, amount: Int)], wanting: Int) -> Party? {
        let networks = Self.sums(claims.map { ($0.party.network, $0.amount) })
        let richest = Self.most(networks, above: (networks[network] ?? 0) + wanting)
        let peers = Self.sums(claims.filter { $0.party.network == richest ?? network })
        return Self.most(peers, above: richest == nil ? (peers[self] ?? 0) + wanting : 0)
    }

    private static func sums<Key>(_ amounts: [(Key, Int)]) -> OrderedTable<Key, Int> {
        var sums = OrderedTable<Key, Int>()
        for (key, amount) in amounts { sums[key] = (sums[key] ?? 0) + amount }
        return sums
    }

    private static func most<Key>(_ sums: OrderedTable<Key, Int>, above floor: Int) -> Key? {
        zip(sums.keys, sums.values).filter { $0.1 > floor }.max { $0.1 < $1.1 }?.0
    }
}
