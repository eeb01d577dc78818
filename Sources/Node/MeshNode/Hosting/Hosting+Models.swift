internal import Circle
internal import Placement
internal import Primitives
internal import Wire

/// Makes the catalog follow the claims: it gains the models that the policy or the circle wants,
/// and loses those that nobody wants any more.
extension Hosting {
    /// Starts serving or offering a model if it has a shared claim.
    ///
    /// - Parameter manifest: The model's manifest, if the node has it in memory.
    mutating func adopt(
        _ model: Digest, manifest: SignedManifest?, from sponsor: NodeID?, given facts: HostingFacts
    ) {
        guard let claim = claims(given: facts).shared(on: model) else { return }
        if let sponsor { sponsors[model] = sponsor }
        if let entry = catalog[aliases.resolve(model)], entry.isServed || !claim.isServed {
            emit(.sourcesChanged)
        } else if let manifest {
            emit(.storeManifest(manifest))
        } else if claim.isServed {
            emit(.findManifest(model))
        }
    }

    /// Adds or refreshes a model whose manifest is now on disk. Returns false if the model was
    /// displaced while the driver was looking at its pieces.
    mutating func manifestStored(
        _ signed: SignedManifest, pieces: [PieceStatus], isKept: Bool, given facts: HostingFacts
    ) -> Bool {
        let manifest = signed.manifest
        let claim = claims(given: facts).shared(on: manifest.digest)
        let entry = catalog[manifest.digest]
        guard isClient || claim != nil || entry != nil || catalog.searches.awaits(manifest) else {
            return false
        }
        if claim?.isServed == true, entry?.isServed != true {
            let isListed = facts.duties.servedModels.contains(manifest.digest)
            log(isListed ? .policyModel(manifest.name) : .shared(model: manifest.name))
        }
        let events = catalog.manifestStored(signed, pieces: pieces, isKept: isKept, shared: claim)
        apply(events, given: facts)
        return true
    }

    /// Stops serving the shared models that were released, and forgets those that newer ones have
    /// displaced. Their pieces stay on disk.
    mutating func dropUnclaimedModels(given facts: HostingFacts) {
        let claims = claims(given: facts)
        sponsors.removeAll { model, _ in claims.shared(on: model) == nil }
        for (model, entry) in zip(catalog.digests, catalog.entries) where entry.isShared {
            let claim = claims.shared(on: model)
            if claim?.isServed != true { stopServing(model, given: facts) }
            if claim == nil { apply(catalog.discard(model), given: facts) }
        }
        followClaims(given: facts)
    }

    mutating func stopServing(_ model: Digest, given facts: HostingFacts) {
        guard catalog[model]?.isServed == true else { return }
        placement.unwant(model)
        while let event = placement.nextEvent() { handle(event, given: facts) }
        apply(catalog.stopServing(model), given: facts)
        emit(.servedModelsChanged)
    }

    /// Unloads a model that the circle has released, unless the policy lists it.
    mutating func release(_ model: Digest, given facts: HostingFacts) {
        endOwnerClaim(on: model)
        if isClient { endStandIn(for: model, given: facts) }
        guard !facts.duties.servedModels.contains(model) else { return }
        stopServing(aliases.resolve(model), given: facts)
    }

    /// Looks for other names of the served models among the nearby ones.
    mutating func updateAliases(among nearby: [ModelManifest], given facts: HostingFacts) {
        let found = ModelAliases(of: catalog.servedEntries.map(\.manifest.manifest), among: nearby)
        guard exchange(&aliases, with: found) != found else { return }
        emit(.catalog(.changed))
        followClaims(given: facts)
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
}
