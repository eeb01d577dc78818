internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Finds stages for this node's own requests, both initially and when a stage is lost or leaves.
///
/// This file gathers the candidates from gossip and the DHT. `chooseChain` in Placement finds the
/// fastest chain among them, `RequestRouter` decides what to do if there is none, and the pipeline
/// client installs the chain (ChainRepair.swift in Pipelines).
extension Node {
    /// Retries every request that lacks stages.
    mutating func advanceRequests(at now: Instant) {
        for id in router.ids {
            for stage in pipelines.client.leavingStages(of: id, at: now) {
                chooseSuccessor(of: stage.node, stage.layers, in: id, at: now)
            }
            guard let request = router[id], request.needsStages else { continue }
            if pipelines.client.hasChain(id) {
                replaceLostStages(of: id, at: now)
            } else {
                chooseStages(of: id, request, at: now)
            }
        }
    }

    /// Chooses the initial chain of a request.
    private mutating func chooseStages(
        of id: RequestID, _ request: RoutedRequest, at now: Instant
    ) {
        guard let manifest = pieceCore.manifest(request.model)?.manifest else {
            router.remove(id)
            report(.failed(.unknownModel), of: id)
            return
        }
        var choice = ChainChoice.missing([])
        for suspicionTime in [NodeSettings.suspicionTime, .zero] {
            let candidates = chainCandidates(for: request, suspicionTime: suspicionTime, at: now)
            choice = LinkTable(self, to: candidates.map(\.id), at: now)
                .chooseChain(for: request, layers: request.layers, among: candidates)
            if case .chain = choice { break }
        }
        switch choice {
        case .chain(let chain, _):
            router.stagesChosen(for: id)
            pipelines.client.open(
                id, model: request.model, chain: assignments(chain),
                hiddenSize: manifest.hiddenSize, positionLimit: request.positionLimit,
                activations: request.load.activations, at: now,
                into: &outgoing)
        case .missing(let missing): wait(for: missing, id, at: now)
        }
    }

    /// Excludes a request's lost stages for a while, and looks for replacements.
    mutating func stagesLost(_ losses: [StageLoss], of id: RequestID, at now: Instant) {
        directory.suspectSilentPeers(at: now)
        for loss in losses
        where [.refused(.layersNotHeld), .refused(.leaving)].contains(loss.cause) {
            // The node's known state is stale and would mislead the next choice too.
            directory.forgetAds(of: loss.node)
            gossip.askOwnState(of: loss.node, into: &outgoing)
        }
        let sequences = losses.map { knownRecord(of: $0.node)?.sequence ?? 0 }
        for loss in losses where loss.cause == .silent || loss.cause == .unreachable {
            guard let record = knownRecord(of: loss.node) else { continue }
            directory.suspect(record, at: now)
            // Placement must treat the node as gone too.
            neighborsChanged = true
        }
        let hasOpened = pipelines.client.hasOpened(id)
        let late = losses.filter { $0.cause == .silent || $0.cause == .stuck }.map(\.node)
        let strangers = late.filter { isStranger($0) }
        if hasOpened { apply(verifier.timedOut(strangers), at: now) }
        router.stagesLost(losses, sequences: sequences, in: id, hasOpened: hasOpened, at: now)
        replaceLostStages(of: id, at: now)
    }

    /// Fills the gaps in a chain with nodes from outside it. If that fails, the layers of the
    /// adjacent stages, and finally of all stages, are reassigned too, possibly to the same nodes.
    private mutating func replaceLostStages(of id: RequestID, at now: Instant) {
        guard let request = router[id] else { return }
        guard request.lossCount <= Limits.repairCount else { return giveUp(id, [], at: now) }
        guard !pipelines.client.gaps(of: id).isEmpty else {
            // The silent stages have responded again.
            router.stagesChosen(for: id)
            return
        }
        let chain = pipelines.client.chain(of: id)
        let (awaited, isOffline) = assessOutage(of: id, at: now)
        var missing: [LayerRange] = []
        for suspicionTime in [NodeSettings.suspicionTime, .zero] {
            let candidates = chainCandidates(for: request, suspicionTime: suspicionTime, at: now)
                .filter { isOffline ? $0.id == self.id : !awaited.contains($0.id) }
            let links = LinkTable(self, to: candidates.map(\.id) + chain.map(\.node), at: now)
            for reach in [0, 1, chain.count] {
                let gaps = pipelines.client.gaps(of: id, reach: reach)
                let (filling, lacking) = RequestRouter.fill(
                    gaps, of: chain, from: candidates, for: request, links: links)
                if reach == 0, missing.isEmpty { missing = lacking }
                guard lacking.isEmpty, replace(filling, in: id, at: now) else { continue }
                router.stagesChosen(for: id)
                // The replacements may be suspected nodes, so other holders are recruited in
                // parallel.
                if !missing.isEmpty { askForLayers(missing, id, at: now) }
                return
            }
        }
        wait(for: missing, id, at: now)
    }

    /// Returns the silent stages, and whether this node's own connection seems to be down.
    private mutating func assessOutage(of id: RequestID, at now: Instant)
        -> (awaited: [NodeID], isOffline: Bool)
    {
        let silent = pipelines.client.silentStages(of: id)
        let (isOffline, isNew) = router.assessOutage(
            of: id, silentSince: silent.map(\.since).min(), heardAt: sessions.lastHeardAt, at: now)
        if isNew { askSpares(of: id, at: now) }
        return (silent.map(\.node), isOffline)
    }

    private mutating func replace(
        _ filling: [(ChainGap, Chain)], in id: RequestID, at now: Instant
    ) -> Bool {
        for (gap, chain) in filling {
            let isPlaced = pipelines.client.replace(
                id, layers: gap.layers, with: assignments(chain), at: now, into: &outgoing)
            guard isPlaced else { return false }
        }
        return true
    }

    private func assignments(_ chain: Chain) -> [StageAssignment] {
        let assignments = chain.stages.compactMap { stage in
            knownRecord(of: stage.id).map { StageAssignment(record: $0, layers: stage.layers) }
        }
        // Candidates without a record were filtered out.
        precondition(assignments.count == chain.stages.count)
        return assignments
    }

    /// Lets the router decide what a request does about layers without a stage.
    private mutating func wait(for missing: [LayerRange], _ id: RequestID, at now: Instant) {
        guard let request = router[id] else { return }
        var stall = RequestRouter.Stall()
        stall.isLoadingHere = loadOwnLayers(missing, for: id, at: now)
        stall.hasOpened = pipelines.client.hasOpened(id)
        stall.hasSilentStages = !pipelines.client.silentStages(of: id).isEmpty
        stall.areHoldersBusy = request.lineSince != nil && areHeld(missing, for: request, at: now)
        for event in router.wait(for: missing, in: id, stall, random: &random, at: now) {
            switch event {
            case .giveUp: giveUp(id, missing, at: now)
            case .releaseSeats: pipelines.client.giveBack(id, into: &outgoing)
            case .reportWaiting: report(.waiting(missing: missing), of: id)
            case .recruitHolders: askForLayers(missing, id, at: now)
            case .searchHolders:
                searchHolders(of: request.model, missing: missing, at: now)
                meetRegion(for: request, at: now)
            }
        }
    }

    /// Whether each of these layers has an idle holder, counting those that recently refused.
    func areHeld(
        _ layers: [LayerRange], for request: RoutedRequest, at now: Instant
    ) -> Bool {
        var all = request
        all.resting = []
        return chainCandidates(for: all, suspicionTime: .zero, at: now).covers(layers)
    }

    /// Fails a request with its current obstacle.
    private mutating func giveUp(_ id: RequestID, _ missing: [LayerRange], at now: Instant) {
        guard let request = router.remove(id) else { return }
        pipelines.client.cancel(id, into: &outgoing)
        report(.failed(obstacle(to: request, missing: missing, at: now)), of: id)
    }

    /// Explains why layers have no stage. If they have holders, the reason is the last lost stage.
    /// Otherwise it is the state of the nodes that could hold them.
    func obstacle(
        to request: RoutedRequest, missing: [LayerRange], at now: Instant
    ) -> RequestEnd {
        if let loss = request.lastLoss, areHeld(missing, for: request, at: now) {
            return .failed(.stageLost(loss))
        }
        if catalog[request.model]?.isLoading == true { return .loadingHere(missing) }
        let held = holders(of: request.model, at: now)
        let format = request.load.activations
        let able = held.filter { knownRecord(of: $0.id)?.computes(format) ?? true }
        if held.covers(missing), !able.covers(missing) {
            return .holdersIncompatible(missing, format)
        }
        let allowed = vetted(held.filter { isInRegion($0.id) }, for: request)
        if held.covers(missing), !allowed.covers(missing) { return .holdersNotAllowed(missing) }
        // A shortage takes precedence, because waiting for loads can't resolve it.
        if let shortage = shortage(of: request.model, at: now) { return .modelTooLarge(shortage) }
        let states = gossip.known.values.map(\.signed.state)
        let loading = states.filter { state in
            state.presence == .idle
                && state.pending.contains { pending in
                    pending.model == request.model
                        && missing.contains { $0.overlaps(pending.layers) }
                }
        }
        guard loading.isEmpty else {
            return .layersLoading(missing, nodeCount: loading.count)
        }
        let others = states.filter { state in
            state.presence != .idle && state.presence != .leaving
                && state.holding(of: request.model) != nil
        }
        guard let first = others.first else {
            let other = namesake(of: request.model, among: states)
            return other.map { .namesake(pinned: request.model, served: $0) }
                ?? .layersMissing(missing)
        }
        return .holdersNotIdle(missing, nodeCount: others.count, first.presence)
    }

    /// A different model with the same name that these nodes serve instead.
    private func namesake(of model: Digest, among states: [NodeState]) -> Digest? {
        let served = states.flatMap(\.holdings).map(\.model)
        guard !served.contains(model), let name = pieceCore.manifest(model)?.manifest.name else {
            return nil
        }
        return served.first { pieceCore.manifest($0)?.manifest.name == name }
    }

    /// The holders that are eligible for a request: those known from gossip, then those from the
    /// DHT.
    ///
    /// - Parameter suspicionTime: How long a node is excluded after it failed to reply.
    func chainCandidates(
        for request: RoutedRequest, suspicionTime: Interval = NodeSettings.suspicionTime,
        at now: Instant
    ) -> [ChainCandidate] {
        let candidates = holders(of: request.model, at: now).filter { candidate in
            guard let record = knownRecord(of: candidate.id) else { return false }
            return record.computes(request.load.activations)
                && !request.avoided.contains(candidate.id) && !request.isResting(record, at: now)
                && !isSuspected(record, for: suspicionTime, at: now) && isInRegion(candidate.id)
        }
        return vetted(candidates, for: request)
    }

    func holders(of model: Digest, at now: Instant) -> [ChainCandidate] {
        var candidates: [ChainCandidate] = []
        func add(_ state: NodeState) {
            guard state.presence == .idle, let holding = state.holding(of: model),
                !holding.layers.isEmpty
            else { return }
            candidates.append(
                ChainCandidate(
                    id: state.id, holding: holding, layerMicroseconds: state.layerMicroseconds,
                    activeRequestCount: state.activeRequestCount))
        }
        for known in gossip.known.values { add(known.signed.state) }
        if isTransient {
            if let own = ownCandidate(for: model) { candidates.append(own) }
        } else {
            add(gossip.ownState)
        }
        for ad in directory.adHolders.ads(for: model, at: now) where !ad.holding.layers.isEmpty {
            // A node's gossiped state is newer than its provider records.
            guard !candidates.contains(where: { $0.id == ad.record.id }),
                gossip.known[ad.record.id]?.signed.state.presence ?? .idle == .idle
            else { continue }
            candidates.append(
                ChainCandidate(
                    id: ad.record.id, holding: ad.holding, layerMicroseconds: 0,
                    activeRequestCount: 0))
        }
        return candidates
    }

    private mutating func searchHolders(
        of model: Digest, missing: [LayerRange], at now: Instant
    ) {
        var blocks: [Int] = []
        for range in missing where !range.isEmpty {
            let last = (range.upper - 1) / Topic.layersPerBlock
            for block in range.lower / Topic.layersPerBlock...last where !blocks.contains(block) {
                blocks.append(block)
            }
        }
        for block in blocks.prefix(NodeSettings.holderSearchCount) {
            _ = kademlia.findAds(
                topic: Topic.layers(of: model, block: block), wanted: Limits.holderAdCount,
                urgent: true, at: now, into: &outgoing)
        }
        // A client receives no gossip pushes, so it polls.
        if isTransient { askStates(at: now) }
    }

    // MARK: migration

    /// Looks for one node to take over from a leaving stage. If there is none, the stage serves as
    /// long as it can and is replaced once it is gone.
    mutating func chooseSuccessor(
        of leaver: NodeID, _ layers: LayerRange, in id: RequestID, at now: Instant
    ) {
        guard let request = router[id] else { return }
        let current = pipelines.client.chain(of: id)
        guard let place = current.firstIndex(where: { $0.node == leaver && $0.layers == layers })
        else { return }
        let candidates = chainCandidates(for: request, at: now)
        let links = LinkTable(self, to: candidates.map(\.id) + current.map(\.node), at: now)
        let successor = RequestRouter.successor(
            at: place, of: current, from: candidates, for: request, links: links)
        guard let successor, let record = knownRecord(of: successor) else { return }
        pipelines.client.migrate(
            id, from: leaver, to: StageAssignment(record: record, layers: layers), at: now,
            into: &outgoing)
    }

    // MARK: spares and recruits

    /// Probes possible replacements while a step is overdue, so that a failover wastes no time on
    /// nodes that are gone too.
    mutating func askSpares(of id: RequestID, at now: Instant) {
        guard let request = router.takeSpareTurn(of: id, at: now) else { return }
        let candidates = chainCandidates(for: request, at: now).filter { $0.id != self.id }
        let spares = RequestRouter.spares(for: pipelines.client.chain(of: id), from: candidates) {
            roundTripMicroseconds($0)
        }
        for spare in spares {
            guard let record = knownRecord(of: spare) else { continue }
            directory.probed(record, at: now)
            gossip.askOwnState(of: spare, into: &outgoing)
        }
    }

    /// Asks one more node to load each missing range, and polls the nodes asked earlier.
    mutating func askForLayers(_ missing: [LayerRange], _ id: RequestID, at now: Instant) {
        guard pipelines.client.hasChain(id),
            let request = router.takeRecruitingTurn(of: id, at: now)
        else { return }
        for node in request.wantedFrom { gossip.askOwnState(of: node, into: &outgoing) }
        let chain = pipelines.client.chain(of: id).map(\.node)
        let candidates = possibleHolders(for: request, at: now).filter { !chain.contains($0) }
        for (node, layers) in router.recruit(candidates, for: missing, in: id) {
            pipelines.client.askToHold(layers, of: request.model, by: node, into: &outgoing)
        }
    }

    /// The idle nodes that serve a request's model and could load other layers of it, best first.
    private func possibleHolders(for request: RoutedRequest, at now: Instant) -> [NodeID] {
        var states = gossip.known.values.map(\.signed.state)
        if !isTransient { states.append(gossip.ownState) }
        states.removeAll { state in
            guard state.presence == .idle, state.holding(of: request.model) != nil,
                let record = knownRecord(of: state.id), record.computes(request.load.activations)
            else { return true }
            return request.isResting(record, at: now) || isSuspected(record, at: now)
        }
        return RequestRouter.rankRecruits(states, for: request.model) {
            $0 == id ? 0 : roundTripMicroseconds($0)
        }
    }
}

extension [ChainCandidate] {
    /// Whether each of these layers has a holder.
    fileprivate func covers(_ layers: [LayerRange]) -> Bool {
        layers.flatMap(\.range).allSatisfy { layer in contains { $0.holding.layers.contains(layer) }
        }
    }
}
