internal import Identity
package import Pipelines
package import Primitives
package import Trust

/// Verifies this node's own requests by running replicas on disjoint chains, and attributes a wrong
/// result to the stage that produced it.
///
/// Each replica, or lane, is an ordinary request with its own failover. The driver sees a single
/// request and only confirmed results. The verifier performs no I/O and calls no other core: its
/// methods return the `VerifierEvent`s that the caller must apply.
package struct Verifier: Sendable {
    /// Returns the current stages of a request.
    package typealias ChainLookup = (RequestID) -> [StageAssignment]

    /// The steps of a verified request that are ready to be sent on one of the chains that compute
    /// it.
    struct Batch {
        let request: RequestID
        let steps: ArraySlice<Step>
        /// How many leading steps of a request may be sent as prefix hashes, because stages may
        /// have them in their prefix caches.
        var cacheableCount = 0
    }

    var policy: TrustPolicy
    /// The requests that are being verified on several chains, keyed by the request ID that the
    /// driver knows.
    var checks = OrderedTable<RequestID, CheckedRequest>()
    private var attributions: [FaultAttribution] = []
    /// Progress updates of the requests that run to verify results. They are queued because they
    /// can arise while an earlier decision of the verifier is still being applied.
    private var updates: [(request: RequestID, update: RequestUpdate)] = []
    /// The models whose layers this node has loaded only to settle a disagreement between chains.
    private var tiebreakModels: [Digest] = []

    /// Creates the verifier that checks the results of a node's own requests.
    ///
    /// - Parameter entropy: A secret that determines which requests are checked.
    package init(own: NodeID, settings: TrustSettings, entropy: Bytes32) {
        policy = TrustPolicy(own: own, settings: settings, entropy: entropy)
    }

    var nextDeadline: Instant { attributions.reduce(.never) { min($0, $1.deadline) } }
    package var isAttributingFaults: Bool { !attributions.isEmpty }

    var hasTiebreakModels: Bool { !tiebreakModels.isEmpty }

    func isChecking(_ id: RequestID) -> Bool { checks.contains(id) }
    package func outcome(of id: RequestID) -> CheckOutcome? { checks[id]?.outcome }

    /// The requests that run a request's steps: its replicas, or itself if it is not verified.
    func replicas(of id: RequestID) -> [RequestID] { checks[id]?.lanes.map(\.id) ?? [id] }

    /// Given one replica of a request that is verified on several chains, returns its other
    /// replicas.
    func siblings(of replica: RequestID) -> [CheckedRequest.Lane] {
        guard let (id, _) = place(of: replica), let check = checks[id] else { return [] }
        return check.lanes.filter { $0.id != replica }
    }

    func isRepeating(_ id: RequestID) -> Bool {
        place(of: id).map { $0.index > 0 } ?? attributions.contains { $0.rerun == id }
    }

    private func place(of replica: RequestID) -> (check: RequestID, index: Int)? {
        let all = checks.values
        for place in all.indices {
            if let index = all[place].lanes.firstIndex(where: { $0.id == replica }) {
                return (checks.keys[place], index)
            }
        }
        return nil
    }

    // MARK: reputation

    mutating func setCalendar(seconds: UInt64) { policy.calendarSeconds = seconds }

    /// Lowers the reputation of peers that stopped responding in the middle of a request.
    mutating func timedOut(_ strangers: [NodeID]) -> [VerifierEvent] {
        policy.record(.late, of: strangers)
    }

    /// Decides at random whether to verify a request on a second chain, given the untrusted peers
    /// that run it.
    mutating func drawsCheck(of strangers: [NodeID]) -> Bool { policy.drawsCheck(of: strangers) }

    // MARK: starting and ending checks

    /// Starts verifying a request that has a chain but no steps yet, and returns the replica to
    /// open on a second chain.
    ///
    /// - Parameter strangers: The untrusted members of the request's chain.
    package mutating func beginCheck(
        of request: RoutedRequest, strangers: [Party], replica: RequestID, at now: Instant
    ) -> RoutedRequest {
        var check = CheckedRequest(like: request, isRequired: policy.requiresCheck)
        check.lanes = [
            .init(id: request.id, strangers: strangers, isOpen: true), .init(id: replica),
        ]
        checks[request.id] = check
        let second = RoutedRequest(replica, beside: request, at: now)
        return check.isRequired ? second : second.waiting(TrustSettings.witnessTimeout, at: now)
    }

    /// Cancels a request's verification right after it began, because no second chain is available.
    mutating func abandonCheck(of id: RequestID) { checks[id] = nil }

    /// Adds a replica to a verified request whose chains disagree, and returns the tie-breaking
    /// request to open.
    package mutating func addReplica(_ replica: RequestID, to id: RequestID, at now: Instant)
        -> RoutedRequest?
    {
        checks.update(id) { check in
            check.lanes.append(CheckedRequest.Lane(id: replica))
            check.openedCount += 1
        }
        return checks[id].map { RoutedRequest(replica, beside: $0.pattern, at: now) }
    }

    /// Records that this node loads a model's layers only to settle a disagreement between chains.
    mutating func loadsForTiebreak(_ model: Digest) {
        if !tiebreakModels.contains(model) { tiebreakModels.append(model) }
    }

    /// Removes and returns a model that was loaded to settle a disagreement and is no longer
    /// needed.
    mutating func takeSettledModel(isInUse: (Digest) -> Bool) -> Digest? {
        guard attributions.isEmpty else { return nil }
        return tiebreakModels.firstIndex { !isInUse($0) }.map { tiebreakModels.remove(at: $0) }
    }

    /// Ends the verification of a request, and raises the reputation of the peers whose results
    /// were confirmed.
    ///
    /// - Returns: The requests to close: all replicas, or the request itself if it was unchecked.
    mutating func endCheck(of id: RequestID) -> (requests: [RequestID], events: [VerifierEvent]) {
        guard let check = checks.remove(id) else { return ([id], []) }
        let isConfirmed = check.isVoting && !check.proofs.isEmpty && !check.isDisputed
        let voters = check.lanes.filter {
            isConfirmed && !$0.digests.isEmpty || check.order?.isConfirmed == true
        }
        let events = policy.record(.right, of: voters.flatMap(\.strangers).map(\.peer))
        return (check.lanes.map(\.id), events)
    }

    private mutating func fail(_ id: RequestID, _ end: RequestEnd) -> [VerifierEvent] {
        let lanes = checks.remove(id)?.lanes ?? []
        return lanes.map { .cancel($0.id) } + [.report(id, .failed(end))]
    }

    // MARK: steps

    /// Queues a step for all replicas of a verified request. Returns false if too many steps are in
    /// flight.
    package mutating func add(_ step: Step, mayBeCached: Bool, to id: RequestID) -> Bool {
        let isKept = checks.values.reduce(0) { $0 + $1.byteCount } < Limits.checkedByteCount
        var isAdded = false
        checks.update(id) { isAdded = $0.add(step, mayBeCached: mayBeCached, isKept: isKept) }
        return isAdded
    }

    /// The steps that have yet to be sent on each chain of a verified request, or on the chain that
    /// recomputes a suspect stage.
    func unsentSteps(of id: RequestID) -> [Batch] {
        guard let check = checks[id] else {
            return attributions.filter { $0.rerun == id }.map {
                Batch(request: id, steps: $0.inputs[$0.sentCount...])
            }
        }
        return check.lanes.map {
            Batch(
                request: $0.id, steps: check.steps[$0.sentCount...],
                cacheableCount: check.cacheableCount)
        }
    }

    /// Records how many of a verified request's queued steps one chain has accepted.
    package mutating func sent(stepCount: Int, on request: RequestID) {
        if let (id, index) = place(of: request) {
            checks.update(id) { $0.lanes[index].sentCount += stepCount }
        } else if let index = attributions.firstIndex(where: { $0.rerun == request }) {
            attributions[index].sentCount += stepCount
        }
    }

    // MARK: updates

    /// Queues a request's progress update for the verifier if that request is a replica or
    /// recomputes a suspect stage. Returns whether it did.
    mutating func intercept(_ update: RequestUpdate, of request: RequestID) -> Bool {
        guard place(of: request) != nil || attributions.contains(where: { $0.rerun == request })
        else { return false }
        updates.append((request, update))
        return true
    }

    /// Removes and returns the oldest queued progress update of a request that runs to verify
    /// results.
    mutating func nextUpdate() -> (request: RequestID, update: RequestUpdate)? {
        updates.isEmpty ? nil : updates.removeFirst()
    }

    /// Processes the progress of a replica of a verified request, or of a request that recomputes a
    /// suspect stage.
    ///
    /// - Parameter strangers: The untrusted members of the request's current chain.
    package mutating func handle(
        _ update: RequestUpdate, of request: RequestID, strangers: [Party], chain: ChainLookup,
        at now: Instant
    ) -> [VerifierEvent] {
        guard let (id, index) = place(of: request) else { return handle(update, ofRerun: request) }
        checks.update(id) { check in
            let known = check.lanes[index].strangers
            check.lanes[index].strangers += strangers.filter { one in
                !known.contains { $0.peer == one.peer }
            }
        }
        var events: [VerifierEvent] = []
        switch update {
        case .opened: checks.update(id) { $0.lanes[index].isOpen = true }
        case .generated(let progress):
            return changeOrder(of: id) { $0.add(progress, on: request) }
        case .stepDone(let result): checks.update(id) { $0.take(result, inLane: index) }
        case .repaired: if index == 0 { events = [.report(id, update)] }
        case .rewound where checks[id]?.order != nil: return changeOrder(of: id) { $0.end() }
        case .rewound: events = rewind(lane: index, of: id, chain: chain)
        case .failed(let end): events = giveUp(lane: index, of: id, end, chain: chain)
        case .waiting(let missing):
            guard let check = checks[id], !check.isRequired, !check.isDisputed else { break }
            // A spot check never delays the response.
            events =
                check.lanes.count > 1
                ? giveUp(lane: index, of: id, .layersMissing(missing), chain: chain)
                : [.report(id, update)]
        }
        return events + countVotes(of: id, chain: chain, at: now) + [.sendSteps(id)]
    }

    /// Compares the results of a request's replicas: reports those that are confirmed, removes
    /// outvoted replicas, and asks for another replica on a tie.
    private mutating func countVotes(of id: RequestID, chain: ChainLookup, at now: Instant)
        -> [VerifierEvent]
    {
        let lead = checks[id]?.lanes.first?.id
        var events: [VerifierEvent] = []
        while true {
            var (wrong, proven): (CheckedRequest.Lane?, Step?)
            checks.update(id) { check in
                wrong = check.nextOutvoted()
                if wrong == nil { proven = check.nextProven() }
            }
            if let wrong {
                events += beginAttribution(of: wrong, chain: chain(wrong.id), in: id, at: now)
            } else if var proven {
                proven.request = id
                events.append(.report(id, .stepDone(proven)))
            } else {
                break
            }
        }
        guard let check = checks[id] else { return events }
        for index in attributions.indices
        where attributions[index].pattern.id == id && check.isVoting {
            attributions[index].proofs = check.proofs
        }
        if let first = check.lanes.first?.id, first != lead {
            events.append(.report(id, .repaired(chain(first))))
        }
        guard check.needsLane else { return events }
        guard check.hasAllSteps, check.openedCount < Limits.laneCount else {
            return events + fail(id, .disputed)
        }
        return events + [.openReplica(check: id)]
    }

    /// Restarts a replica of a verified request from its first step, because its chain has lost its
    /// KV caches.
    private mutating func rewind(lane index: Int, of id: RequestID, chain: ChainLookup)
        -> [VerifierEvent]
    {
        guard let check = checks[id] else { return [] }
        guard check.hasAllSteps || check.lanes.count == 1 else {
            return giveUp(lane: index, of: id, .unconfirmed, chain: chain)
        }
        let old = check.lanes[index]
        checks.update(id) { $0.lanes[index] = .init(id: old.id, strangers: old.strangers) }
        guard !check.hasAllSteps else { return [] }
        checks.update(id) { $0.rewind() }
        return [.report(id, .rewound)]
    }

    /// Removes a replica of a verified request that can't continue. After a spot check the request
    /// carries on unchecked, unless the replicas already disagree.
    private mutating func giveUp(
        lane index: Int, of id: RequestID, _ end: RequestEnd, chain: ChainLookup
    ) -> [VerifierEvent] {
        guard let check = checks[id] else { return [] }
        guard check.lanes.count > 1 else { return fail(id, end) }
        guard !check.isDisputed else {
            let parties = check.lanes.filter { !$0.unproven.isEmpty }.flatMap(\.strangers)
            return policy.record(.doubted, of: parties.map(\.peer)) + fail(id, .disputed)
        }
        guard !check.isRequired || check.lanes.count > 2 else { return fail(id, .unconfirmed) }
        checks.update(id) { check in
            check.lanes.remove(at: index)
            check.isVoting = check.lanes.count > 1
        }
        let cancel = VerifierEvent.cancel(check.lanes[index].id)
        guard index == 0 else { return [cancel] }
        let lead = check.lanes[1].id
        return [
            cancel, .promote(lead, patience: check.pattern.patience),
            .report(id, .repaired(chain(lead))),
        ]
    }
}

// MARK: fault attribution

extension Verifier {
    /// Accepts the signed statement of its inputs and outputs from a stage of an outvoted chain.
    /// Once every stage has sent one, other nodes begin to recompute the stages.
    mutating func receive(_ attestation: Attestation, from peer: NodeID, suite: CryptoSuite)
        -> [VerifierEvent]
    {
        guard let index = attributions.firstIndex(where: { $0.lane == attestation.request }),
            attributions[index].accept(attestation, from: peer, suite: suite),
            attributions[index].hasAllAttestations
        else { return [] }
        return [.openRerun(replica: attestation.request)]
    }

    /// Stops waiting for the stages of an outvoted chain to send signed statements of their inputs
    /// and outputs, and continues with the statements that have arrived.
    package mutating func fire(at now: Instant) -> [VerifierEvent] {
        attributions.removeAll { $0.deadline <= now && $0.testimonies.isEmpty }
        return attributions.filter { $0.deadline <= now }.map { .openRerun(replica: $0.lane) }
    }

    /// Returns the request that recomputes the next stage of an outvoted chain on other nodes, to
    /// find the stage at fault.
    mutating func beginRerun(_ rerun: RequestID, of replica: RequestID, at now: Instant)
        -> RoutedRequest?
    {
        guard let index = attributions.firstIndex(where: { $0.lane == replica }) else { return nil }
        let attribution = attributions[index]
        var request = RoutedRequest(rerun, beside: attribution.pattern, at: now)
        request.layers = attribution.chain[attribution.place].layers
        request.avoided += attribution.chain.map(\.node).filter { !policy.isTrusted($0) }
        (attributions[index].rerun, attributions[index].deadline) = (rerun, .never)
        return request
    }

    private mutating func beginAttribution(
        of lane: CheckedRequest.Lane, chain: [StageAssignment], in id: RequestID, at now: Instant
    ) -> [VerifierEvent] {
        let suspects = lane.strangers.map(\.peer)
        let events =
            suspects.count == 1
            ? [.convict(suspects[0], nil)] : policy.record(.doubted, of: suspects)
        guard let check = checks[id], check.hasAllSteps, !chain.isEmpty,
            attributions.count < Limits.inquestCount
        else { return events + [.cancel(lane.id)] }
        attributions.append(FaultAttribution(of: lane, chain: chain, in: check, at: now))
        return events + [.requestAttestations(lane.id)]
    }

    private mutating func handle(_ update: RequestUpdate, ofRerun id: RequestID) -> [VerifierEvent]
    {
        guard let index = attributions.firstIndex(where: { $0.rerun == id }) else { return [] }
        switch update {
        case .stepDone(let result): attributions[index].outputs.append(result.rows)
        case .rewound, .failed:
            attributions.remove(at: index)
            return [.cancel(id)]
        case .opened, .waiting, .repaired, .generated: break
        }
        guard attributions[index].outputs.count == attributions[index].inputs.count else {
            return [.sendSteps(id)]
        }
        if attributions[index].advance() {
            return [.cancel(id), .openRerun(replica: attributions[index].lane)]
        }
        guard let evidence = attributions.remove(at: index).evidence else { return [.cancel(id)] }
        return [.cancel(id), .convict(evidence.record.id, evidence)]
    }
}
