public import Pipelines
public import Primitives
public import Wire

/// Something that a node reports in its log, such as meeting a peer or loading layers.
public enum NodeLogEntry: Hashable, Sendable {
    case met(NodeID, PeerAddress)
    case lost(NodeID)
    /// A node of this node's circle has given its name.
    case named(NodeID, String)
    /// The node has begun to serve a model because its circle asked for it.
    case shared(model: String)
    /// A member of the circle has had a model removed from this node's store.
    case deleted(model: String)
    /// The node now obeys a new policy of its fleet, or the previous rules in it during a staged
    /// rollout.
    case policy(sequence: UInt64, isPreviousRules: Bool)
    /// The rules in a fleet's new policy are in a format that this node can't read.
    case policyUnreadable(sequence: UInt64)
    /// The node has begun to serve a model because its fleet's policy lists it.
    case policyModel(String)
    /// The fleet's payment terms have a new or corrected rate.
    case payout(PaymentTerms.Rate, currency: String)
    /// A peer's key is in use on two computers.
    case cloned(NodeID)
    case bootstrapSilent(PeerAddress)
    case chosen(model: String, LayerRange)
    case fetching(model: String, pieceCount: Int)
    case ready(model: String, LayerRange)
    case readyForOwner(model: String, LayerRange)
    /// Other programs need memory that layers take.
    case memoryShort(offered: UInt64)
    /// Only some bytes of the layers that are ready stay in memory.
    case expertsOnDisk(model: String, resident: UInt64, of: UInt64)
    /// A model's layers could not be loaded, because their pieces were unreadable or held no valid
    /// layer. Loading will be retried.
    case loadFailed(model: String, LayerRange)
    /// A disk failure affected loaded layers, which will be chosen and verified again.
    case layersLost(model: String)
    case released(model: String)
    /// The node has started running layers for a request. The log omits the request's ID, so that
    /// it never identifies a client.
    case stageOpened(LayerRange)
    case stageClosed
    /// A computer that helped with this node's matmuls disagreed with it about a result.
    case helperFaulty(NodeID)
    case addressLearned(PeerAddress)
    case chunkRefused(root: Digest)
    case evicted(model: String, pieceCount: Int)
    /// The layers that the node chose to hold don't fit in its disk space for model pieces.
    case diskFull(model: String)
    /// A stage of one of this node's requests moved its KV cache to another node.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// The node's computer has become idle or stopped being idle, or the reason has changed.
    case presence(Presence)
}
