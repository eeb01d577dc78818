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
/// when a much faster layout has become possible. `Node+Shares.swift` is the nodes' side.
extension Node {
    // MARK: driver interface

    /// Asks the household's nodes what they can do for a model. False if it has no layouts.
    public mutating func askCapacities(
        for model: Digest, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        guard let nodes = layoutNodes(for: model, at: now) else { return false }
        ask(nodes, about: model, isWaiting: false, at: now)
        settle(at: now, into: &outbox)
        return true
    }

    public func awaitsCapacities(for model: Digest) -> Bool {
        capacities[model]?.awaited.isEmpty == false
    }

    /// The nodes that have answered. Those that serve nobody now have no memory, unless they are on
    /// this computer.
    public func layoutComputers(for model: Digest, localNode: NodeID?, at now: Instant)
        -> [LayoutComputer]
    {
        guard let answers = capacities[model]?.capacities else { return [] }
        return zip(answers.keys, answers.values).map { node, capacity in
            var computer = LayoutComputer(node, capacity)
            computer.hasSlowPrompts = hasSlowPrompts(node)
            computer.isLocal = localNode.map { $0 == node } ?? isOnThisComputer(node)
            if !computer.isLocal {
                computer.roundTrip = sessions.minimumRoundTrip(to: node) ?? .zero
            }
            if capacity.share.isEmpty, let own = gossip.known[node]?.signed.state.holding(of: model)
            {
                computer.held = own.layers
            }
            if isAway(node, at: now) {
                computer.capacity.diskByteCount = 0
                if node != localNode { computer.capacity.memoryByteCount = 0 }
            } else if node == localNode, let entry = catalog[model] {
                // The node may not have noticed a model that was just pulled.
                computer.capacity.isStored = (0..<entry.holding.layerCount).map {
                    capacity.stores($0) || entry.pieces[$0 + 1] == .complete
                }
            }
            return computer
        }
    }

    // MARK: requests

    /// Keeps the layout of a request's model up to date, and says what became of it.
    @discardableResult
    mutating func arrange(for request: RoutedRequest, isWaiting: Bool, at now: Instant)
        -> LayoutVerdict
    {
        let model = request.model
        guard isTransient, hasLayouts(model), !request.isLocal, !request.isAuxiliary,
            request.allowedPeers == nil,
            let nodes = layoutNodes(for: model, at: now)
        else { return .unneeded }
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
        guard settings.circle.isHome, let request = router[id], !request.needsStages else { return }
        let chain = pipelines.client.chain(of: id)
        guard chain.count > 1, chain.allSatisfy({ $0.node != self.id && !isAway($0.node, at: now) })
        else { return }
        arrange(for: request, isWaiting: false, at: now)
    }

    func hasLayouts(_ model: Digest) -> Bool {
        settings.circle.isHome
            && layersByteCount(of: model) >= settings.placement.largeModelByteCount
    }

    func layersByteCount(of model: Digest) -> UInt64 {
        manifest(model)?.manifest.layerPieces.reduce(0) { $0 + $1.byteCount } ?? 0
    }

    /// The running nodes that take shares, or nil if others matter that choose by themselves.
    func layoutNodes(for model: Digest, at now: Instant) -> [NodeID]? {
        guard settings.circle.isHome, !isManaged, settings.trust.region == nil,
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
        let requests = router.ids.compactMap { router[$0] }.filter {
            $0.model == model && !$0.isAuxiliary
        }
        guard let request = requests.first(where: \.needsStages) ?? requests.first,
            let manifest = manifest(model)?.manifest
        else { return }
        let computers = layoutComputers(for: model, localNode: request.load.localNode, at: now)
        let hasAllLayers = (0..<manifest.layerCount).allSatisfy { layer in
            catalog[model]?.pieces[layer + 1] == .complete
                || computers.contains { $0.capacity.stores(layer) }
        }
        guard hasAllLayers,
            let layout = Layout.plan(
                settings.needs(of: manifest, positionCount: Layout.positionCount), on: computers,
                isUrgent: request.needsStages)
        else {
            return capacities.conclude(model, .impossible)
        }
        let local = computers.first(where: \.isLocal)?.id
        let runsHere =
            canRunAlone(request, at: now) && !layout.isCurrent
            && layout.stages.count == 1 && (local == nil || local == layout.stages[0].id)
        capacities.conclude(model, runsHere ? .unneeded : .arranged)
        if !runsHere, !isWorthWaiting(request, insteadOf: layout, on: computers, at: now) {
            assign(layout, to: computers, for: request, at: now)
        }
    }

    /// Whether a computer that would make a new layout unnecessary may soon return or appear.
    private func isWorthWaiting(
        _ request: RoutedRequest, insteadOf layout: Layout, on computers: [LayoutComputer],
        at now: Instant
    ) -> Bool {
        guard !layout.isCurrent else { return false }
        // Waiting for a computer as long as its replacement would take at most doubles the wait.
        let mayReturn =
            pipelines.client.hasOpened(request.id)
            && pipelines.client.chain(of: request.id).contains { isAway($0.node, at: now) }
            && now < request.disturbedAt + min(layout.copyTime, NodeSettings.rebootTime / 2)
        let mayAppear =
            request.needsStages && layout.copiedByteCount > 0
            && now < request.beganAt + NodeSettings.quietMemberTime
            && circle.members.contains { member in
                member.takesModels && !computers.contains { $0.id == member.id }
            }
        return mayReturn || mayAppear
    }

    private mutating func assign(
        _ layout: Layout, to computers: [LayoutComputer], for request: RoutedRequest,
        at now: Instant
    ) {
        let model = request.model
        // A working chain stays until the layers of a better one are on their disks.
        let purpose: LayerMessage.Purpose =
            request.needsStages ? .now : layout.copiedByteCount > 0 ? .store : .next
        if layout.copiedByteCount > 0 { askToOffer(model, at: now) }
        for computer in computers {
            let (share, old) = (layout.share(of: computer.id), computer.capacity.share)
            guard !isAway(computer.id, at: now) else {
                if purpose == .now, !share.isEmpty {
                    ask(computer.id, toLoad: share, of: model, at: now)
                }
                continue
            }
            // Layers beyond the current layout stay, since they help to read long prompts.
            let isNews = share != old && !layout.isCurrent
            guard isNews || purpose == .now && !share.isEmpty else { continue }
            send(.holdLayers(share, of: model, purpose), to: computer.id)
        }
    }
}
