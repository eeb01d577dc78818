internal import Circle
internal import Primitives
internal import Wire

/// What the rest of a node has to do after a decision of `Hosting`, in the order given.
enum HostingEvent: Sendable {
    case load(Digest, LayerRange)
    case unload(Digest)
    /// End the stages that run layers of a model, except for those within a range.
    case endStages(of: Digest, except: LayerRange?)
    /// Tell the owner's clients which layers are loaded for them alone.
    case reportToOwners([OwnerHolding])
    /// Layers are ready for peers, so the DHT should learn of them soon.
    case advertise
    /// The layers that this process runs for its own requests have changed. No gossip says so.
    case standInChanged
    case servedModelsChanged

    /// Make some layers this node's share of a model, as a client's layout would.
    case assignShare(LayerRange, of: Digest)
    /// Move the circle's request for a model to the front, because the model is in use.
    case renewRequest(Digest)
    case withdrawRequest(Digest)

    /// Ask the circle for a model's manifest.
    case findManifest(Digest)
    /// Offer a manifest to peers and store it, which adds its model to the catalog.
    case storeManifest(SignedManifest)
    /// Running downloads may have a new source.
    case sourcesChanged
    /// An event about pieces, gossip or the log.
    case catalog(CatalogEvent)
}
