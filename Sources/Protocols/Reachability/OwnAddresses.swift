internal import Primitives

/// Selects the addresses that this node announces in its record (see Protocol.md).
///
/// A machine may have more addresses than a record holds, and many may be useless, such as those of
/// container networks or of a VPN without other nodes. Addresses configured by the owner come
/// first, then external ones, then local ones at which a peer has seen this node.
struct OwnAddresses: Sendable {
    /// The addresses that the node's owner configured it to advertise, such as a published or
    /// forwarded port.
    private let advertised: [PeerAddress]
    /// The addresses of the machine's network interfaces, the most likely to be reachable first.
    private var local: [PeerAddress]
    /// The local addresses at which peers see this node, in order of discovery.
    private var met: [PeerAddress] = []
    /// This node's external NAT addresses on which peers' observations agree, newest first.
    private var outside: [PeerAddress] = []
    /// The external address of the port mapping that the router has granted.
    private(set) var mapped: PeerAddress?
    /// The address at which the host of this node's virtual machine forwards its port.
    var host: PeerAddress?

    init(local: [PeerAddress], advertised: [PeerAddress]) {
        self.local = local
        self.advertised = advertised
    }

    /// The addresses that this node announces in its signed record, in priority order.
    var told: [PeerAddress] {
        var networks: Set<UInt64> = []
        // List one address per network first, since IPv6 gives an interface several.
        let first = local.filter { networks.insert($0.prefix).inserted }
        var told: [PeerAddress] = []
        let routers = [host, mapped].compactMap { $0 } + outside
        for address in advertised + routers + met + first + local where !told.contains(address) {
            told.append(address)
        }
        return Array(told.prefix(Limits.recordAddressCount))
    }

    var forwarded: PeerAddress? {
        (advertised + [mapped].compactMap { $0 }).first { $0.isIPv4 && !$0.isPrivate }
    }

    func isLocal(_ address: PeerAddress) -> Bool { local.contains(address) }

    /// Whether a peer on a private network, which sees this node at `address`, is beyond a NAT. A
    /// peer in this node's own subnet is not, although its port proxy may make it seem so.
    func isTranslated(to address: PeerAddress, seenFrom origin: PeerAddress) -> Bool {
        origin.isPrivate && origin.isIPv4 && !origin.isLoopback && address != host
            && !advertised.contains(address) && !isLocal(address)
            && !local.contains { $0.prefix == origin.prefix }
    }

    func isOnThisHost(_ address: PeerAddress) -> Bool {
        address.isLoopback || local.contains { $0.hasSameHost(as: address) }
    }

    /// Whether peers' observations of this node's external address are used. They are not if the
    /// owner has configured addresses to advertise.
    var listensToPeers: Bool { advertised.isEmpty }

    /// Records that a peer sees this node at one of its local addresses.
    mutating func meet(at address: PeerAddress) {
        if isLocal(address), !met.contains(address) { met.append(address) }
    }

    /// Adds an external address of this node on which peers agree. Of the earlier external
    /// addresses, the one that the most peers report is kept.
    mutating func learn(_ address: PeerAddress, witnessCount: (PeerAddress) -> Int) {
        let earlier = outside.sorted { witnessCount($0) > witnessCount($1) }
        outside = [address] + earlier.prefix(Limits.outsideAddressCount - 1)
    }

    /// Whether this node knows an external address of its own, from a port mapping or from peers'
    /// observations.
    var hasOutside: Bool { mapped != nil || !outside.isEmpty }

    /// Records the external address of the port mapping that the router granted to this node, or
    /// nil if there is none any more.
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
