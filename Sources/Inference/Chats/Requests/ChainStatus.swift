public import Primitives

/// The state of the chain of nodes that computes a response.
public enum ChainStatus: Sendable {
    public struct Stage: Sendable {
        public var node: NodeID
        public var layers: LayerRange
        /// The node's name, if it is one of the user's computers.
        public var name: String?
        /// What the user sees for the node, even if it has no name.
        public var label: String

        public init(node: NodeID, layers: LayerRange, name: String?, label: String) {
            (self.node, self.layers, self.name, self.label) = (node, layers, name, label)
        }
    }

    /// No node can run these layers yet. `reason` is a status line for the user.
    case waiting(missing: [LayerRange], reason: String)
    /// These stages have accepted the request. Not reported if the model runs in this process.
    case opened([Stage])
    /// A failover has replaced lost stages.
    case repaired([Stage])
    /// The response has reached the token at which its caller wanted it held.
    case held
}
