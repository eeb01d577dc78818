import CLinux
public import Platform
public import Primitives

/// The addresses of this machine's interfaces, with `port`: first the source addresses of packets
/// to the internet, then those with a default route, others, bridges to the machine's own guests,
/// and loopback.
public func interfaceAddresses(port: UInt16) throws(SystemError) -> [PeerAddress] {
    var list = [bored_address](repeating: bored_address(), count: Limits.interfaceAddressCount)
    var kinds = [UInt8](repeating: 0, count: list.count)
    // The capacity is passed beside the arrays.
    let count = try checked(
        unsafe bored_interfaces(port, &list, &kinds, CInt(list.count)), "getifaddrs")
    return zip(kinds, list.map(PeerAddress.init)).prefix(Int(count)).enumerated()
        .sorted { ($0.element.0, $0.offset) < ($1.element.0, $1.offset) }
        .map(\.element.1)
}

/// Whether this machine has a route to the IPv6 internet, and none to the IPv4 internet.
func hasOnlyIPv6Uplink() -> Bool { bored_has_uplink(1) == 0 && bored_has_uplink(0) != 0 }

/// The addresses at which peers can reach a socket: its own, or, if it is bound to every address,
/// those of the interfaces, the likeliest first.
package func reachableAddresses(of bound: PeerAddress) -> [PeerAddress] {
    guard bound.isWildcard else { return [bound] }
    let own = ((try? interfaceAddresses(port: bound.port)) ?? []).filter {
        $0.isIPv4 || !bound.isIPv4
    }
    let outward = own.filter { !$0.isLoopback }
    return outward.isEmpty ? own : outward
}

/// Reports when this machine's addresses or its uplink change: another Wi-Fi, a new lease, a VPN,
/// failover to a mobile modem.
package struct InterfaceWatch: ~Copyable {
    /// Readable when something has changed (rtnetlink(7)).
    let descriptor: Descriptor
    private let bound: PeerAddress
    private var known: [PeerAddress]
    /// When to look: at a change, and once more when its routes are there, too.
    package private(set) var nextLook = Instant.never
    private var looksLeft = 0

    /// - Parameter socket: whose addresses are meant.
    package init(_ socket: borrowing DatagramSocket) throws(SystemError) {
        descriptor = try Descriptor(bored_interfaces_watch(), "netlink")
        bound = socket.address
        known = reachableAddresses(of: bound)
    }

    /// Something has changed.
    package mutating func wake(at now: Instant) {
        guard bored_interfaces_changed(descriptor.number) != 0 else { return }
        nextLook = now
        looksLeft = 2
    }

    /// Where peers reach the socket from now on; nil where that is as before.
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
