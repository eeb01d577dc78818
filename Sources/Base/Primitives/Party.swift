/// A peer and its network: the unit among which a node shares its resources fairly. Node IDs are
/// nearly free, so all peers in one /24 or /48 get a single share.
public struct Party: Hashable, Comparable, Sendable {
    public let network: UInt64
    public let peer: NodeID
    /// Whether the peer is on this computer. It is the same party either way.
    public let isLoopback: Bool

    /// Assigns a peer to its /24 or /48 for fair sharing of a node's resources. A peer on loopback
    /// or a private network counts as a network of its own.
    public init(_ peer: NodeID, at address: PeerAddress? = nil) {
        self.peer = peer
        isLoopback = address?.isLoopback == true
        network = address.flatMap { $0.isPrivate ? nil : $0.prefix } ?? peer.raw.first
    }

    /// Whether the peer has a public IP address, as opposed to a private, loopback or unknown one.
    public var isPublic: Bool { network != peer.raw.first }

    public static func == (left: Party, right: Party) -> Bool {
        left.network == right.network && left.peer == right.peer
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(peer) }

    public static func < (left: Party, right: Party) -> Bool {
        left.network != right.network ? left.network < right.network : left.peer < right.peer
    }

    /// Chooses the peer to evict, by max-min fairness, when this peer wants request slots or buffer
    /// space that has run out: the heaviest user in the heaviest network, or else in this peer's
    /// own network. Returns nil if no one holds more than this peer would after receiving
    /// `wanting`.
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
