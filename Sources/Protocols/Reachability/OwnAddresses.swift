internal import Primitives

/// Where peers reach this node: what goes into its record (Protocol.md, "Own address").
///
/// A machine may have more addresses than a record holds, and most of them may lead nowhere: those
/// of containers' networks, or of a VPN that nobody else is in. What the owner says comes first,
/// then what several peers agree on, then those of the machine at which any peer was met.
struct OwnAddresses: Sendable {
    /// By the owner: a published or forwarded port.
    private let advertised: [PeerAddress]
    /// Of the machine's interfaces, the likeliest first.
    private var local: [PeerAddress]
    /// Those of `local` at which peers see this node, in the order in which that was learnt.
    private var met: [PeerAddress] = []
    /// None of the machine's, but peers agree on them: outside of a router. Newest first.
    private var outside: [PeerAddress] = []
    /// What the router forwards, as it was asked to.
    private(set) var mapped: PeerAddress?

    init(local: [PeerAddress], advertised: [PeerAddress]) {
        self.local = local
        self.advertised = advertised
    }

    /// What the record says.
    var told: [PeerAddress] {
        var networks: Set<UInt64> = []
        // One of each network, and then the others: IPv6 gives an interface several.
        let first = local.filter { networks.insert($0.prefix).inserted }
        var told: [PeerAddress] = []
        let routers = [mapped].compactMap { $0 } + outside
        for address in advertised + routers + met + first + local where !told.contains(address) {
            told.append(address)
        }
        return Array(told.prefix(Limits.recordAddressCount))
    }

    func isLocal(_ address: PeerAddress) -> Bool { local.contains(address) }

    /// Whether peers may add what they agree on: an owner who says an address knows better.
    var listensToPeers: Bool { advertised.isEmpty }

    /// A peer sees this node at one of its machine's addresses.
    mutating func meet(at address: PeerAddress) {
        if isLocal(address), !met.contains(address) { met.append(address) }
    }

    /// Peers agree on an address outside. The earlier one with most sessions stays.
    mutating func learn(_ address: PeerAddress, witnessCount: (PeerAddress) -> Int) {
        let earlier = outside.sorted { witnessCount($0) > witnessCount($1) }
        outside = [address] + earlier.prefix(Limits.outsideAddressCount - 1)
    }

    /// Whether something is known of an address outside of this machine's network.
    var hasOutside: Bool { mapped != nil || !outside.isEmpty }

    /// The router forwards an address to this node, or no longer does.
    mutating func map(to address: PeerAddress?) { mapped = address }

    /// The machine has other addresses. True where its first one is new: it is in another network,
    /// and what peers saw before is no longer so.
    mutating func change(to addresses: [PeerAddress]) -> Bool {
        let hasMoved = addresses.first != local.first
        local = addresses
        met.removeAll { !addresses.contains($0) }
        if hasMoved { (outside, mapped) = ([], nil) }
        return hasMoved
    }
}
