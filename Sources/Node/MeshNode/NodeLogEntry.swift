public import Pipelines
public import Primitives
public import Wire

/// An event for the node's log.
public enum NodeLogEntry: Hashable, Sendable {
    case met(NodeID, PeerAddress)
    case lost(NodeID)
    case bootstrapSilent(PeerAddress)
    case chosen(model: String, LayerRange)
    case fetching(model: String, pieceCount: Int)
    case ready(model: String, LayerRange)
    /// The pieces were unreadable or held no valid layer. Loading will be retried.
    case loadFailed(model: String, LayerRange)
    /// A disk failure affected loaded layers, which will be chosen and verified again.
    case layersLost(model: String)
    case released(model: String)
    /// The request is omitted so that the log never identifies a client.
    case stageOpened(LayerRange)
    case stageClosed
    case addressLearned(PeerAddress)
    case chunkRefused(root: Digest)
    case evicted(model: String, pieceCount: Int)
    /// The chosen layers don't fit in the disk space for pieces.
    case diskFull(model: String)
    /// A stage of one of this node's requests moved its KV cache to another node.
    case migrated(RequestID, from: NodeID, to: NodeID)
    /// The node's presence changed.
    case presence(Presence)
}
