public import Identity
public import Primitives

/// A message that a client sends while it surveys a swarm, either in full (`Survey`) or from a
/// sample (`Census`). Every node answers these messages.
public enum SurveyQuery: Hashable, Sendable {
    /// Look up the nodes nearest to an ID in the DHT.
    case nodes(near: NodeID)
    /// Look up the provider records of a block of layers in the DHT.
    case holders(LayerBlock)
    /// Ask a node for its own state.
    case state(of: NodeID)
    /// Ask a node for every node state that it knows from gossip.
    case knownStates(of: NodeID)
    /// Start a handshake with a node, to find out whether it can be reached.
    case connect(NodeID)
    /// Authenticate a node's record and dial the node, through a relay at once if it is behind NAT.
    case dial(NodeRecord)
    /// Dial a node again that has not replied, using its newest known record.
    case redial(NodeID)
}
