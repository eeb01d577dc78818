public import Identity

/// How others reach a node, for its owner to read.
extension Reach {
    /// Nil as long as nobody outside of its own network shows how.
    public var sentence: String? {
        if isOpen {
            return ipv4 == .open
                ? "anybody can call this node" : "anybody with IPv6 can call this node"
        }
        guard isHidden else { return nil }
        if ipv4 == .hard || ipv6 == .hard {
            return "the router gives each peer another port: others come through a relay, or are "
                + "called from here"
        }
        return "the router or a firewall drops calls of strangers: others come by way of a common "
            + "peer"
    }

    /// What the owner could change; nil where all is well.
    public var remedy: String? {
        isHidden ? "To be called by anybody, forward the node's UDP port in the router." : nil
    }
}
