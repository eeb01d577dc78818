internal import Circle
internal import Primitives
internal import Wire

/// An action that follows from a change in the models that a node's circle or fleet wants it to
/// have. `Node` applies these events in the order in which `ModelSharing` returns them.
enum SharingEvent: Sendable {
    /// Ask the circle for a model's manifest.
    case findManifest(Digest)
    /// Offer a manifest to peers and store it, which adds its model to the catalog.
    case storeManifest(SignedManifest)
    /// Running downloads may have a new source.
    case sourcesChanged
    case stopServing(Digest)
    /// Remove a model from the catalog. Its pieces stay on disk.
    case discard(Digest)
}

/// Decides which models a node has because its circle or its fleet's policy asks for them, which
/// members can supply them, and under which other names it serves its models.
///
/// It performs no I/O and calls no other core: its methods return the `SharingEvent`s that the
/// caller must apply.
struct ModelSharing: Sendable {
    private(set) var aliases = ModelAliases()
    /// For each shared model, the member of the circle that last asked for it and may have it.
    private var sponsors = OrderedTable<Digest, NodeID>()

    /// Starts serving or offering a model if it is among the wanted ones.
    ///
    /// - Parameter manifest: The model's manifest, if the node has it in memory.
    mutating func adopt(
        _ model: Digest, manifest: SignedManifest?, from sponsor: NodeID?,
        wanted: [Claim], in catalog: ModelCatalog
    ) -> [SharingEvent] {
        guard let request = wanted.first(where: { $0.model == model }) else { return [] }
        if let sponsor { sponsors[model] = sponsor }
        if let entry = catalog[aliases.resolve(model)], entry.isServed || !request.isServed {
            return [.sourcesChanged]
        }
        if let manifest { return [.storeManifest(manifest)] }
        return request.isServed ? [.findManifest(model)] : []
    }

    /// Stops serving the shared models that the circle has released, and forgets those that newer
    /// ones have displaced.
    mutating func keepOnly(_ wanted: [Claim], in catalog: ModelCatalog)
        -> [SharingEvent]
    {
        sponsors.removeAll { model, _ in !wanted.contains { $0.model == model } }
        var events: [SharingEvent] = []
        for entry in catalog.entries where entry.isShared {
            let model = entry.manifest.manifest.digest
            let request = wanted.first { $0.model == model }
            if request?.isServed != true { events.append(.stopServing(model)) }
            if request == nil { events.append(.discard(model)) }
        }
        return events
    }

    /// The members of the circle that may have a model on disk without announcing it: whoever asked
    /// this node to serve it, then the nodes that list it, then the others.
    ///
    /// - Parameters:
    ///   - model: Nil if only the model's name is known.
    ///   - state: Returns a node's gossiped state, if it is known.
    func sources(
        of model: Digest?, among members: [CircleMember], state: (NodeID) -> NodeState?,
        isConnected: (NodeID) -> Bool
    ) -> [NodeID] {
        var nodes = members.map(\.id).filter { state($0) != nil || isConnected($0) }
        if let model {
            let listing = nodes.filter { state($0)?.holding(of: model) != nil }
            let sponsor = sponsors[model].flatMap { isConnected($0) ? [$0] : nil } ?? []
            nodes = sponsor + listing + nodes.filter { !listing.contains($0) }
        }
        return Array(nodes.prefix(NodeSettings.circleAskCount))
    }

    /// Looks for other names of the served models among the nearby ones, and returns whether the
    /// names have changed.
    mutating func updateAliases(of catalog: ModelCatalog, among nearby: [ModelManifest]) -> Bool {
        let found = ModelAliases(of: catalog.servedEntries.map(\.manifest.manifest), among: nearby)
        return exchange(&aliases, with: found) != found
    }
}
