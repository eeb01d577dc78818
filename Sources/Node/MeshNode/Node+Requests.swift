internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
public import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Wire

/// Requests of this node's own prompts, and its part as a stage of others': what the shell wants,
/// and what the pipelines tell. Node+Chains.swift chooses the stages.
extension Node {
    // MARK: verbs of the shell, as client

    /// Looks for a chain that covers the model and opens it; `requestOpened` or `requestFailed`
    /// follows.
    ///
    /// - Parameters:
    ///   - patience: how long to wait for layers that nobody holds, at the beginning and each time
    ///     when stages are lost.
    ///   - layers: nil for all of them.
    ///   - avoided: nodes that must have no part in it.
    public mutating func openRequest(
        model: Digest, layers: LayerRange? = nil, positionLimit: Int,
        load: RequestLoad = RequestLoad(), patience: Interval,
        without avoided: [NodeID] = [], at now: Instant, into outbox: inout Outbox
    ) -> RequestID {
        let id = pipelines.client.newRequest()
        if router.isFull {
            emit(.requestFailed(id, .tooMany))
        } else if let manifest = pieceCore.manifest(model)?.manifest {
            var request = RoutedRequest(
                id, model: model, layerCount: manifest.layerCount, hiddenSize: manifest.hiddenSize,
                positionLimit: positionLimit,
                patience: patience, at: now)
            request.layers = layers ?? request.layers
            (request.avoided, request.load) = (avoided, load)
            open(request, at: now)
        } else {
            emit(.requestFailed(id, .unknownModel))
        }
        if isTransient { directory.startRefreshing(at: now) }
        settle(at: now, into: &outbox)
        return id
    }

    /// - Parameter loadsHere: whether this node may load what others lack.
    mutating func open(_ request: RoutedRequest, loadsHere: Bool = true, at now: Instant) {
        router.add(request, loadsHere: loadsHere, at: now)
        advanceRequests(at: now)
    }

    mutating func drop(_ id: RequestID) {
        router.remove(id)
        pipelines.client.cancel(id, into: &outgoing)
    }

    /// Sends rows through the chain; false where as many steps as may be are under way.
    ///
    /// - Parameters:
    ///   - resultCount: of these rows the last ones, whose results are wanted.
    ///   - embeddings: the same rows as the model stores them, if they are embeddings.
    ///   - mayBeCached: an earlier request may have begun with these rows and all before them.
    public mutating func step(
        _ id: RequestID, position: Int, rowCount: Int, resultCount: Int, rows: [UInt8],
        embeddings: [PackedRow] = [], mayBeCached: Bool = false, at now: Instant,
        into outbox: inout Outbox
    ) -> Bool {
        if verifier.isChecking(id) {
            var step = Step(
                request: id, index: 0, position: position, rowCount: rowCount,
                resultCount: resultCount, rows: rows)
            step.embeddings = embeddings
            let isAdded = verifier.add(step, mayBeCached: mayBeCached, to: id)
            sendUnsentSteps(of: id, at: now)
            settle(at: now, into: &outbox)
            return isAdded
        }
        guard router.contains(id) else { return false }
        let isSent = pipelines.step(
            id, position: position, rowCount: rowCount, resultCount: resultCount, rows: rows,
            embeddings: embeddings, mayBeCached: mayBeCached, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
        return isSent
    }

    /// Ends a request in order; receipts follow.
    public mutating func closeRequest(
        _ id: RequestID, at now: Instant, into outbox: inout Outbox
    ) {
        for lane in endCheck(of: id, at: now) {
            router.remove(lane)
            pipelines.client.close(lane, paths: { sessions.path(to: $0) }, at: now, into: &outgoing)
        }
        settle(at: now, into: &outbox)
    }

    /// Gives a request up at once.
    public mutating func cancelRequest(
        _ id: RequestID, at now: Instant, into outbox: inout Outbox
    ) {
        for lane in endCheck(of: id, at: now) { drop(lane) }
        settle(at: now, into: &outbox)
    }

    /// What a request of this node waits for; nil where it waits for nothing.
    public func obstacle(to id: RequestID, at now: Instant) -> RequestEnd? {
        guard let request = router[id], request.needsStages else { return nil }
        return obstacle(to: request, missing: request.missing, at: now)
    }

    // MARK: verbs of the shell, as stage

    /// Answers the effect `stage`.
    ///
    /// - Returns: whether the request is here still; its KV cache is for nobody otherwise.
    @discardableResult
    public mutating func finish(
        _ result: StageResult, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        let isHere = pipelines.finish(result, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
        return isHere
    }

    /// Begins to leave for good: stages migrate while they still serve, nothing new is taken.
    /// `leave` follows when `stageCount` is 0, or at `deadline`.
    public mutating func beginLeaving(
        until deadline: Instant, at now: Instant, into outbox: inout Outbox
    ) {
        if presence == .idle {
            pipelines.server.migrateAll(
                computeUntil: deadline, until: deadline, at: now, into: &outgoing)
        }
        presence = .leaving
        stateChanged = true
        settle(at: now, into: &outbox)
    }

    /// Stages of other nodes' requests, and of its own, that are here.
    public var stageCount: Int { pipelines.server.stageCount }

    // MARK: what follows

    mutating func handle(
        _ event: PipelineEvent, at now: Instant, into outbox: inout Outbox
    ) {
        switch event {
        case .opened(let id), .overdue(let id), .broken(let id, _), .repaired(let id),
            .rewound(let id), .failed(let id, _), .leaving(let id, _, _),
            .successorLost(let id, _, _), .migrated(let id, _, _):
            // One that was closed or given up meanwhile is of no concern.
            if router.contains(id) { handle(event, of: id, at: now) }
        case .stepDone(let step):
            guard router.contains(step.request) else { return }
            router.stepDone(in: step.request)
            report(.stepDone(step), of: step.request)
        case .receipt(let receipt): emit(.receiptArrived(receipt))
        case .hopReport(let report): emit(.hopMeasured(report))
        case .testimony(let attestation, let peer):
            apply(verifier.receive(attestation, from: peer, suite: settings.suite), at: now)
        case .stage(let work):
            noteStage(work, at: now)
            emit(.stage(work))
        case .meet(let record):
            directory.learn(record)
            // The handshake, and any hole punching, overlap with opening the chain. A session with
            // the peer's earlier life is replaced.
            dial(record, at: now, into: &outbox)
        case .layersWanted(let model, let layers): layersWanted(model, layers, at: now)
        }
    }

    private mutating func noteStage(_ work: StageWork, at now: Instant) {
        switch work {
        case .openCache(let offer): note(ofPeer: .stageOpened(offer.layers), at: now)
        case .closeCache:
            note(ofPeer: .stageClosed, at: now)
            // The last stage is gone: its layers need not wait any longer.
            if stageCount == 0, deadlines.release != .never { deadlines.release = now }
        case .compute, .exportCache, .importCache: break
        }
    }

    /// What became of the chain of one of this node's own requests.
    private mutating func handle(_ event: PipelineEvent, of id: RequestID, at now: Instant) {
        switch event {
        case .opened:
            report(.opened(pipelines.client.chain(of: id)), of: id)
            considerCheck(of: id, at: now)
        case .overdue: askSpares(of: id, at: now)
        case .broken(_, let losses): stagesLost(losses, of: id, at: now)
        case .leaving(_, let node, let layers):
            chooseSuccessor(of: node, layers, in: id, at: now)
            // A visitor may have forgotten who there is.
            if isTransient, !pipelines.client.leavingStages(of: id, at: now).isEmpty {
                askStates(at: now)
            }
        case .successorLost(_, let node, let cause):
            let sequence = knownRecord(of: node)?.sequence ?? 0
            router.successorLost(node, sequence: sequence, cause: cause, in: id, at: now)
        case .migrated(_, let source, let successor):
            // It may come in time for a stage that was lost already.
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
