package import Pipelines
package import Primitives

/// Tracks this node's own requests, and decides how long they wait for stages, which nodes they
/// avoid, and when they search, queue or fail.
///
/// The router performs no I/O and calls no other core. The chains themselves belong to the pipeline
/// client, so the caller passes in what the router needs to know about them.
package struct RequestRouter: Sendable {
    /// The circumstances of a request for which no chain was found.
    package struct Stall: Sendable {
        /// Whether a request that now lacks stages has had a complete chain before.
        package var hasOpened = false
        /// Whether a stage has gone silent and may still come back.
        package var hasSilentStages = false
        /// Whether the layers that a request lacks have holders that refused it only for lack of
        /// capacity.
        package var areHoldersBusy = false
        /// Whether this node is itself loading layers of the model for which a request lacks
        /// stages.
        package var isLoadingHere = false
        /// Whether nodes of this node's circle are downloading or loading the layers that a request
        /// lacks.
        package var isCircleLoading = false
        /// How long the model would take to cross a slow link.
        package var copyTime = Interval.zero
        /// Whether one of the request's stages is on a household's computer that is off or paused.
        package var isMemberAway = false
        /// Whether a household has room for the model once other requests have ended.
        package var isBehindOthers = false

        package init() {}
    }

    private var requests = OrderedTable<RequestID, RoutedRequest>()
    private var lastSearch: (id: RequestID, model: Digest, missing: [LayerRange], until: Instant)?
    var refusedLoads = RefusedLoads()
    private let runsOwnLayers: Bool
    private let outagePatience: Interval

    /// Creates the router for a node's own requests. The parameters are the `NodeSettings` of the
    /// same names.
    package init(runsOwnLayers: Bool, outagePatience: Interval) {
        self.runsOwnLayers = runsOwnLayers
        self.outagePatience = outagePatience
    }

    package subscript(id: RequestID) -> RoutedRequest? { requests[id] }
    func contains(_ id: RequestID) -> Bool { requests.contains(id) }
    var all: [RoutedRequest] { requests.values }
    var ids: [RequestID] { requests.keys }
    var isEmpty: Bool { requests.isEmpty }
    func requestCount(of model: Digest) -> Int { requests.values.count { $0.model == model } }
    /// Whether the driver has as many open requests of a kind as allowed. Extra requests that only
    /// verify results don't count.
    func isFull(isBackground: Bool) -> Bool {
        requests.values.count { !$0.isAuxiliary && $0.load.isBackground == isBackground }
            >= (isBackground ? Limits.backgroundRequestCount : Limits.entryRequestCount)
    }
    /// Whether any request is waiting for this node's own connection to come back.
    var isOffline: Bool { requests.values.contains(where: \.outage.isOffline) }

    /// The requests that should look for stages after some change. If batches have many, each of
    /// those waits for its own timer, or every timer would retry them all.
    func idsToAdvance(at now: Instant) -> [RequestID] {
        let all = requests.values
        guard all.count > Limits.entryRequestCount else { return ids }
        return all.indices.filter { !all[$0].load.isBackground || all[$0].nextDeadline <= now }
            .map { all[$0].id }
    }

    package var nextDeadline: Instant {
        let all = requests.values
        return all.indices.reduce(.never) {
            all[$1].needsStages ? min($0, all[$1].nextDeadline) : $0
        }
    }

    // MARK: life cycle

    /// Starts tracking one of this node's own requests, which has no stages yet.
    ///
    /// - Parameter loadsHere: Whether this node may load layers that no peer holds.
    package mutating func add(_ request: RoutedRequest, loadsHere: Bool, at now: Instant) {
        var request = request
        request.loadsHere = loadsHere && runsOwnLayers || request.isLocal
        if request.loadsHere {
            request.ownLayersAt = request.isLocal ? now : now + NodeSettings.ownLayersWait
        }
        requests[request.id] = request
    }

    @discardableResult
    mutating func remove(_ id: RequestID) -> RoutedRequest? { requests.remove(id) }

    /// Records that every layer of a request has a stage.
    package mutating func stagesChosen(for id: RequestID) {
        requests.update(id) { ($0.needsStages, $0.awaitsRoom) = (false, false) }
    }

    /// Makes a request that has no chain yet use another model with the same weights.
    mutating func setModel(_ model: Digest, of id: RequestID) {
        requests.update(id) { $0.model = model }
    }

    /// Records a completed step, which resets the request's failover state.
    mutating func stepDone(in id: RequestID) { requests.update(id) { $0.progressed() } }

    /// Sets how long a request may wait for stages, and restarts that timeout.
    mutating func setPatience(_ patience: Interval, of id: RequestID, at now: Instant) {
        requests.update(id) { $0 = $0.waiting(patience, at: now) }
    }

    /// Keeps the time that this node has slept from counting toward its requests' timeouts.
    mutating func postpone(by time: Interval, at now: Instant) {
        for id in ids {
            requests.update(id) {
                $0.patienceEnd = max($0.patienceEnd, min($0.patienceEnd + time, now + $0.patience))
                $0.disturbedAt = min($0.disturbedAt + time, now)
                $0.outage.postpone(by: time)
            }
        }
    }

    /// Records why a request runs without a second chain that checks its results.
    mutating func setOutcome(_ outcome: CheckOutcome, of id: RequestID) {
        requests.update(id) { $0.outcome = outcome }
    }

    /// Records that failover has brought an untrusted node into a request's chain.
    mutating func strangerJoined(_ id: RequestID) {
        if requests[id]?.outcome == .trusted { setOutcome(.unchecked, of: id) }
    }

    // MARK: failover

    /// Marks a request as needing replacements for lost stages, and excludes the nodes of those
    /// stages for a while.
    ///
    /// - Parameter sequences: The sequence number of each lost node's record.
    package mutating func stagesLost(
        _ losses: [StageLoss], sequences: [UInt64], in id: RequestID, hasOpened: Bool,
        at now: Instant
    ) {
        requests.update(id) { [outagePatience] request in
            // Refusals from nodes without the layers must not postpone loading them here forever.
            let isStillLacking =
                request.isDisturbed && losses.allSatisfy { $0.cause == .refused(.layersNotHeld) }
            let turn = min(
                isStillLacking ? request.ownLayersAt : .never, now + NodeSettings.ownLayersWait)
            request.lost(losses, sequences: sequences, hasOpened: hasOpened, at: now)
            if hasOpened, losses.contains(where: { $0.cause == .silent }) {
                request.outage.begin(patience: outagePatience, at: now)
            }
            request.ownLayersAt = request.loadsHere ? turn : .never
        }
    }

    /// Temporarily excludes a node that failed to take over a migrating stage.
    mutating func successorLost(
        _ node: NodeID, sequence: UInt64, cause: LossCause, in id: RequestID, at now: Instant
    ) {
        requests.update(id) { $0.rest(node, sequence: sequence, after: cause, at: now) }
    }

    /// Decides whether failover must wait because this node's own connection seems to be down. When
    /// that is first noticed, a probe of spare nodes becomes due: one reply would disprove it.
    ///
    /// - Parameters:
    ///   - silentSince: When the first stage that is still silent was probed.
    ///   - heardAt: When the last packet from any peer arrived.
    mutating func assessOutage(
        of id: RequestID, silentSince: Instant?, heardAt: Instant, at now: Instant
    ) -> (isOffline: Bool, isNew: Bool) {
        var (isOffline, isNew) = (false, false)
        requests.update(id) { request in
            let wasOffline = request.outage.isOffline
            isOffline = request.outage.assess(silentSince: silentSince, heardAt: heardAt, at: now)
            isNew = isOffline && !wasOffline
            if isNew { request.nextSpares = now }
        }
        return (isOffline, isNew)
    }

    // MARK: waiting

    /// Marks a request as waiting for room on nodes that are under admission control.
    mutating func enqueue(_ id: RequestID, at now: Instant) {
        requests.update(id) { ($0.lineSince, $0.awaitsRoom) = ($0.lineSince ?? now, true) }
    }

    /// Gives the request that has waited longest for room its turn, because another has ended.
    mutating func wakeQueued(at now: Instant) {
        guard
            let index = requests.values.firstIndex(where: { $0.awaitsRoom && $0.nextSearch > now })
        else { return }
        requests.update(at: index) { $0.nextSearch = now }
    }

    /// Decides what a request does about layers for which it found no stage.
    package mutating func wait(
        for missing: [LayerRange], in id: RequestID, _ stall: Stall, random: inout SeededRandom,
        at now: Instant
    ) -> [RouterEvent] {
        guard var request = requests[id] else { return [] }
        defer { requests[id] = request }
        if stall.hasSilentStages {
            request.patienceEnd = max(request.patienceEnd, request.outage.until)
        }
        // An owner who has set a timeout gets no extension, as in an outage.
        if stall.isCircleLoading, outagePatience > .zero {
            let limit =
                (request.circleAskedAt ?? now) + NodeSettings.circleLoadingTime + stall.copyTime
            request.patienceEnd = max(request.patienceEnd, min(now + request.patience, limit))
        }
        if stall.isMemberAway, stall.hasOpened, outagePatience > .zero {
            let limit = request.disturbedAt + NodeSettings.rebootTime
            request.patienceEnd = max(request.patienceEnd, min(now + request.patience, limit))
        }
        if stall.isBehindOthers, outagePatience > .zero {
            let limit = request.beganAt + NodeSettings.householdQueueTime
            request.patienceEnd = max(request.patienceEnd, min(now + request.patience, limit))
        }
        guard request.patienceEnd > now || stall.isLoadingHere else { return [.giveUp] }
        request.missing = missing
        // However long the load takes, no other node would be ready sooner.
        if stall.isLoadingHere { request.patienceEnd = now + request.patience }
        if let since = request.lineSince, stall.areHoldersBusy {
            return Self.queue(&request, since: since, stall, random: &random, at: now)
        }
        var events: [RouterEvent] = []
        // A new request often finds holders within moments, so its wait is reported late.
        let hasWaited = request.beganAt + NodeSettings.waitReportTime <= now
        if hasWaited || stall.hasOpened, !request.hasReportedMissing {
            request.hasReportedMissing = true
            events.append(.reportWaiting)
        }
        if !request.isLocal { events.append(.recruitHolders) }
        guard request.nextSearch <= now else { return events }
        request.nextSearch = now + NodeSettings.holderSearchInterval
        guard !request.isLocal else { return events }
        // One search serves all requests that lack the same layers.
        if let last = lastSearch, last.id != id,
            (last.model, last.missing) == (request.model, missing),
            now < last.until
        {
            return events
        }
        lastSearch = (id, request.model, missing, request.nextSearch)
        return events + [.searchHolders]
    }

    /// Queues a request whose missing layers are held only by nodes at capacity. It releases its
    /// other stages, because chains that wait for each other's stages would deadlock. A chain that
    /// has been running keeps its KV caches for a moment first.
    private static func queue(
        _ request: inout RoutedRequest, since: Instant, _ stall: Stall, random: inout SeededRandom,
        at now: Instant
    ) -> [RouterEvent] {
        var events: [RouterEvent] = []
        // It recruits no more holders, so their poll would stay due.
        request.wantedFrom = []
        let isUnhurried = request.awaitsRoom && request.load.isBackground
        let keepTime = isUnhurried ? NodeSettings.backgroundKeepTime : NodeSettings.lineKeepTime
        if !stall.hasOpened || since + keepTime <= now {
            events.append(.releaseSeats)
        }
        if since + NodeSettings.waitReportTime <= now, !request.hasReportedMissing {
            request.hasReportedMissing = true
            events.append(.reportWaiting)
        }
        if request.nextSearch <= now {
            request.waitForTurn(chance: Int(random.next() % 256), at: now)
        }
        return events
    }

    /// Gives peers more time before this node loads layers itself, because it has just come a round
    /// trip closer to joining the mesh. On a busy computer, joining alone can take the whole wait.
    package mutating func joiningProgressed(at now: Instant) {
        for request in requests.values where !request.isLocal {
            requests.update(request.id) {
                $0.ownLayersAt = max($0.ownLayersAt, now + NodeSettings.ownLayersWait)
            }
        }
    }

    private mutating func postponeOwnLayers(of id: RequestID, by wait: Interval, at now: Instant) {
        requests.update(id) { if $0.loadsHere { $0.ownLayersAt = now + wait } }
    }

    /// Ends the wait for the local node, which has left some models to this client.
    mutating func localNodeDeclined(_ models: [Digest], at now: Instant) {
        for request in requests.values
        where request.ownLayersAt != .never && models.contains(request.model) {
            postponeOwnLayers(of: request.id, by: .zero, at: now)
        }
    }

    /// Sets when this computer next tries to supply a request's missing layers.
    package mutating func follow(_ local: Remedy.Local, for id: RequestID, at now: Instant) {
        switch local {
        case .notDue: break
        // The next turn finds out whether the local node has refused or died.
        case .postpone, .retry, .askNode:
            postponeOwnLayers(of: id, by: NodeSettings.ownLayersWait, at: now)
        case .load, .pass: requests.update(id) { $0.ownLayersAt = .never }
        }
    }

    /// Returns a request if the nodes that could replace its stages should be probed for liveness
    /// now, and schedules the next probe.
    mutating func takeSpareTurn(of id: RequestID, at now: Instant) -> RoutedRequest? {
        guard let request = requests[id], request.nextSpares <= now, request.lineSince == nil
        else { return nil }
        requests.update(id) { $0.nextSpares = now + NodeSettings.spareAskInterval }
        return request
    }

    /// Returns a request if it should now ask idle nodes to load its missing layers, and schedules
    /// the next round.
    mutating func takeRecruitingTurn(of id: RequestID, at now: Instant) -> RoutedRequest? {
        guard let request = requests[id], request.nextWanted <= now else { return nil }
        requests.update(id) { $0.nextWanted = now + NodeSettings.wantedLayersInterval }
        return request
    }

    /// Forgets the nodes that were asked to load layers, whose poll would otherwise stay due.
    mutating func stopRecruiting(for id: RequestID) { requests.update(id) { $0.wantedFrom = [] } }

    /// Returns a request if it should now ask nodes to free memory for its model. One request asks
    /// for all of the same model.
    mutating func takeMemoryTurn(of id: RequestID, at now: Instant) -> RoutedRequest? {
        guard let request = requests[id], request.nextMemoryAsk <= now, !request.isAuxiliary else {
            return nil
        }
        for other in requests.values where other.model == request.model {
            requests.update(other.id) { $0.nextMemoryAsk = now + NodeSettings.wantedLayersRest }
        }
        return request
    }

    /// Returns a request if it should now ask its circle to serve its model. One request asks for
    /// all of the same model.
    mutating func takeCircleTurn(of id: RequestID, at now: Instant) -> RoutedRequest? {
        guard let request = requests[id], request.nextCircleAsk <= now else { return nil }
        for other in requests.values where other.model == request.model {
            requests.update(other.id) {
                $0.nextCircleAsk = now + NodeSettings.holderSearchInterval / 2
                $0.circleAskedAt = $0.circleAskedAt ?? now
            }
        }
        return requests[id]
    }

    /// Assigns each range of layers that a request lacks to the best node that has not yet been
    /// asked to load any.
    ///
    /// - Parameter candidates: Nodes outside the chain, best first.
    package mutating func recruit(
        _ candidates: [NodeID], for missing: [LayerRange], in id: RequestID
    ) -> [(node: NodeID, layers: LayerRange)] {
        var recruits: [(node: NodeID, layers: LayerRange)] = []
        requests.update(id) { request in
            for layers in missing where request.wantedFrom.count < NodeSettings.wantedLayersAskCount
            {
                let asked = request.wantedFrom
                guard let node = candidates.first(where: { !asked.contains($0) }) else { break }
                request.wantedFrom.append(node)
                recruits.append((node, layers))
            }
        }
        return recruits
    }
}
