public import Identity

/// User-facing descriptions of a node's reachability.
extension Reach {
    /// A sentence about whether the node can be reached from the internet. Nil until a peer outside
    /// the local network has revealed that.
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

    /// Advice on how to make the node publicly reachable, or nil if no change is needed.
    public var remedy: String? {
        isHidden ? "To accept direct connections, forward the node's UDP port on the router." : nil
    }
}
