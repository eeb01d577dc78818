public import Primitives

/// Network problems that a node has detected and that its owner should know about.
public struct NetworkFindings: Hashable, Sendable {
    /// Whether another node uses this node's key, which happens when a data directory is copied.
    /// Peers see the two as one node that keeps changing its address.
    public private(set) var isKeyUsedElsewhere = false
    /// The address of another node that answered with this node's key.
    public private(set) var otherUser: PeerAddress?

    mutating func keyUsedElsewhere(at address: PeerAddress) {
        isKeyUsedElsewhere = true
        otherUser = address
    }
}
