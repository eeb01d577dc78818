internal import Gossip
internal import Identity
internal import Pieces
internal import Pipelines
public import Primitives
public import Tasks
internal import Trust
internal import Wire

/// Connects backlogs, the tasks that generate a batch's responses, to the driver and the engine.
extension Node {
    // MARK: as a client

    /// Starts a job of generation tasks, which `closeJob` ends. Returns nil if too many are open.
    public mutating func openJob(
        _ terms: BacklogTerms, peers: [NodeID]?, at now: Instant, into outbox: inout Outbox
    ) -> JobID? {
        guard let job = tasks.openJob(terms, at: now) else { return nil }
        workerSearch.add(job, scope: WorkerScope(holdersOf: terms.model, among: peers), at: now)
        searchWorkers(at: now)
        settle(at: now, into: &outbox)
        return job
    }

    /// A job's generation tasks. What changes them takes effect when the node's timer fires.
    public var backlogJobs: BacklogJobs {
        _read { yield tasks.backlogJobs }
        _modify { yield &tasks.backlogJobs }
    }

    // MARK: as a worker

    /// Takes up the backlogs of a `keepBacklogs` effect of an earlier process.
    public mutating func restoreBacklogs(_ bytes: [UInt8], at now: Instant) throws(WireError) {
        try tasks.backlogs.restore(bytes, at: now, unixSeconds: verifier.policy.calendarSeconds)
    }

    public mutating func dropBacklogs(at now: Instant, into outbox: inout Outbox) {
        tasks.backlogs.removeAll(at: now)
        settle(at: now, into: &outbox)
    }

    /// Whether the node can generate with a model. If only the output head is missing, it gets it.
    mutating func generates(with model: Digest, at now: Instant) -> Bool {
        guard gossip.ownState.holding(of: model)?.isWhole == true else { return false }
        let served = hosting.aliases.resolve(model)
        if catalog[served]?.pieces[0] == .complete { return true }
        host(at: now) { $0.seekEnds(of: served, given: $1) }
        return false
    }

    /// Has the engine run the backlogs' tasks, as far as the owner allows.
    mutating func runBacklogs(at now: Instant) {
        guard exchange(&backlogRunner.isDue, with: false), settings.keepsBacklogs else { return }
        let refusals = tasks.backlogs.purposes.map { client, model -> TaskRefusal? in
            guard announcedPresence == .idle || permits(.continueWork, by: client) else {
                return .busy
            }
            return generates(with: model, at: now) ? nil : .missingModel
        }
        tasks.setBacklogRefusals(refusals, at: now)
        backlogRunner.advance(&tasks.backlogs, own: record, at: now) {
            pieceCore.manifest(hosting.aliases.resolve($0))?.manifest
        }
        for work in backlogRunner.takeWork() {
            if case .openCache(let offer) = work {
                host(at: now) { $0.stageOpened(on: offer.model, given: $1) }
            }
            if case .closeCache = work { host(at: now) { $0.stageClosed(given: $1) } }
            emit(.stage(work))
        }
    }
}

extension Holding {
    var isWhole: Bool { layers.count == layerCount }
}
