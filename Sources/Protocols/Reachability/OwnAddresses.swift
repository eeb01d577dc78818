internal import Primitives

/// Selects the addresses that this node announces in its record (see Protocol.md).
///
/// A machine may have more addresses than a record holds, and many may be useless, such as those of
/// container networks or of a VPN without other nodes. Addresses configured by the owner come
/// first, then external ones, then local ones at which a peer has seen this node.
struct OwnAddresses: Sendable {
    /// The addresses configured by the owner, such as a published or forwarded port.
    private let advertised: [PeerAddress]
    /// The addresses of the machine's interfaces, most likely first.
    private var local: [PeerAddress]
    /// The local addresses at which peers see this node, in order of discovery.
    private var met: [PeerAddress] = []
    /// The external NAT addresses on which peers agree, newest first.
    private var outside: [PeerAddress] = []
    /// The external address of the port mapping that the router has granted.
    private(set) var mapped: PeerAddress?

    init(local: [PeerAddress], advertised: [PeerAddress]) {
        self.local = local
        self.advertised = advertised
    }

    /// The addresses for the record, in priority order.
    var told: [PeerAddress] {
        var networks: Set<UInt64> = []
        // List one address per network first, since IPv6 gives an interface several.
        let first = local.filter { networks.insert($0.prefix).inserted }
        var told: [PeerAddress] = []
        let routers = [mapped].compactMap { $0 } + outside
        for address in advertised + routers + met + first + local where !told.contains(address) {
            told.append(address)
        }
        return Array(told.prefix(Limits.recordAddressCount))
    }

    func isLocal(_ address: PeerAddress) -> Bool { local.contains(address) }

    /// Whether peers' observations are used. Addresses configured by the owner take precedence.
    var listensToPeers: Bool { advertised.isEmpty }

    /// Records that a peer sees this node at one of its local addresses.
    mutating func meet(at address: PeerAddress) {
        if isLocal(address), !met.contains(address) { met.append(address) }
    }

    /// Adds an external address on which peers agree. Of the earlier ones, the best supported is
    /// kept.
    mutating func learn(_ address: PeerAddress, witnessCount: (PeerAddress) -> Int) {
        let earlier = outside.sorted { witnessCount($0) > witnessCount($1) }
        outside = [address] + earlier.prefix(Limits.outsideAddressCount - 1)
    }

    /// Whether any external address is known.
    var hasOutside: Bool { mapped != nil || !outside.isEmpty }

    /// Sets or clears the router's port mapping.
    mutating func map(to address: PeerAddress?) { mapped = address }

    /// Updates the local addresses. Returns true if the first one changed, which means that the
    /// machine is in another network and its external addresses are no longer valid.
    mutating func change(to addresses: [PeerAddress]) -> Bool {
        let hasMoved = addresses.first != local.first
        local = addresses
        met.removeAll { !addresses.contains($0) }
        if hasMoved { (outside, mapped) = ([], nil) }
        return hasMoved
    }
}
