internal import Circle
public import Pipelines
public import Primitives
internal import Trust

/// Connects the verification of a node's own requests to request routing, the pipeline client and
/// the driver.
extension Node {
    /// Whether the node is still working out which stage returned a wrong result, for any of its
    /// requests.
    public var hasInquests: Bool { verifier.isAttributingFaults }

    /// How far a request's results were verified. Call this before closing the request.
    public func checkOutcome(of id: RequestID) -> CheckOutcome {
        verifier.outcome(of: id) ?? router[id]?.outcome ?? .unchecked
    }

    /// Whether a request's results now come from a stranger with no second chain to confirm them.
    /// Members of the fleet or circle don't count, although they are checked too.
    public func isUnverified(_ id: RequestID, chain: [StageAssignment]) -> Bool {
        if case .confirmed = checkOutcome(of: id) { return false }
        return chain.contains { isUnverified($0.node) }
    }

    /// Whether a peer's results count as unverified unless another confirms them.
    public func isUnverified(_ peer: NodeID) -> Bool {
        !isInFleet && isStranger(peer) && !circle.contains(peer)
    }

    /// Whether a request only repeats the work of another chain, to verify it.
    package func isCheck(_ id: RequestID) -> Bool { verifier.isRepeating(id) }

    /// The peers on the further chains that verify a request. They see it as its own stages do.
    public func checkers(of request: RequestID) -> [NodeID] {
        verifier.replicas(of: request).dropFirst().flatMap { pipelines.client.chain(of: $0) }.map(
            \.node
        ).filter { $0 != id }
    }

    /// Removes and returns the models for which a client has disputed this node's results. The
    /// driver should compare their loaded weights with the hashes.
    public mutating func takeDisputedModels() -> [Digest] {
        pipelines.server.takeDisputedModels().map(hosting.aliases.resolve)
    }

    /// Reports a request's progress to whoever opened the request: the driver, or the verifier if
    /// it runs to check results.
    mutating func report(_ update: RequestUpdate, of id: RequestID) {
        if !verifier.intercept(update, of: id) { emit(event: update.event(for: id)) }
    }

    /// Lets the verifier process one queued progress update of a request that runs to check
    /// results. Returns false if there was none.
    mutating func advanceVerifier(at now: Instant) -> Bool {
        guard let (id, update) = verifier.nextUpdate() else { return unloadAfterTiebreak(at: now) }
        let strangers = strangers(in: id)
        let events = verifier.handle(
            update, of: id, strangers: strangers, chain: { pipelines.client.chain(of: $0) },
            at: now)
        apply(events, at: now)
        return true
    }

    /// Decides whether to verify a request by running it on a second chain too. The request has its
    /// first chain, but no steps yet.
    mutating func considerCheck(of id: RequestID, at now: Instant) {
        guard let request = router[id], !request.isAuxiliary else { return }
        let strangers = strangers(in: id)
        guard !strangers.isEmpty else { return router.setOutcome(.trusted, of: id) }
        let checked = strangers.map(\.peer).filter { isStranger($0) }
        guard verifier.drawsCheck(of: checked) else { return }
        let replica = verifier.beginCheck(
            of: request, strangers: strangers, replica: pipelines.client.newRequest(), at: now)
        if verifier.policy.requiresCheck {
            open(replica, at: now)
        } else if planner(for: replica, at: now).areHeld([request.layers]) {
            open(replica, loadsHere: false, at: now)
        } else {
            verifier.abandonCheck(of: id)
            router.setOutcome(.noWitness, of: id)
        }
    }

    /// Ends any verification of a request on other chains, and returns the requests to close: its
    /// replicas, or just the request itself.
    mutating func endCheck(of id: RequestID, at now: Instant) -> [RequestID] {
        let (ended, events) = verifier.endCheck(of: id)
        apply(events, at: now)
        return ended
    }

    mutating func apply(_ events: [VerifierEvent], at now: Instant) {
        for event in events {
            switch event {
            case .report(let id, let update): emit(event: update.event(for: id))
            case .keepReputation(let reputation): emit(.keepReputation(reputation))
            case .convict(let peer, let evidence): convict(peer, by: evidence?.encoded, at: now)
            case .sendSteps(let id):
                verifier.sendUnsentSteps(of: id, on: &pipelines, at: now, into: &outgoing)
                apply(
                    verifier.sendOrder(of: id, on: &pipelines.client, at: now, into: &outgoing),
                    at: now)
            case .openReplica(let check):
                let id = pipelines.client.newRequest()
                if let replica = verifier.addReplica(id, to: check, at: now) {
                    openTiebreak(replica, at: now)
                }
            case .openRerun(let replica):
                let id = pipelines.client.newRequest()
                if let rerun = verifier.beginRerun(id, of: replica, at: now) {
                    openTiebreak(rerun, at: now)
                }
            case .promote(let id, let patience): router.setPatience(patience, of: id, at: now)
            case .requestAttestations(let id):
                router.remove(id)
                pipelines.client.question(id, into: &outgoing)
            case .cancel(let id): drop(id)
            }
        }
    }

    /// Opens a request that settles a disagreement between chains. A client that has the model runs
    /// it itself, because peers that share a fault would outvote an honest one.
    private mutating func openTiebreak(_ request: RoutedRequest, at now: Instant) {
        var request = request
        if isTransient, let entry = catalog[request.model] {
            let window = entry.window(around: 0, byteLimit: settings.trust.tiebreakByteLimit)
            request.isLocal = window == LayerRange(0, request.layerCount)
            if request.isLocal, entry.loaded == nil, !settings.runsOwnLayers {
                verifier.loadsForTiebreak(request.model)
            }
        }
        open(request, at: now)
    }

    /// Unloads a model that was loaded only to settle a disagreement between chains, once no
    /// request uses it. Returns whether it did.
    private mutating func unloadAfterTiebreak(at now: Instant) -> Bool {
        guard verifier.hasTiebreakModels else { return false }
        let settled = verifier.takeSettledModel { [router, catalog, stageCount] model in
            stageCount > 0 || catalog[model]?.isLoading == true
                || router.ids.contains { router[$0]?.isLocal == true }
        }
        if let settled { host(at: now) { $0.endStandIn(for: settled, given: $1) } }
        return settled != nil
    }
}
