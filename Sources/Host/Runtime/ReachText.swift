public import Identity

/// User-facing descriptions of a node's reachability.
extension Reach {
    /// Describes the reachability; nil until a peer outside the local network has revealed it.
    public var sentence: String? {
        if isOpen {
            return ipv4 == .open
                ? "publicly reachable: any peer can call this node directly"
                : "publicly reachable over IPv6: any peer with IPv6 can call this node directly"
        }
        guard isHidden else { return nil }
        if ipv4 == .hard || ipv6 == .hard {
            return "behind symmetric NAT: peers connect through a relay, or this node dials them"
        }
        return "behind NAT or a firewall: peers connect through a relay first"
    }

    /// Suggests how to become publicly reachable; nil if no change is needed.
    public var remedy: String? {
        isHidden ? "To accept direct connections, forward the node's UDP port on the router." : nil
    }
}
