/// How near a peer's address is to this computer, from the nearest to the farthest. Each caller
/// draws its own line around the local network, because it risks something else by a mistake.
public enum Proximity: Comparable, Sendable {
    case computer, privateNetwork
    /// The same IPv6 /64. With IPv6, the computers of a home have public addresses.
    case link
    /// The same public IPv4 /24: an office's network, or a data center's with strangers in it.
    case subnet
    /// The same IPv6 /48.
    case site
    case internet

    /// - Parameter own: This computer's addresses. Without them, no public address is near.
    public init(of address: PeerAddress, from own: [PeerAddress] = []) {
        self =
            if address.isPrivate {
                address.isLoopback ? .computer : .privateNetwork
            } else if !own.contains(where: { $0.prefix == address.prefix }) {
                .internet
            } else if address.isIPv4 {
                .subnet
            } else {
                own.contains { $0.high == address.high } ? .link : .site
            }
    }
}
