internal import Identity
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Opens a long prompt only on a chain whose computers say that they have room for its KV cache.
/// Otherwise the stages would notice only once they had computed most of it.
extension Node {
    mutating func receive(_ capacity: Capacity, from peer: NodeID, at now: Instant) {
        capacities.receive(capacity, from: peer)
        concludeRound(of: capacity.model, at: now)
        let isAwaited = requests(for: capacity.model).contains { LongPrompt($0) != nil }
        if isAwaited { advanceRequests(at: now) }
    }

    /// The fastest chain, or another if only that has room. Nil if the request has to wait for the
    /// nodes' answers or for a wider layout, or has been refused.
    mutating func chainWithRoom(
        for request: RoutedRequest, insteadOf fastest: [StageAssignment], _ chains: ChainPlanner,
        at now: Instant
    ) -> [StageAssignment]? {
        let model = request.model
        guard isTransient, let prompt = LongPrompt(request), now < request.patienceEnd,
            case let household = layoutNodes(for: model, at: now),
            let nodes = household
                ?? localOptions(for: request, at: now).suitableNode.map({ [$0.id] }),
            chains.candidates().allSatisfy({ nodes.contains($0.id) }),
            let manifest = manifest(model)?.manifest
        else { return fastest }
        guard let round = capacities[model], now < round.askedAt + CapacityRounds.reviewInterval
        else { return survey(nodes, about: model, at: now) }
        let lacksAnswer = chains.candidates().contains { round.awaited.contains($0.id) }
        if lacksAnswer, now < round.askedAt + CapacityRounds.answerTime { return nil }
        let planner = LayoutPlanner(
            layoutComputers(for: model, localNode: request.load.localNode, at: now),
            needs: needs(of: manifest, for: request))
        let planned = chains.chains(on: [round.stages])
        let alone = chains.candidates().map { [ChainStage(id: $0.id, layers: $0.holding.layers)] }
        let options = [fastest] + planned + chains.chains(on: alone)
        func first(of options: [[StageAssignment]], fitting count: Int) -> [StageAssignment]? {
            options.first {
                planner.fits(count, on: $0.map { ChainStage(id: $0.node, layers: $0.layers) })
            }
        }
        if let chain = first(of: options, fitting: prompt.positionCount) { return chain }
        guard round.askedAt >= request.beganAt else { return survey(nodes, about: model, at: now) }
        if household != nil, takesLayout(request) {
            return round.verdict == .arranged
                ? first(of: planned, fitting: prompt.tokenCount) : fastest
        }
        if let chain = first(of: options, fitting: prompt.tokenCount) { return chain }
        let limit = LayoutPlanner.positionCount { first(of: options, fitting: $0) != nil }
        refuse(request.id, tokenLimit: limit)
        return nil
    }

    func needs(of manifest: ModelManifest, for request: RoutedRequest) -> (Int) -> [LayerNeeds] {
        { [settings] in
            settings.needs(of: manifest, positionCount: $0, format: request.load.precision.cache)
        }
    }

    mutating func refuse(_ id: RequestID, tokenLimit: Int) {
        router.remove(id)
        report(.failed(.promptExceedsMemory(tokenLimit: tokenLimit)), of: id)
    }

    /// Begins a round that assigns nothing, and returns no chain.
    private mutating func survey(_ nodes: [NodeID], about model: Digest, at now: Instant)
        -> [StageAssignment]?
    {
        ask(nodes, about: model, isWaiting: false, at: now)
        capacities.conclude(model, .arranged)
        return nil
    }
}
