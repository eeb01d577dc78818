import Discovery
import Primitives

extension LocalNetwork {
    /// Why computers on the local network may not find or reach this one. The texts contain no
    /// names or addresses.
    public enum Problem: Hashable, Sendable {
        case noNetwork, notListening, noMulticast, portTaken, firewall
        case otherSubnet, noConnection, tooManyNetworks

        public var sentence: String {
            switch self {
            case .noNetwork: "This computer has no address on a local network."
            case .notListening: "The node does not listen on any address of a local network."
            case .noMulticast: "Multicast is turned off on this computer's network interface."
            case .portTaken:
                "The node cannot listen on UDP port 5353 (mDNS), so it can find other computers, "
                    + "but they cannot find it."
            case .firewall: "A firewall or VPN on this computer blocks local discovery (mDNS)."
            case .otherSubnet: "A node was found in another subnet, and cannot be reached."
            case .noConnection: "A node was found on the local network, but has not connected."
            case .tooManyNetworks:
                "Only \(Limits.localLinkCount) of this computer's networks are searched for nodes."
            }
        }

        public var remedy: String {
            switch self {
            case .noNetwork:
                "Connect it by cable or Wi-Fi. Without a router, set the connection to link-local. "
                    + "Over a VPN, use an invite code."
            case .notListening: "Remove the node's --listen option, or use an invite code."
            case .noMulticast:
                "Run sudo ip link set INTERFACE multicast on, or use an invite code."
            case .portTaken:
                "See which program has the port with sudo ss -ulpn sport = 5353. If it is Avahi, "
                    + "set disallow-other-stacks=no in avahi-daemon.conf. If none has, raise the "
                    + "sysctl net.ipv4.igmp_max_memberships."
            case .firewall:
                "Allow UDP port 5353 in both directions, or local network access in the VPN."
            case .otherSubnet: "Put both computers in one subnet, or turn on IPv6 on both."
            case .noConnection:
                "Allow the node's UDP port (7777 by default) in both computers' firewalls and "
                    + "VPNs, and turn off client isolation in the router. In a fleet, check that "
                    + "both are members."
            case .tooManyNetworks: "Give the local network a default route, or use an invite code."
            }
        }

        /// Diagnoses the first of `links`, since a working bridge to containers is of no use to
        /// other computers.
        ///
        /// - Parameter unreached: The nodes that were found, but have not connected.
        static func find(
            links: [Link], sockets: [LinkSocket], unreached: [PeerAddress]
        ) -> Problem? {
            guard let main = links.first else {
                return Link.all().isEmpty ? .noNetwork : .notListening
            }
            guard main.hasMulticast else { return .noMulticast }
            if main.isBlocked(sockets) { return .firewall }
            if !unreached.isEmpty {
                let isOnLink = links.flatMap(\.addresses).contains {
                    unreached.contains(where: $0.reaches)
                }
                return isOnLink ? .noConnection : .otherSubnet
            }
            guard sockets.contains(where: { $0.link == main && $0.isMember }) else {
                return .portTaken
            }
            let equalCount = links.count { $0.hasMulticast && $0.rank == main.rank }
            return equalCount > Limits.localLinkCount ? .tooManyNetworks : nil
        }
    }
}

extension Link {
    /// Whether a firewall blocks one of this link's sockets, and no other is known to work.
    func isBlocked(_ sockets: [LinkSocket]) -> Bool {
        let own = sockets.filter { $0.link.index == index }
        return own.contains(where: \.isBlocked) && !own.contains(where: \.isWorking)
    }
}
