import CLinux
package import Discovery
public import Platform
public import Primitives

extension bored_interface {
    /// This machine's interface addresses, in this order: the source addresses for internet
    /// traffic, interfaces with a default route, other interfaces, IPv6 link-local addresses,
    /// bridges to local containers and VMs, and loopback.
    static func all() throws(SystemError) -> [Self] {
        var list = [Self](repeating: Self(), count: Limits.interfaceAddressCount)
        // The array's capacity is passed with it.
        let count = try checked(unsafe bored_interfaces(&list, CInt(list.count)), "getifaddrs")
        return list.prefix(Int(count)).sorted { $0.kind < $1.kind }
    }

    var host: PeerAddress { PeerAddress(address) }
}

/// This machine's interface addresses with `port`, starting with the source addresses for internet
/// traffic. IPv6 link-local ones are included only if no interface but a bridge has a better one.
public func interfaceAddresses(port: UInt16) throws(SystemError) -> [PeerAddress] {
    let all = try bored_interface.all()
    let needsLinkLocal = !all.contains { $0.kind < bored_interface_link_local }
    return all.filter { needsLinkLocal || !$0.host.isIPv6LinkLocal }
        .map { PeerAddress(high: $0.host.high, low: $0.host.low, port: port) }
}

/// This machine's addresses on shared links, such as a LAN, with their subnets.
package func localSubnets() -> [LinkAddress] { Link.all().flatMap(\.addresses) }

/// Whether this machine has a route to the IPv6 internet, and none to the IPv4 internet.
func hasOnlyIPv6Uplink() -> Bool { bored_has_uplink(1) == 0 && bored_has_uplink(0) != 0 }

/// The addresses at which peers can reach a socket: its bound address or, for a wildcard socket,
/// the interface addresses, most promising first.
package func reachableAddresses(of bound: PeerAddress) -> [PeerAddress] {
    guard bound.isWildcard else { return [bound] }
    let own = ((try? interfaceAddresses(port: bound.port)) ?? []).filter {
        $0.isIPv4 || !bound.isIPv4
    }
    let outward = own.filter { !$0.isLoopback }
    return outward.isEmpty ? own : outward
}

/// Detects changes to this machine's addresses or uplink, such as a different Wi-Fi network, a new
/// lease, a VPN or failover to a mobile modem.
package struct InterfaceWatch: ~Copyable {
    /// A netlink socket that becomes readable when this machine's network configuration changes
    /// (rtnetlink(7)).
    let descriptor: Descriptor
    private let bound: PeerAddress
    private var known: [PeerAddress]
    /// When to read this machine's interface addresses next: right after a network change, and
    /// again once the new routes are in place.
    package private(set) var nextLook = Instant.never
    private var looksLeft = 0

    /// Starts watching the addresses at which `socket` is reachable.
    package init(_ socket: borrowing DatagramSocket) throws(SystemError) {
        descriptor = try Descriptor(bored_interfaces_watch(), "netlink")
        bound = socket.address
        known = reachableAddresses(of: bound)
    }

    /// Drains the netlink socket and, if the network configuration changed, schedules a check of
    /// this machine's addresses.
    package mutating func wake(at now: Instant) {
        guard bored_interfaces_changed(descriptor.number) != 0 else { return }
        nextLook = now
        looksLeft = 2
    }

    /// Rereads the addresses at which peers can reach the node's socket after a network change; nil
    /// if they are unchanged or no check is due.
    package mutating func look(at now: Instant) -> [PeerAddress]? {
        guard nextLook <= now else { return nil }
        looksLeft -= 1
        nextLook = looksLeft > 0 ? now + .seconds(1) : .never
        let found = reachableAddresses(of: bound)
        guard found != known else { return nil }
        known = found
        return found
    }
}

/// This machine's IPv4 addresses for a device on the same network. Those of VPNs come last.
public func localNetworkAddresses(port: UInt16) -> [PeerAddress] {
    let all = ((try? bored_interface.all()) ?? []).filter { $0.host.isIPv4 && !$0.host.isLoopback }
    return (all.filter { $0.is_shared != 0 } + all.filter { $0.is_shared == 0 })
        .prefix(Limits.linkAddressCount).map {
            PeerAddress(high: $0.host.high, low: $0.host.low, port: port)
        }
}
