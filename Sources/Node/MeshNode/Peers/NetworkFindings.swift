internal import Policies
public import Primitives

/// Network problems that a node has detected and that its owner should know about.
public struct NetworkFindings: Hashable, Sendable {
    /// Whether another node uses this node's key, which happens when a data directory is copied.
    /// Peers see the two as one node that keeps changing its address.
    public private(set) var isKeyUsedElsewhere = false
    /// The address of another node that answered with this node's key.
    public private(set) var otherUser: PeerAddress?
    /// The latest peers whose keys were in use on two computers at once.
    public private(set) var clonedPeers: [NodeID] = []

    /// Returns whether the finding is new.
    mutating func noteClone(of peer: NodeID) -> Bool {
        guard !clonedPeers.contains(peer) else { return false }
        clonedPeers = clonedPeers.suffix(Limits.clonedNodeCount - 1) + [peer]
        return true
    }

    mutating func keyUsedElsewhere(at address: PeerAddress) {
        isKeyUsedElsewhere = true
        otherUser = address
    }
}
