internal import Circle
internal import Gossip
internal import Identity
internal import Pieces
internal import Pipelines
public import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Lets a client lay a large model out on a household's computers: when a request lacks layers, and
/// when a much faster layout has become possible. `Node+LayerMessages.swift` is the nodes' side.
extension Node {
    // MARK: driver interface

    /// Asks a household's nodes, or the node of a computer that is on its own, what they can do for
    /// a model, and for their `unknownModels`. False for any other mesh.
    public mutating func askCapacities(
        for model: Digest, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        let own = knownStates.filter {
            $0.record.capabilities.contains(.takesLayers) && circle.member($0.state.id) != nil
                && isOnThisComputer($0.state.id)
        }
        let alone = own.count == 1 && knownStates.count == 1 ? [own[0].state.id] : nil
        guard let nodes = layoutNodes(for: model, at: now) ?? alone else { return false }
        // The other searches stay free for requests.
        for (other, node) in unknownModels.prefix(Limits.manifestQueryCount / 2) {
            pieceCore.findManifest(.digest(other), from: [node], at: now, into: &outgoing)
        }
        ask(nodes, about: model, isWaiting: false, at: now)
        settle(at: now, into: &outbox)
        return true
    }

    public func awaitsCapacities(for model: Digest) -> Bool {
        capacities[model]?.awaited.isEmpty == false
    }

    /// The nodes that have answered.
    public func layoutComputers(for model: Digest, localNode: NodeID?, at now: Instant)
        -> [LayoutComputer]
    {
        layoutRound(of: model, localNode: localNode, at: now).computers
    }

    // MARK: requests

    /// Keeps the layout of a request's model up to date, and says what became of it.
    @discardableResult
    mutating func arrange(for request: RoutedRequest, isWaiting: Bool, at now: Instant)
        -> LayoutVerdict
    {
        let model = request.model
        guard takesLayout(request), let nodes = layoutNodes(for: model, at: now) else {
            return .unneeded
        }
        // The states of an idle client expire, and the first search for holders renews them.
        guard !isWaiting || request.beganAt + NodeSettings.holderSearchInterval <= now else {
            return .arranged
        }
        if capacities.isDue(model, isWaiting: isWaiting, at: now) {
            ask(nodes, about: model, isWaiting: isWaiting, at: now)
        }
        concludeRound(of: model, at: now)
        return capacities[model]?.verdict ?? .unneeded
    }

    /// Looks for a better layout of a running request's model, if one is due.
    mutating func reviewLayout(for id: RequestID, at now: Instant) {
        guard authority.hasFixedMembers, let request = router[id], !request.needsStages else {
            return
        }
        let chain = pipelines.client.chain(of: id)
        guard chain.count > 1, chain.allSatisfy({ $0.node != self.id && !isAway($0.node, at: now) })
        else { return }
        arrange(for: request, isWaiting: false, at: now)
    }

    func takesLayout(_ request: RoutedRequest) -> Bool {
        isTransient && hasLayouts(request.model) && !request.isLocal && !request.isAuxiliary
            && request.allowedPeers == nil
    }

    func requests(for model: Digest) -> [RoutedRequest] {
        router.all.filter { $0.model == model && !$0.isAuxiliary }
    }

    func hasLayouts(_ model: Digest) -> Bool {
        authority.hasFixedMembers
            && layersByteCount(of: model) >= settings.placement.largeModelByteCount
    }

    func layersByteCount(of model: Digest) -> UInt64 {
        manifest(model)?.manifest.layerPieces.reduce(0) { $0 + $1.byteCount } ?? 0
    }

    /// The running nodes that take shares, or nil if others matter that choose by themselves.
    func layoutNodes(for model: Digest, at now: Instant) -> [NodeID]? {
        guard authority.followsLayouts, settings.trust.region == nil,
            gossip.known.count <= Limits.inventoryNodeCount
        else { return nil }
        var nodes: [NodeID] = []
        for signed in knownStates
        where signed.state.presence != .leaving && !isSuspected(signed.record, at: now) {
            if signed.record.capabilities.contains(.takesLayers) {
                nodes.append(signed.state.id)
            } else if circle.member(signed.state.id)?.takesModels != false
                || signed.state.holding(of: model) != nil
            {
                return nil
            }
        }
        return nodes.isEmpty ? nil : nodes
    }

    mutating func ask(
        _ nodes: [NodeID], about model: Digest, isWaiting: Bool, at now: Instant
    ) {
        capacities.begin(model, asking: nodes, isWaiting: isWaiting, at: now)
        for node in nodes {
            send(.askCapacity(model), to: node)
            // A state that comes second-hand may expire, and its node would lose its share.
            gossip.askOwnState(of: node, into: &outgoing)
        }
    }

    mutating func concludeRound(of model: Digest, at now: Instant) {
        guard capacities.isRipe(model, at: now) else { return }
        let requests = requests(for: model).sorted {
            $0.load.promptTokenCount > $1.load.promptTokenCount
        }
        guard let request = requests.first(where: \.needsStages) ?? requests.first,
            let manifest = manifest(model)?.manifest
        else { return }
        let round = layoutRound(for: request, longest: requests[0], at: now)
        switch round.decide(needs(of: manifest, for: requests[0])) {
        case .impossible: capacities.conclude(model, .impossible)
        case .runHere: capacities.conclude(model, .unneeded)
        case .awaitComputer: capacities.conclude(model, .arranged)
        case .refuse(let limit):
            capacities.conclude(model, .arranged)
            for request in requests where request.load.promptTokenCount > limit {
                if !pipelines.client.hasChain(request.id) { refuse(request.id, tokenLimit: limit) }
            }
        case .assign(let layout, let orders):
            capacities.conclude(model, .arranged, stages: layout.stages)
            if layout.copiedByteCount > 0 { askToOffer(model, at: now) }
            for order in orders {
                if order.purpose == .owner { ownerView.asked(order.node, at: now) }
                send(.holdLayers(order.layers, of: model, order.purpose), to: order.node)
            }
        }
    }

    private func layoutRound(for request: RoutedRequest, longest: RoutedRequest, at now: Instant)
        -> LayoutRound
    {
        var round = layoutRound(of: request.model, localNode: request.load.localNode, at: now)
        round.prompt = LongPrompt(longest)
        round.isPromptNew = !pipelines.client.hasChain(longest.id)
        round.isPromptForClient = localOptions(for: longest, at: now).suitableNode == nil
        round.isUrgent = request.needsStages
        round.canRunHere = canRunAlone(request, at: now)
        if pipelines.client.hasOpened(request.id),
            pipelines.client.chain(of: request.id).contains(where: { isAway($0.node, at: now) })
        {
            round.absence = now.since(request.disturbedAt)
        }
        let answered = round.computers.map(\.id)
        round.expectsComputer =
            now < request.beganAt + NodeSettings.quietMemberTime
            && circle.members.contains { $0.takesModels && !answered.contains($0.id) }
        return round
    }

    private func layoutRound(of model: Digest, localNode: NodeID?, at now: Instant) -> LayoutRound {
        let pieces = catalog[model].map { $0.pieces.dropFirst().prefix($0.holding.layerCount) }
        var round = LayoutRound(
            isStoredHere: pieces?.map { $0 == .complete } ?? [], localNode: localNode)
        guard let answers = capacities[model]?.capacities else { return round }
        for (node, capacity) in zip(answers.keys, answers.values) {
            var computer = LayoutComputer(node, capacity)
            computer.hasSlowPrompts = hasSlowPrompts(node)
            computer.isLocal = localNode.map { $0 == node } ?? isOnThisComputer(node)
            computer.roundTrip =
                computer.isLocal ? .zero : sessions.minimumRoundTrip(to: node) ?? .zero
            computer.loaded =
                ownerLayers(on: node).first { $0.model == model }?.layers ?? computer.loaded
            let loaded = gossip.known[node]?.signed.state.holding(of: model)?.layers
            round.add(computer, loaded: loaded, isAway: isAway(node, at: now))
        }
        return round
    }
}
