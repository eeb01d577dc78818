internal import Circle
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
/// This extension only gathers inputs and applies decisions. `ChainPlanner` and `FailoverSearch`
/// choose the nodes, `Remedy` and `RequestRouter` decide what to do if there are none, and the
/// pipeline client installs the chain.
extension Node {
    /// Retries the search for stages of every request that lacks some, or has a stage that is
    /// leaving.
    mutating func advanceRequests(at now: Instant) {
        for id in pipelines.client.requestsWithLeavingStages {
            for stage in pipelines.client.leavingStages(of: id, at: now) {
                chooseSuccessor(of: stage.node, stage.layers, in: id, at: now)
            }
        }
        for id in router.idsToAdvance(at: now) {
            guard let request = router[id] else { continue }
            greetLocalNode(for: request, at: now)
            guard request.needsStages, !request.awaitsRoom || request.nextDeadline <= now else {
                continue
            }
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
        let planner = planner(for: request, at: now)
        switch planner.firstChain() {
        case .stages(let fastest):
            guard let stages = chainWithRoom(for: request, insteadOf: fastest, planner, at: now)
            else { return wait(for: [request.layers], id, planner, at: now) }
            if let peer = planner.neglectedCandidate(beside: stages) {
                gossip.askOwnState(of: peer, into: &outgoing)
            }
            if isTransient { renewStates(for: stages, at: now) }
            router.stagesChosen(for: id)
            pipelines.client.open(
                id, model: request.model, chain: stages,
                hiddenSize: manifest.hiddenSize, imageValueCount: request.load.imageValueCount,
                positionLimit: request.positionLimit,
                precision: request.load.precision, isLocal: request.isLocal,
                layerPatience: authority.hasFixedMembers
                    || stages.allSatisfy { $0.node == request.load.localNode }
                    ? manifest.layerTime(at: NodeSettings.slowDiskRate) : .zero,
                customer: request.load.customer, at: now, into: &outgoing)
        case .missing(let missing):
            guard let twin = servedTwin(of: manifest, for: request, at: now) else {
                return wait(for: missing, id, planner, at: now)
            }
            router.setModel(twin, of: id)
            if let request = router[id] { chooseStages(of: id, request, at: now) }
        }
    }

    /// Asks for node states if a client knows an untrusted stage only from a provider record. Those
    /// outlast its states, and may lack the holders that could check the request.
    private mutating func renewStates(for stages: [StageAssignment], at now: Instant) {
        let stage = stages.first {
            $0.node != id && gossip.known[$0.node] == nil && isStranger($0.node)
        }
        guard let stage else { return }
        askStates(at: now)
        // Only this reply is sure to be about as quick as the stage's acceptance.
        if !sessions.informants.prefix(NodeSettings.stateAskCount).contains(stage.node) {
            gossip.askStates(of: stage.node, at: now, into: &outgoing)
        }
    }

    /// A model with the same weights as a request's, for which a whole chain exists, if any.
    private func servedTwin(of manifest: ModelManifest, for request: RoutedRequest, at now: Instant)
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

    /// Excludes a request's lost stages for a while, and looks for replacements.
    mutating func stagesLost(_ losses: [StageLoss], of id: RequestID, at now: Instant) {
        directory.suspectSilentPeers(at: now)
        for loss in losses where loss.cause.revealsStaleState {
            // The node's known state is stale and would mislead the next choice too.
            if loss.cause == .refused(.layersNotHeld), let model = router[id]?.model {
                directory.refuteAd(for: model, of: loss.node)
            } else {
                directory.forgetAds(of: loss.node)
            }
            gossip.askOwnState(of: loss.node, into: &outgoing)
        }
        for stage in pipelines.client.chain(of: id)
        where losses.contains(where: { $0.node == stage.node && $0.cause.isFull }) {
            router.refusedLoads.add(stage, beside: openStages(beside: id), at: now)
        }
        let sequences = losses.map { knownRecord(of: $0.node)?.sequence ?? 0 }
        for loss in losses where loss.cause.suggestsNodeIsDown {
            guard let record = knownRecord(of: loss.node) else { continue }
            directory.suspect(record, at: now)
            // Placement must treat the node as gone too.
            neighborsChanged = true
        }
        let hasOpened = pipelines.client.hasOpened(id)
        let strangers = losses.filter(\.cause.isTimeout).map(\.node).filter { isStranger($0) }
        if hasOpened { apply(verifier.timedOut(strangers), at: now) }
        router.stagesLost(losses, sequences: sequences, in: id, hasOpened: hasOpened, at: now)
        // Every result waits for both chains of a spot check.
        if router[id]?.isThrashing(at: now) == true, !verifier.siblings(of: id).isEmpty {
            report(.waiting(missing: losses.map(\.layers)), of: id)
        }
        replaceLostStages(of: id, at: now)
    }

    /// Installs replacements for the lost stages of a request's chain, or lets the request wait if
    /// there are none.
    private mutating func replaceLostStages(of id: RequestID, at now: Instant) {
        guard let request = router[id] else { return }
        guard !request.hasLostTooMany else { return giveUp(id, [], at: now) }
        guard !pipelines.client.gaps(of: id).isEmpty else {
            // The silent stages have responded again.
            router.stagesChosen(for: id)
            return
        }
        let (silent, isOffline) = assessOutage(of: id, at: now)
        let planner = planner(for: request, at: now)
        // A large swarm always has one more node to ask.
        if planner.hasAdmission, request.lineSince != nil, !request.hasOpened,
            request.patienceEnd <= now
        {
            return giveUp(id, pipelines.client.gaps(of: id).map(\.layers), at: now)
        }
        var search = FailoverSearch(planner, silentStages: silent, isOffline: isOffline)
        while let reach = search.nextReach {
            let gaps = pipelines.client.gaps(of: id, reach: reach).map(ChainPlanner.Gap.init)
            guard let found = search.fill(gaps), install(found, in: id, at: now) else { continue }
            router.stagesChosen(for: id)
            // The replacements may be suspected nodes, so other holders are recruited in parallel.
            if !search.missing.isEmpty, arrange(for: request, isWaiting: true, at: now) == .unneeded
            {
                askForLayers(search.missing, id, at: now)
            }
            return
        }
        wait(for: search.missing, id, planner, at: now)
    }

    /// Returns the stages of a request that have gone silent, and whether this node's own
    /// connection seems to be down.
    private mutating func assessOutage(of id: RequestID, at now: Instant)
        -> (silent: [NodeID], isOffline: Bool)
    {
        let silent = pipelines.client.silentStages(of: id)
        let (isOffline, isNew) = router.assessOutage(
            of: id, silentSince: silent.map(\.since).min(), heardAt: sessions.lastHeardAt, at: now)
        if isNew { askSpares(of: id, at: now) }
        return (silent.map(\.node), isOffline)
    }

    private mutating func install(
        _ replacements: [FailoverSearch.Replacement], in id: RequestID, at now: Instant
    ) -> Bool {
        replacements.allSatisfy {
            pipelines.client.replace(
                id, layers: $0.layers, with: $0.stages, at: now, into: &outgoing)
        }
    }

    /// Handles a request that has layers without a stage: it keeps searching, queues or fails, as
    /// `RequestRouter` decides.
    private mutating func wait(
        for missing: [LayerRange], _ id: RequestID, _ planner: ChainPlanner, at now: Instant
    ) {
        if planner.fullHolder(of: missing) != nil { router.enqueue(id, at: now) }
        guard let request = router[id] else { return }
        var stall = RequestRouter.Stall()
        let layout = arrange(for: request, isWaiting: true, at: now)
        var options = localOptions(for: request, at: now)
        options.hasLongPrompt =
            layout == .arranged
            && requests(for: request.model).contains { $0.needsStages && LongPrompt($0) != nil }
        let remedy = Remedy(for: missing, layout: layout, options: options, at: now)
        router.follow(remedy.local, for: id, at: now)
        switch remedy.local {
        case .askNode(let node, let layers): ask(node, toLoad: layers, of: request.model, at: now)
        case .load(let layers):
            host(at: now) { $0.standIn(with: layers, of: request.model, given: $1) }
        case .notDue, .postpone, .retry, .pass: break
        }
        stall.isLoadingHere = remedy.isLoadingHere
        stall.isCircleLoading = isCircleLoading(missing, of: request.model)
        if stall.isCircleLoading, let manifest = pieceCore.manifest(request.model)?.manifest {
            stall.copyTime =
                manifest.layerTime(at: NodeSettings.assumedUplinkRate) * manifest.layerCount
        }
        stall.isMemberAway = pipelines.client.chain(of: id).contains { isAway($0.node, at: now) }
        stall.hasOpened = pipelines.client.hasOpened(id)
        stall.isBehindOthers =
            layout == .arranged && !stall.hasOpened
            && gossip.known.values.contains { $0.signed.state.activeRequestCount > 0 }
        stall.hasSilentStages = !pipelines.client.silentStages(of: id).isEmpty
        stall.areHoldersBusy = request.lineSince != nil && planner.areHeld(missing)
        for event in router.wait(for: missing, in: id, stall, random: &random, at: now) {
            switch event {
            case .giveUp: giveUp(id, missing, at: now)
            case .releaseSeats: pipelines.client.giveBack(id, into: &outgoing)
            case .reportWaiting: report(.waiting(missing: missing), of: id)
            case .recruitHolders:
                if remedy.remote.isEmpty { router.stopRecruiting(for: id) }
                for step in remedy.remote {
                    switch step {
                    case .recruitHolders: askForLayers(missing, id, at: now)
                    case .askCircle: askCircle(for: id, isLoading: stall.isCircleLoading, at: now)
                    case .askForMemory: askForMemory(missing, id, at: now)
                    }
                }
            case .searchHolders:
                searchHolders(of: request.model, missing: missing, at: now)
                meetRegion(for: request, at: now)
            }
        }
    }

    /// Fails a request that found no stages for some layers, and reports why.
    private mutating func giveUp(_ id: RequestID, _ missing: [LayerRange], at now: Instant) {
        guard let request = router.remove(id) else { return }
        pipelines.client.cancel(id, into: &outgoing)
        report(.failed(obstacle(to: request, missing: missing, at: now)), of: id)
    }

    /// Explains why some layers of a request have no stage, for an error or a progress message.
    func obstacle(to request: RoutedRequest, missing: [LayerRange], at now: Instant) -> RequestEnd {
        let (model, planner) = (request.model, planner(for: request, at: now))
        let options = localOptions(for: request, at: now)
        let isLoading = options.entry?.isLoading == true || options.isNodeLoading
        if isCutOff(at: now), !request.isLocal, !isLoading { return .noPeerResponds }
        if let loss = options.crashedStage, !isLoading { return .failed(.stageLost(loss)) }
        if let obstacle = planner.obstacle(to: missing, isLoadingHere: isLoading) {
            // Provider records outlive a household's computer, whose absence is the real cause.
            guard case .failed(.stageLost(let loss)) = obstacle, authority.hasFixedMembers,
                loss.node != id,
                gossip.known[loss.node]?.signed.state.presence ?? .leaving == .leaving
            else { return obstacle }
            return circleShortage(of: model, at: now).map(RequestEnd.modelTooLarge)
                ?? .layersMissing(missing)
        }
        // A shortage takes precedence, because waiting for loads can't resolve it.
        if let shortage = circleShortage(of: model, at: now) { return .modelTooLarge(shortage) }
        if isBlockedByPins(model) { return .memoryInUse }
        let holders = holders(of: model, at: now)
        let absence = holders.absence(of: missing) { pieceCore.manifest($0)?.manifest.name }
        guard case .layersMissing = absence else { return absence }
        let isCrowdedOut = pieceCore.manifest(model).map { holders.isCrowdedOut($0.manifest) }
        return options.shortage ?? (isCrowdedOut == true ? .memoryInUse : absence)
    }

    /// Whether all of an operator's nodes have fallen silent. A household's few computers may well
    /// be off, and are named instead.
    private func isCutOff(at now: Instant) -> Bool {
        isInFleet && !settings.circle.isHome && sessions.lastHeardAt != .origin
            && now.since(sessions.lastHeardAt) >= NodeSettings.cutOffTime
    }

    private mutating func searchHolders(of model: Digest, missing: [LayerRange], at now: Instant) {
        for block in LayerBlock.covering(missing.flatMap(\.range), of: model) {
            findHolders(of: block, isUrgent: true, at: now)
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
        guard let request = router[id],
            let successor = planner(for: request, at: now).successor(of: leaver, layers)
        else { return }
        pipelines.client.migrate(id, from: leaver, to: successor, at: now, into: &outgoing)
    }

    // MARK: spares and recruits

    /// Probes possible replacements while a step is overdue, so that a failover wastes no time on
    /// nodes that are gone too.
    mutating func askSpares(of id: RequestID, at now: Instant) {
        guard let request = router.takeSpareTurn(of: id, at: now) else { return }
        for spare in planner(for: request, at: now).spares() {
            directory.probed(spare, at: now)
            gossip.askOwnState(of: spare.id, into: &outgoing)
        }
    }

    /// Asks one more idle node to load each range of layers that a request lacks, and polls the
    /// nodes asked earlier.
    mutating func askForLayers(_ missing: [LayerRange], _ id: RequestID, at now: Instant) {
        guard pipelines.client.hasChain(id),
            let request = router.takeRecruitingTurn(of: id, at: now)
        else { return }
        for node in request.wantedFrom { gossip.askOwnState(of: node, into: &outgoing) }
        let candidates = planner(for: request, at: now).recruits()
        for (node, layers) in router.recruit(candidates, for: missing, in: id) {
            pipelines.client.askToHold(layers, of: request.model, by: node, into: &outgoing)
        }
    }

    /// Tells the nodes that serve a request's model alongside others that it is waiting for layers,
    /// so that they free memory for it. A household's nodes also stop waiting for an absent one.
    private mutating func askForMemory(_ missing: [LayerRange], _ id: RequestID, at now: Instant) {
        guard let layers = missing.first, let request = router.takeMemoryTurn(of: id, at: now)
        else { return }
        let planner = planner(for: request, at: now)
        for node in planner.sharingNodes(includesAll: authority.hasFixedMembers) {
            pipelines.client.askToHold(layers, of: request.model, by: node, into: &outgoing)
        }
    }
}

extension ModelManifest {
    /// How long the largest layer takes at a rate in bytes per second, but at most a day.
    fileprivate func layerTime(at rate: Int) -> Interval {
        let byteCount = layerPieces.map(\.byteCount).max() ?? 0
        return .seconds(min(86_400, Int(clamping: byteCount) / rate))
    }
}
