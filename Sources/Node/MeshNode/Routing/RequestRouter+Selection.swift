internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// The router's stateless choices among candidate nodes.
extension RequestRouter {
    /// Chooses a chain for each gap, using no node twice. The filling is only valid if no layers
    /// are missing.
    static func fill(
        _ gaps: [ChainGap], of current: [StageAssignment], from candidates: [ChainCandidate],
        for request: RoutedRequest, links: LinkTable
    ) -> (filling: [(ChainGap, Chain)], missing: [LayerRange]) {
        var taken = current.indices
            .filter { place in !gaps.contains { $0.places.contains(place) } }
            .map { current[$0].node }
        var settings = ChainSettings()
        var filling: [(ChainGap, Chain)] = []
        var missing: [LayerRange] = []
        for gap in gaps {
            settings.stageLimit = max(1, Limits.chainStageCount - taken.count)
            let choice = links.chooseChain(
                for: request, layers: gap.layers, among: candidates,
                ends: ChainEnds(from: gap.previous, to: gap.next), excluded: taken,
                settings: settings)
            switch choice {
            case .chain(let chain, _):
                taken += chain.stages.map(\.id)
                filling.append((gap, chain))
            case .missing(let layers): missing += layers
            }
        }
        return (filling, missing)
    }

    /// Chooses a single node outside the chain to take over the stage at `place`.
    static func successor(
        at place: Int, of current: [StageAssignment], from candidates: [ChainCandidate],
        for request: RoutedRequest, links: LinkTable
    ) -> NodeID? {
        var ends = ChainEnds(from: place > 0 ? current[place - 1].node : nil)
        ends.to = place + 1 < current.count ? current[place + 1].node : nil
        var settings = ChainSettings()
        settings.stageLimit = 1
        let choice = links.chooseChain(
            for: request, layers: current[place].layers, among: candidates, ends: ends,
            excluded: current.map(\.node), settings: settings)
        guard case .chain(let chain, _) = choice else { return nil }
        return chain.stages.first?.id
    }

    /// The nearest nodes outside the chain that could replace each of its stages.
    static func spares(
        for chain: [StageAssignment], from candidates: [ChainCandidate], roundTrip: (NodeID) -> Int
    ) -> [NodeID] {
        let nearest =
            candidates
            .filter { candidate in !chain.contains { $0.node == candidate.id } }
            .map { (roundTrip: roundTrip($0.id), id: $0.id, layers: $0.holding.layers) }
            .sorted { ($0.roundTrip, $0.id) < ($1.roundTrip, $1.id) }
        var spares: [NodeID] = []
        for stage in chain {
            for candidate in nearest.filter({ $0.layers.overlaps(stage.layers) })
                .prefix(NodeSettings.spareAskCount)
            where !spares.contains(candidate.id) { spares.append(candidate.id) }
        }
        return Array(spares.prefix(NodeSettings.spareAskCountOfAll))
    }

    /// Ranks the nodes that could load missing layers: first those without requests, then those
    /// whose current layers have other holders, then the nearest.
    static func rankRecruits(_ states: [NodeState], for model: Digest, roundTrip: (NodeID) -> Int)
        -> [NodeID]
    {
        func isCovered(_ state: NodeState) -> Bool {
            let layers = state.holding(of: model)?.layers ?? LayerRange(0, 0)
            return layers.range.allSatisfy { layer in
                states.contains { other in
                    other.id != state.id
                        && other.holding(of: model)?.layers.contains(layer) ?? false
                }
            }
        }
        return states.map { state in
            (
                id: state.id, isBusy: state.activeRequestCount > 0, isCovered: isCovered(state),
                roundTrip: roundTrip(state.id)
            )
        }.sorted { one, other in
            if one.isBusy != other.isBusy { return other.isBusy }
            if one.isCovered != other.isCovered { return one.isCovered }
            return (one.roundTrip, one.id) < (other.roundTrip, other.id)
        }.map(\.id)
    }
}
