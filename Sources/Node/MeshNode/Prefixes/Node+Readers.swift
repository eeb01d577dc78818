internal import Circle
internal import Gossip
internal import Identity
public import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// A chain that reads the rest of a prompt faster than a request's own.
public struct ReadingChain: Hashable, Sendable {
    /// Fewer tokens are not worth loading layers for.
    public static let leastTokenCount = 1_024

    public var stages: [StageAssignment]
    /// After how many generated tokens the response is worth moving back; nil for never.
    public var returnCount: Int?

    public init(_ stages: [StageAssignment], returnCount: Int?) {
        (self.stages, self.returnCount) = (stages, returnCount)
    }
}

/// Lets a household's idle computers share a long prompt.
extension Node {
    private typealias Reader = PromptPipeline.Reader

    /// The least gain in speed for which a request changes its chain.
    private static let worthwhileGain = 1.15

    /// Looks for a better chain for a long prompt among the loaded layers, and has idle computers
    /// load a share, so that a later call finds more.
    public mutating func readingChain(for id: RequestID, at now: Instant, into outbox: inout Outbox)
        -> ReadingChain?
    {
        defer { settle(at: now, into: &outbox) }
        guard surveyReaders(for: id, at: now), let request = router[id] else { return nil }
        var chain = pipelines.client.chain(of: id).map {
            ChainStage(id: $0.node, layers: $0.layers)
        }
        // A client and its node have the same cores.
        if let local = request.load.localNode, chain.contains(where: { $0.id == local }),
            let own = chain.firstIndex(where: { $0.id == self.id })
        {
            chain[own].id = local
        }
        let (holders, spares, wider) = readers(for: request, on: chain, at: now)
        guard chain.allSatisfy({ stage in holders.contains { $0.id == stage.id } }) else {
            return nil
        }
        let pipeline = PromptPipeline(layerCount: request.layerCount, readers: holders)
        // A share in the middle of the model is of no use once its neighbor has left.
        let used = (chain + (pipeline?.stages ?? [])).map(\.id)
        let stranded = wider.filter { !used.contains($0.id) }
        let others = holders.filter { holder in !stranded.contains { $0.id == holder.id } }
        // The last stage has the least to do, so it stays with the computer that has the model.
        if !(spares + stranded).isEmpty,
            let best = PromptPipeline(
                layerCount: request.layerCount, readers: spares + stranded + others),
            best.gain(over: pipeline?.stages ?? chain) >= Self.worthwhileGain
        {
            let shares =
                best.stages.filter { stage in spares.contains { $0.id == stage.id } }
                + stranded.filter { reader in best.stages.contains { $0.id == reader.id } }
                .map { ChainStage(id: $0.id, layers: $0.layers) }
            recruit(shares, for: request.model, at: now)
        }
        guard let pipeline else { return nil }
        let stages = pipeline.stages.compactMap { stage in
            (stage.id == self.id ? record : knownRecord(of: stage.id)).map {
                StageAssignment(record: $0, layers: stage.layers)
            }
        }
        guard pipeline.gain(over: chain) >= Self.worthwhileGain,
            stages.count == pipeline.stages.count
        else { return nil }
        return ReadingChain(stages, returnCount: returnCount(from: pipeline, to: chain, request))
    }

    /// Nobody knows how long a response will be. So it moves back once the slower chain has cost it
    /// as much time as copying the KV cache will, which at worst doubles the least possible loss.
    private func returnCount(
        from pipeline: PromptPipeline, to chain: [ChainStage], _ request: RoutedRequest
    ) -> Int? {
        func roundTrips(_ chain: [ChainStage]) -> [Double] {
            chain.compactMap { sessions.minimumRoundTrip(to: $0.id)?.seconds }
        }
        func tokenTime(_ chain: [ChainStage]) -> Double {
            (pipeline.times(of: chain) + roundTrips(chain)).reduce(0, +)
        }
        let (slow, fast) = (tokenTime(pipeline.stages), tokenTime(chain))
        guard slow > fast * Self.worthwhileGain, let manifest = manifest(request.model)?.manifest
        else { return nil }
        let needs = settings.needs(of: manifest, positionCount: request.load.promptTokenCount)
        let moved = chain.flatMap { stage in
            let kept = pipeline.stages.first { $0.id == stage.id }?.layers
            return stage.layers.range.filter { kept?.contains($0) != true }
        }
        // Local links' rates are not measured, but only a cable responds within a millisecond.
        let rate = roundTrips(chain + pipeline.stages).allSatisfy { $0 < 0.001 } ? 100e6 : 5e6
        let copyTime = moved.reduce(0) { $0 + Double(needs[$1].cacheByteCount) } / rate
        return Int(min(copyTime / (slow - fast), Double(Limits.positionCount)))
    }

    /// Keeps the computers' speeds and free memory fresh. Returns false if a request has to stay on
    /// its chain. Concurrent ones do, since they keep the computers busy anyway.
    @discardableResult
    mutating func surveyReaders(for id: RequestID, at now: Instant) -> Bool {
        guard let request = router[id],
            request.load.promptTokenCount >= ReadingChain.leastTokenCount,
            !request.needsStages, !request.isLocal, request.allowedPeers == nil,
            router.ids.count == 1,
            hasLayouts(request.model), settings.trust.privateLayerCount == 0,
            let nodes = layoutNodes(for: request.model, at: now)
        else { return false }
        if capacities.isDue(request.model, isWaiting: false, at: now) {
            ask(nodes, about: request.model, isWaiting: false, at: now)
            capacities.conclude(request.model, .arranged)
        }
        return true
    }

    /// The computers that have layers loaded, and those that could load some into unused memory.
    /// `wider` has the holders that could extend their share to the first layer.
    private func readers(for request: RoutedRequest, on chain: [ChainStage], at now: Instant) -> (
        holders: [Reader], spares: [Reader], wider: [Reader]
    ) {
        guard let manifest = manifest(request.model)?.manifest else { return ([], [], []) }
        let needs = settings.needs(of: manifest, positionCount: 0)
        let size = needs.reduce(1) { max($0, $1.byteCount) }
        let weightCount = needs.reduce(1) { $0 + Double($1.weightCount) } / Double(needs.count)
        let candidates = planner(for: request, at: now).candidates()
        let isSlow = chain.contains { hasSlowPrompts($0.id) }
        var (holders, spares, wider) = ([Reader](), [Reader](), [Reader]())
        for computer in layoutComputers(
            for: request.model, localNode: request.load.localNode, at: now)
        {
            // A client that runs layers itself has the cores of its computer's node.
            let node = computer.isLocal && chain.contains { $0.id == id } ? id : computer.id
            let isWelcome = isFreeToRead(node, at: now) && (isSlow || !hasSlowPrompts(node))
            guard chain.contains(where: { $0.id == node }) || isWelcome else { continue }
            let capacity = computer.capacity
            let time = weightCount / Double(max(1, capacity.weightsPerSecond))
            func room(for layers: LayerRange) -> Int {
                let disk =
                    layers.range.allSatisfy(capacity.stores) ? .max : capacity.diskByteCount / 2
                return min(
                    capacity.layerLimit, Int(clamping: min(capacity.freeByteCount, disk) / size))
            }
            if let held = candidates.first(where: { $0.id == node })?.holding.layers {
                holders.append(Reader(node, layers: held, layerTime: time))
                let layers = LayerRange(0, held.upper)
                if layers != held, layers.count <= room(for: layers) {
                    wider.append(Reader(node, layers: layers, layerTime: time))
                }
                continue
            }
            let layers = computer.held.isEmpty ? request.layers : computer.held
            spares.append(
                Reader(node, layers: layers, layerLimit: room(for: layers), layerTime: time))
        }
        return (holders, spares, wider)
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
        for stage in stages {
            send(.holdLayers(stage.layers, of: model, .now), to: stage.id)
        }
    }
}
