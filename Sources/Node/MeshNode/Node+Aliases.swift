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
        guard found != aliases else { return }
        (aliases, stateChanged) = (found, true)
        tellPins()
    }

    /// The number of requests that are running on a model's layers, under any of its names.
    func stageCount(of model: Digest) -> Int {
        aliases.digests(of: model).reduce(0) { $0 + pipelines.server.stageCount(of: $1) }
    }

    /// A model with the same weights as a request's, for which a whole chain exists, if any.
    func servedTwin(of manifest: ModelManifest, for request: RoutedRequest, at now: Instant)
        -> Digest?
    {
        guard !request.isLocal, !request.isAuxiliary else { return nil }
        return nearbyModels().first { other in
            guard other.digest != request.model, other.hasSameLayers(as: manifest) else {
                return false
            }
            var renamed = request
            renamed.model = other.digest
            guard case .stages = planner(for: renamed, at: now).firstChain() else { return false }
            return true
        }?.digest
    }

    /// The manifests of this node's models and of those that its neighbors announce. A neighbor's
    /// own aliases are left out, or two nodes would keep a name alive forever.
    private func nearbyModels() -> [ModelManifest] {
        var models = catalog.entries.map(\.manifest.manifest)
        let known = gossip.known.values
        for index in known.indices {
            let holdings = known[index].signed.state.holdings
            for (position, holding) in holdings.enumerated()
            where !models.contains(where: { $0.digest == holding.model }) {
                guard let model = pieceCore.manifest(holding.model)?.manifest else { continue }
                let isAlias = holdings[..<position].contains {
                    pieceCore.manifest($0.model)?.manifest.hasSameLayers(as: model) == true
                }
                if !isAlias { models.append(model) }
            }
        }
        return models
    }
}
