public import Identity

/// User-facing descriptions of a node's reachability.
extension Reach {
    /// Whether the node is known to be behind a NAT only from its peers on the local network.
    public var isHiddenOnlyLocally: Bool { isHidden && ipv4 == .unknown && ipv6 == .unknown }

    /// A sentence about whether the node can be reached from the internet, or is behind a NAT
    /// within its LAN. Nil until a peer has revealed that.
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
        isHidden && !isHiddenOnlyLocally
            ? "To accept direct connections, forward the node's UDP port on the router." : nil
    }
}
