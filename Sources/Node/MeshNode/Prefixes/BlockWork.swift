public import Pipelines
public import Primitives

/// What a node's driver does with its disk cache, in the order given.
public enum BlockWork: Sendable {
    /// Carry out a peer's request, then call `Node.reply`.
    case answer(BlockMessage, from: NodeID)
    /// Store a file, or let a request go on with what has been stored.
    case fetched(BlockFetcher.Event)
}
