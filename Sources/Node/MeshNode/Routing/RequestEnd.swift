public import Pipelines
public import Primitives
public import Wire

/// The reason why a request failed, or why it is waiting.
public enum RequestEnd: Hashable, Sendable {
    /// No reachable node holds these layers.
    case layersMissing([LayerRange])
    /// The nodes that serve the model lack the memory to hold all of it.
    case modelTooLarge(ModelShortage)
    /// Nodes are downloading or loading the missing layers.
    case layersLoading([LayerRange], nodeCount: Int)
    /// This node is loading the missing layers itself.
    case loadingHere([LayerRange])
    /// Nodes have the model but are not idle. The presence is that of one of them.
    case holdersNotIdle([LayerRange], nodeCount: Int, Presence)
    /// The pipeline failed.
    case failed(RequestFailure)
    /// The model's manifest is unknown. Call `Node.findModel` first.
    case unknownModel
    /// The node has reached its limit of concurrent requests.
    case tooMany
    /// The holders of these layers are in another region, not trusted with them, or banned.
    case holdersNotAllowed([LayerRange])
    /// The holders of these layers don't support the activation format, or use different
    /// arithmetic.
    case holdersIncompatible([LayerRange], ActivationFormat)
    /// The request had to run twice, but no second chain is available.
    case unconfirmed
    /// Two chains disagree, and no third is available to break the tie.
    case disputed
    /// No node holds the model, but nearby nodes serve a different model with the same name.
    case namesake(pinned: Digest, served: Digest)
}
