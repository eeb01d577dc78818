internal import Circle
internal import Gossip
internal import Identity
public import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Lets a household's idle computers share a long prompt.
extension Node {
    /// Looks for a better chain for a long prompt among the loaded layers, and has idle computers
    /// load a share, so that a later call finds more. `readCount` tokens are in the KV cache,
    /// and those that the request's chain has computed took `tokenTime` each.
    public mutating func readingChain(
        for id: RequestID, readCount: Int, tokenTime: Interval = .zero, at now: Instant,
        into outbox: inout Outbox
    ) -> ReadingChain? {
        defer { settle(at: now, into: &outbox) }
        guard surveyReaders(for: id, at: now), let request = router[id],
            let manifest = manifest(request.model)?.manifest
        else { return nil }
        let chain = pipelines.client.chain(of: id).map {
            ChainStage(id: $0.node, layers: $0.layers)
        }
        let candidates = planner(for: request, at: now).candidates()
        let local = request.load.localNode
        let plan = ReadingPlan(
            for: ReadingPlan.Prompt(request.load, readCount: readCount, tokenTime: tokenTime),
            chain: chain, client: self.id, localNode: local,
            computers: layoutComputers(for: request.model, localNode: local, at: now),
            layers: request.layers,
            needs: settings.needs(of: manifest, positionCount: request.load.promptTokenCount)
        ) { node in
            ReadingPlan.Status(
                loaded: candidates.first { $0.id == node }?.holding.layers,
                isFree: isFreeToRead(node, at: now), hasSlowPrompts: hasSlowPrompts(node),
                roundTrip: sessions.minimumRoundTrip(to: node) ?? .zero)
        }
        if let shares = plan.shares { recruit(shares, for: request.model, at: now) }
        guard let better = plan.chain else { return nil }
        let stages = better.compactMap { stage in
            (stage.id == self.id ? record : knownRecord(of: stage.id)).map {
                StageAssignment(record: $0, layers: stage.layers)
            }
        }
        guard stages.count == better.count else { return nil }
        return ReadingChain(stages, returnCount: plan.returnCount)
    }

    /// Keeps the computers' speeds and free memory fresh. Returns false if a request has to stay on
    /// its chain. Concurrent ones do, since they keep the computers busy anyway.
    @discardableResult
    mutating func surveyReaders(for id: RequestID, at now: Instant) -> Bool {
        guard let request = router[id],
            request.load.promptTokenCount >= ReadingChain.leastTokenCount,
            !request.needsStages, !request.isLocal, request.allowedPeers == nil,
            router.ids.count == 1, hasLayouts(request.model), settings.trust.privateLayerCount == 0,
            let nodes = layoutNodes(for: request.model, at: now), nodes != [request.load.localNode]
        else { return false }
        if capacities.isDue(request.model, isWaiting: false, at: now) {
            ask(nodes, about: request.model, isWaiting: false, at: now)
            capacities.conclude(request.model, .arranged)
        }
        return true
    }

    func hasSlowPrompts(_ node: NodeID) -> Bool {
        (node == id ? record : knownRecord(of: node))?.capabilities.contains(.slowPrompts) == true
    }

    private func isFreeToRead(_ node: NodeID, at now: Instant) -> Bool {
        // A check would have this computer read the whole prompt anyway.
        guard let signed = gossip.known[node]?.signed,
            !isStranger(node) || settings.trust.check == .none
        else { return false }
        let isNear =
            relation(to: node).isNearby
            || sessions.minimumRoundTrip(to: node) ?? .zero < .wideAreaRoundTrip
        // A state may still count the request before this one.
        return !isAway(node, at: now) && signed.state.activeRequestCount <= 1 && isNear
            && signed.record.capabilities.contains(.restoresPrefixes)
    }

    private mutating func recruit(_ stages: [ChainStage], for model: Digest, at now: Instant) {
        for stage in stages { gossip.askOwnState(of: stage.id, into: &outgoing) }
        guard capacities.takeRecruitingTurn(model, at: now) else { return }
        askToOffer(model, at: now)
        for stage in stages { send(.holdLayers(stage.layers, of: model, .now), to: stage.id) }
    }
}
