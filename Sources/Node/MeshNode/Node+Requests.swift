internal import Accounting
internal import Circle
internal import Gossip
internal import Groups
internal import Identity
internal import Pieces
public import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// The driver's interface to this node's own requests and to its work as a stage, and the handling
/// of pipeline events.
extension Node {
    // MARK: driver interface, as a client

    /// Finds and opens a chain for a model. Emits `requestOpened` or `requestFailed`.
    ///
    /// - Parameters:
    ///   - patience: How long to wait for layers without a holder, initially and after each loss of
    ///     stages.
    ///   - layers: The layers to run, or nil for all.
    ///   - isLocal: Whether this node must run all layers itself, loading them if necessary.
    ///   - allowed: The only peers that may run layers of the request, or nil for any.
    public mutating func openRequest(
        model: Digest, layers: LayerRange? = nil, positionLimit: Int,
        load: RequestLoad = RequestLoad(), patience: Interval,
        isLocal: Bool = false, allowed: [NodeID]? = nil, at now: Instant, into outbox: inout Outbox
    ) -> RequestID {
        if !isLocal { endStandingIn(at: now) }
        let id = pipelines.client.newRequest()
        if router.isFull(isBackground: load.isBackground) {
            emit(event: .requestFailed(id, .tooMany))
        } else if let manifest = pieceCore.manifest(model)?.manifest {
            var request = RoutedRequest(
                id, model: model, layerCount: manifest.layerCount, hiddenSize: manifest.hiddenSize,
                positionLimit: positionLimit, patience: patience, at: now)
            request.layers = layers ?? request.layers
            (request.isLocal, request.allowedPeers, request.load) = (isLocal, allowed, load)
            if load.localNode != nil {
                request.cacheByteCount = settings.needs(
                    of: manifest, positionCount: load.promptTokenCount
                ).reduce(0) { $0 + $1.cacheByteCount }
            }
            open(request, at: now)
        } else {
            emit(event: .requestFailed(id, .unknownModel))
        }
        if isTransient { directory.startRefreshing(at: now) }
        settle(at: now, into: &outbox)
        return id
    }

    /// Starts routing a request, and tries to choose its chain.
    ///
    /// - Parameter loadsHere: Whether this node may load layers that no peer holds.
    mutating func open(_ request: RoutedRequest, loadsHere: Bool = true, at now: Instant) {
        router.add(request, loadsHere: loadsHere, at: now)
        returnToLocalNode(for: request.id, at: now)
        advanceRequests(at: now)
    }

    mutating func drop(_ id: RequestID) {
        router.remove(id)
        pipelines.client.cancel(id, into: &outgoing)
    }

    /// Sends the activations of new tokens through a request's chain, as one step. Returns false if
    /// too many steps are in flight.
    ///
    /// - Parameters:
    ///   - resultCount: The number of trailing tokens whose results are wanted.
    ///   - embeddings: The same activations in the model's storage format, if they are embeddings.
    ///   - settledPosition: For a tentative step, a position below which no later step starts.
    ///   - mayBeCached: Whether an earlier request may share the prefix that ends with these
    ///     tokens.
    public mutating func step(
        _ id: RequestID, position: Int, rowCount: Int, resultCount: Int, rows: [UInt8],
        embeddings: [PackedRow] = [], settledPosition: Int? = nil, mayBeCached: Bool = false,
        at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        if verifier.isChecking(id) {
            var step = Step(
                request: id, index: 0, position: position, rowCount: rowCount,
                resultCount: resultCount, rows: rows)
            (step.embeddings, step.settledPosition) = (embeddings, settledPosition)
            let isAdded = verifier.add(step, mayBeCached: mayBeCached, to: id)
            verifier.sendUnsentSteps(of: id, on: &pipelines, at: now, into: &outgoing)
            settle(at: now, into: &outbox)
            return isAdded
        }
        guard router.contains(id) else { return false }
        let isSent = pipelines.step(
            id, position: position, rowCount: rowCount, resultCount: resultCount, rows: rows,
            embeddings: embeddings, settledPosition: settledPosition, mayBeCached: mayBeCached,
            at: now, into: &outgoing)
        settle(at: now, into: &outbox)
        return isSent
    }

    /// Closes a request gracefully. The stages then send receipts.
    public mutating func closeRequest(
        _ id: RequestID, at now: Instant, into outbox: inout Outbox
    ) {
        for lane in endCheck(of: id, at: now) { endRequest(lane, isCanceled: false, at: now) }
        settle(at: now, into: &outbox)
    }

    /// Cancels a request immediately.
    public mutating func cancelRequest(
        _ id: RequestID, at now: Instant, into outbox: inout Outbox
    ) {
        for lane in endCheck(of: id, at: now) { endRequest(lane, isCanceled: true, at: now) }
        settle(at: now, into: &outbox)
    }

    /// The reason why a request is waiting, or nil if it isn't.
    public func obstacle(to id: RequestID, at now: Instant) -> RequestEnd? {
        guard let request = router[id], request.needsStages else { return nil }
        return obstacle(to: request, missing: request.missing, at: now)
    }

    /// The largest number of tokens that one step of a request's prompt should have. A stage passes
    /// a step on only once it has all of it, so on a slow link small steps let the hops overlap.
    public func stepRowLimit(of id: RequestID, at now: Instant) -> Int {
        guard let request = router[id], !pipelines.client.prefixCacheUse(of: id).isHashing else {
            return .max
        }
        let stages = pipelines.client.chain(of: id).map(\.node)
        return links(to: stages, at: now).stepRowLimit(
            of: request, on: stages, rowsPerSecond: pipelines.client.rowsPerSecond(of: id))
    }

    /// What speculative decoding has to respect on the chains that run a request.
    public func conditions(of id: RequestID) -> ChainConditions {
        let replicas = verifier.replicas(of: id)
        let stages = replicas.flatMap { pipelines.client.chain(of: $0) }
        let demand = router[id].flatMap { request in
            stages.compactMap { gossip.known[$0.node]?.signed.state.demand(for: request.model) }
                .max()
        }
        return ChainConditions(
            acceptsTentativeSteps: replicas.allSatisfy {
                pipelines.client.acceptsTentativeSteps($0)
            },
            isMetered: record.isMetered || stages.contains { $0.record.isMetered },
            requestCount: Double(demand ?? 0) / 10,
            rowsPerSecond: pipelines.client.rowsPerSecond(of: id))
    }

    /// The number of a request's leading tokens that came from the prefix caches of its chain.
    public func cachedTokenCount(of id: RequestID) -> Int {
        verifier.replicas(of: id).map { pipelines.client.cachedRowCount(of: $0) }.max() ?? 0
    }

    /// Estimates how long the slowest measured uplink in a request's chain takes to send the
    /// activations of the prompt.
    public func promptUploadTime(of id: RequestID, at now: Instant) -> Interval {
        guard let request = router[id] else { return .zero }
        let stages = pipelines.client.chain(of: id).map(\.node)
        let cachedCount = pipelines.client.prefixCacheUse(of: id).rowCount
        return links(to: stages, at: now)
            .uploadTime(of: request, on: stages, cachedRowCount: cachedCount)
    }

    // MARK: driver interface, as a stage

    /// Gives the node the result of its work as a stage, such as a computed step or an opened KV
    /// cache. This completes a `stage` effect.
    ///
    /// - Returns: Whether the request is still open. If not, its KV cache is no longer needed.
    @discardableResult
    public mutating func finish(
        _ result: StageResult, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        let isHere =
            backlogRunner.take(
                result, &tasks, isAlone: pipelines.server.stageCount == 0, at: now)
            || pipelines.finish(result, at: now, into: &outgoing)
        if isHere, case .blocksMissing(let id, let missing) = result {
            fetch(missing, for: id, at: now)
        }
        if case .generated(let id, _, _) = result, let model = pipelines.server.model(of: id) {
            leadLayers(of: hosting.aliases.resolve(model), at: now)
            let heardAt = sessions.path(to: id.entry)?.heardAt ?? now
            pipelines.server.haltIfAbandoned(id, heardAt: heardAt, at: now)
        }
        // A KV cache that the driver refused to open is never closed.
        if !isHere, case .cacheOpened(let id, _, _, _) = result {
            account(for: .closeCache(id), at: now)
        }
        settle(at: now, into: &outbox)
        return isHere
    }

    /// The number of stages running on this node, including its own and those of its backlogs.
    public var stageCount: Int { pipelines.server.stageCount + backlogRunner.count }

    /// The number of stages that this node has accepted since it started.
    public var acceptedStageCount: Int { Int(pipelines.counters.stagesOpened) }

    // MARK: messages and events

    mutating func receivePipelineMessage(
        _ kind: MessageKind, _ bytes: [UInt8], from party: Party, at now: Instant
    ) {
        if kind == .askActivity { return answerActivityQuery(of: party.peer, at: now) }
        guard kind != .generate || settings.generates else { return }
        if kind == .activity { return receiveActivity(bytes, from: party.peer, at: now) }
        let refusal = kind == .openStage ? stageRefusal(of: party.peer) : nil
        pipelines.receive(
            bytes, from: party, offerRefusal: refusal, paths: { sessions.path(to: $0) }, at: now,
            into: &outgoing)
    }

    /// The reason that an entry is given if it may not open a stage here.
    private mutating func stageRefusal(of entry: NodeID) -> RefusalReason? {
        let action = PeerAction.runStage(payment(of: entry))
        return switch permissions.refusal(of: action, by: relation(to: entry)) {
        case nil: nil
        case .busy, .forbidden: .leaving
        case .unpaid: .unpaid
        case .overdrawn: .busy
        }
    }

    mutating func handle(
        _ event: PipelineEvent, at now: Instant, into outbox: inout Outbox
    ) {
        switch event {
        case .opened(let id), .overdue(let id), .broken(let id, _), .repaired(let id),
            .rewound(let id), .failed(let id, _), .leaving(let id, _, _),
            .successorLost(let id, _, _), .migrated(let id, _, _):
            // Ignore requests that were closed or canceled in the meantime.
            if router.contains(id) { handle(event, of: id, at: now) }
        case .restored(let id, let count): emit(event: .prefixRestored(id, count: count))
        case .stepDone(let step):
            guard router.contains(step.request) else { return }
            router.stepDone(in: step.request)
            leadAsClient(for: step.request, at: now)
            report(.stepDone(step), of: step.request)
        case .generated(let id, let progress):
            guard router.contains(id) else { return }
            if !progress.tokens.isEmpty { router.stepDone(in: id) }
            report(.generated(progress), of: id)
        case .delivered(let id, let steps): account(forDelivered: steps, of: id, at: now)
        case .ended(let id):
            accounting.client.close(id.number, &accounting.journal, at: now, into: &outgoing)
        case .computed(let id, let steps): account(forComputed: steps, of: id, at: now)
        case .receipt(let receipt):
            for (stage, status) in accounting.client.groups(of: receipt.request.number) {
                emit(event: .groupReported(receipt.request, stage: stage, status))
            }
            if isTransient, let own = groups.weights.flatMap({ groups.status(for: $0.model) }) {
                emit(event: .groupReported(receipt.request, stage: id, own))
            }
            emit(event: .receiptArrived(receipt))
        case .hopReport(let report): emit(event: .hopMeasured(report))
        case .testimony(let attestation, let peer):
            apply(verifier.receive(attestation, from: peer, suite: settings.suite), at: now)
        case .stage(let asked):
            if case .tagRows(let tags) = asked, !sharesCaches(with: tags.request.entry) {
                pipelines.finish(.prefixRestored(tags.request, count: 0), at: now, into: &outgoing)
                return
            }
            account(for: asked, at: now)
            let work = hosting.aliases.resolve(asked)
            noteStage(work, at: now)
            emit(.stage(work))
        case .meet(let record):
            directory.learn(record)
            // The handshake, and any hole punching, overlap with opening the chain. A session from
            // before the peer restarted is replaced.
            dial(record, at: now, into: &outbox)
        case .layersWanted(let model, let layers): layersWanted(model, layers, at: now)
        }
    }

    private mutating func noteStage(_ work: StageWork, at now: Instant) {
        switch work {
        case .openCache(let offer):
            blockFetcher.stageOpened()
            note(ofPeer: .stageOpened(offer.layers), at: now)
            host(at: now) { $0.stageOpened(on: offer.model, given: $1) }
            leadLayers(of: offer.model, at: now)
            respectPrivacy()
        case .compute(let offer, _): leadLayers(of: offer.model, at: now)
        case .generate(let offer, _):
            leadLayers(of: offer.model, at: now)
            host(at: now) { $0.seekEnds(of: offer.model, given: $1) }
        case .closeCache(let request):
            blockFetcher.stageClosed(request, isLast: stageCount == 0, at: now)
            respectPrivacy()
            host(at: now) { $0.stageClosed(given: $1) }
            note(ofPeer: .stageClosed, at: now)
        case .exportCache, .importCache, .tagRows, .halt: break
        }
    }

    /// Handles an event about the chain of one of this node's own requests.
    private mutating func handle(_ event: PipelineEvent, of id: RequestID, at now: Instant) {
        switch event {
        case .opened:
            report(.opened(pipelines.client.chain(of: id)), of: id)
            leadAsClient(for: id, at: now)
            considerCheck(of: id, at: now)
            reviewLayout(for: id, at: now)
            surveyReaders(for: id, at: now)
        case .overdue:
            // In a large swarm, steps are late because of load, and spares are plentiful.
            if !hasLargeNeighborhood { askSpares(of: id, at: now) }
        case .broken(_, let losses): stagesLost(losses, of: id, at: now)
        case .leaving(_, let node, let layers):
            chooseSuccessor(of: node, layers, in: id, at: now)
            // A client's node states may have expired.
            if isTransient, !pipelines.client.leavingStages(of: id, at: now).isEmpty {
                askStates(at: now)
            }
        case .successorLost(_, let node, let cause):
            let sequence = knownRecord(of: node)?.sequence ?? 0
            router.successorLost(node, sequence: sequence, cause: cause, in: id, at: now)
        case .migrated(_, let source, let successor):
            // A migration can complete in time to replace a stage that was already lost.
            if pipelines.client.gaps(of: id).isEmpty { router.stagesChosen(for: id) }
            note(.migrated(id, from: source, to: successor))
        case .repaired:
            let chain = pipelines.client.chain(of: id)
            if !chain.allSatisfy({ verifier.policy.isTrusted($0.node) }) {
                router.strangerJoined(id)
            }
            report(.repaired(chain), of: id)
        case .rewound: report(.rewound, of: id)
        case .failed(_, let failure):
            router.remove(id)
            report(.failed(.failed(failure)), of: id)
        default: break
        }
    }
}
