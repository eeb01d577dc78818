public import Pipelines
public import Primitives
public import Wire

/// The reason why a request failed, or why it is waiting.
public enum RequestEnd: Hashable, Sendable {
    /// No reachable node holds some of the layers that a request needs.
    case layersMissing([LayerRange])
    /// No node of an operator's fleet responds, so this computer is probably cut off.
    case noPeerResponds
    /// The nodes that serve the model lack the memory to hold all of it.
    case modelTooLarge(ModelShortage)
    /// The nodes that serve a request's model have enough memory, but other models occupy it.
    case memoryInUse
    /// This computer could run the model, but other programs leave too little memory.
    case noMemoryHere(missingByteCount: UInt64)
    /// Nodes are still downloading or loading the layers that a request lacks.
    case layersLoading([LayerRange], nodeCount: Int)
    /// This node is itself loading the layers that one of its requests lacks.
    case loadingHere([LayerRange])
    /// The nodes that have a request's model are not idle. The `Presence` value gives the reason
    /// for one of them.
    case holdersNotIdle([LayerRange], nodeCount: Int, Presence)
    /// The request's pipeline failed, for example because a stage was lost and could not be
    /// replaced.
    case failed(RequestFailure)
    /// The KV cache of a request's prompt does not fit beside the weights. This many tokens would.
    case promptExceedsMemory(tokenLimit: Int)
    /// The model's manifest is unknown. Call `Node.findModel` first.
    case unknownModel
    /// The node has reached its limit of concurrent requests.
    case tooMany
    /// The holders of some layers that a request needs are in another region, not trusted with
    /// those layers, or banned.
    case holdersNotAllowed([LayerRange])
    /// The holders of some layers that a request needs don't support its activation format, or use
    /// different arithmetic.
    case holdersIncompatible([LayerRange], Precision)
    /// The request had to run on two chains to verify its results, but no second chain is
    /// available.
    case unconfirmed
    /// Two chains returned different results for a request, and no third is available to break the
    /// tie.
    case disputed
    /// No node holds the model, but nearby nodes serve a different model with the same name.
    case namesake(pinned: Digest, served: Digest)
}
