internal import Gossip
internal import Pieces
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Lets models with identical weights serve each other, whatever their names.
extension Node {
    /// Looks for other names of the served models among those of this node and its neighbors.
    mutating func updateAliases() {
        guard !isTransient else { return }
        let found = ModelAliases(
            of: catalog.servedEntries.map(\.manifest.manifest), among: nearbyModels())
        if found != aliases { (aliases, stateChanged) = (found, true) }
    }

    /// The number of requests that are running on a model's layers, under any of its names.
    func stageCount(of model: Digest) -> Int {
        aliases.digests(of: model).reduce(0) { $0 + pipelines.server.stageCount(of: $1) }
    }

    /// A model with the same weights as a request's, for which a whole chain exists. Nil if any
    /// node knows the request's own model, because it would then announce both names.
    func servedTwin(of manifest: ModelManifest, for request: RoutedRequest, at now: Instant)
        -> Digest?
    {
        let states = gossip.known.values
        guard !request.isLocal, !request.isAuxiliary,
            !states.contains(where: { $0.signed.state.holding(of: request.model) != nil })
        else { return nil }
        return nearbyModels().first { other in
            guard other.digest != request.model, other.hasSameWeights(as: manifest) else {
                return false
            }
            var renamed = request
            renamed.model = other.digest
            guard case .stages = planner(for: renamed, at: now).firstChain() else { return false }
            return true
        }?.digest
    }

    /// The manifests of this node's models and of those that its neighbors announce.
    private func nearbyModels() -> [ModelManifest] {
        var digests = catalog.digests
        let known = gossip.known.values
        for index in known.indices {
            for holding in known[index].signed.state.holdings
            where !digests.contains(holding.model) { digests.append(holding.model) }
        }
        return digests.compactMap { pieceCore.manifest($0)?.manifest }
    }
}
