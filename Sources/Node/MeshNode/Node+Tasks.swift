internal import Accounting
internal import Gossip
internal import Groups
public import Identity
internal import Pieces
internal import Pipelines
public import Primitives
internal import Sessions
public import Tasks
internal import Trust
internal import Wire

/// Connects a node's task protocol to its peers, its reputation records and its driver.
extension Node {
    // MARK: driver interface, as a worker

    /// Passes on the driver's decision whether this computer runs a program's tasks for a client.
    public mutating func answerInquiry(
        _ inquiry: TaskInquiry, of client: NodeID, refusal: TaskRefusal?, at now: Instant,
        into outbox: inout Outbox
    ) {
        tasks.answer(inquiry, of: client, refusal: refusal)
        settle(at: now, into: &outbox)
    }

    /// Starts or continues to download the layers of a model that a client's tasks need, if the
    /// node is idle. Returns false if the client may not ask for that, or if the layers would not
    /// fit.
    public mutating func downloadModel(
        _ model: Digest, forTasksOf client: NodeID, at now: Instant
    ) -> Bool {
        guard mayDownload(model, for: client) else { return false }
        guard announcedPresence == .idle else { return true }
        guard let manifest = pieceCore.manifest(model)?.manifest else {
            pieceCore.findManifest(.digest(model), from: [client], at: now, into: &outgoing)
            return true
        }
        let needed = 0..<manifest.layerCount + 1
        guard
            catalog.canComplete(
                needed, of: manifest, model: model, memory: settings.memoryByteCount)
        else { return false }
        prepareDownload(of: model, for: client, at: now)
        groups.downloads.wantNow(GroupWeights(model: model, pieces: needed), at: now)
        return true
    }

    public mutating func taskEnded(
        _ token: TaskToken, _ ending: TaskEnding, at now: Instant, into outbox: inout Outbox
    ) {
        tasks.end(token, ending, at: now)
        settle(at: now, into: &outbox)
    }

    // MARK: driver interface, as a client

    /// Starts a job, to which tasks can be submitted. Returns nil if too many jobs are open.
    ///
    /// - Parameters:
    ///   - publisher: The keys that vouch for the program to workers that trust them.
    ///   - patience: How long a task waits for a suitable worker before it fails.
    public mutating func openJob(
        _ program: TaskProgram, scope: WorkerScope, publisher: NodeKeys? = nil,
        customer: CustomerID = .owner, patience: Interval, at now: Instant
    ) -> JobID? {
        let job = tasks.openJob(
            program, publisher: publisher, customer: customer, patience: patience, at: now)
        if let job { workerSearch.add(job, scope: scope, at: now) }
        return job
    }

    /// Queues a task under a number that no other open task of its job has. The caller keeps the
    /// tasks whose reports it has not taken within `Limits.openTaskCount`.
    public mutating func submit(
        _ task: TaskBundle, number: Int, to job: JobID, at now: Instant, into outbox: inout Outbox
    ) {
        tasks.submit(task, number: number, to: job, at: now)
        settle(at: now, into: &outbox)
    }

    /// Removes and returns the reports on a job's tasks that have ended.
    public mutating func takeReports(of job: JobID) -> [TaskReport] { tasks.takeReports(of: job) }

    /// Removes and returns the workers that have been sent their first task of a job.
    public mutating func takeNewReaders(of job: JobID) -> [NodeID] { tasks.takeNewReaders(of: job) }

    /// How many unfinished tasks keep a job's workers busy.
    public func demand(of job: JobID) -> Int { tasks.demand(of: job) }

    /// Starts a job's closing checks, which give each of its workers several in all.
    public mutating func conclude(_ job: JobID, at now: Instant) { tasks.conclude(job, at: now) }

    public func isConcluding(_ job: JobID) -> Bool { tasks.isConcluding(job) }

    /// Cancels a job's unfinished tasks and forgets it.
    public mutating func closeJob(_ job: JobID, at now: Instant, into outbox: inout Outbox) {
        tasks.closeJob(job)
        workerSearch.remove(job)
        if workerSearch.takeReputationChange() { emit(.keepReputation(verifier.policy.reputation)) }
        settle(at: now, into: &outbox)
    }

    // MARK: finding workers

    /// Asks more nodes to run the tasks of the jobs that could use them.
    mutating func searchWorkers(at now: Instant) {
        var isShort = false
        for (job, scope) in workerSearch.takeTurn(at: now) {
            var wanted = min(tasks.wantedWorkerCount(of: job), WorkerSearch.askCount)
            guard wanted > 0 else { continue }
            if scope.includesSelf { tasks.ask(workerProfile(record), for: job, at: now) }
            for candidate in workerCandidates(in: scope, at: now)
            where wanted > 0 && tasks.mayAsk(candidate.id, for: job, at: now) {
                guard isInRegion(candidate.id) else {
                    // Only the certificate that comes with a session proves a node's region.
                    if !sessions.isKnown(candidate.id), candidate.region == settings.trust.region {
                        gossip.askOwnState(of: candidate.id, into: &outgoing)
                        wanted -= 1
                    }
                    continue
                }
                tasks.ask(workerProfile(candidate), for: job, at: now)
                wanted -= 1
            }
            isShort = isShort || wanted > 0 && scope.peers?.isEmpty != true
        }
        // Each peer knows different nodes, so asking them in turn reaches further and further.
        if isShort, let peer = workerSearch.takeInformant(among: sessions.establishedPeers, at: now)
        {
            gossip.askStates(of: peer, at: now, into: &outgoing)
        }
        if workerSearch.isSavingDue(at: now) { emit(.keepReputation(verifier.policy.reputation)) }
    }

    /// The idle peers that may run a job's tasks, those with a session first.
    private func workerCandidates(in scope: WorkerScope, at now: Instant) -> [NodeRecord] {
        let records = gossip.known.values.map(\.signed).filter {
            scope.admits($0.record, in: $0.state) && isAvailable($0.state)
                && !verifier.policy.isBanned($0.record.id)
        }.map(\.record)
        return records.filter { sessions.isEstablished($0.id) }
            + records.filter { !sessions.isEstablished($0.id) && !isSuspected($0, at: now) }
    }

    private func workerProfile(_ record: NodeRecord) -> WorkerProfile {
        WorkerProfile(
            record, party: party(of: record.id, record),
            isTrusted: verifier.policy.isTrusted(record.id))
    }

    // MARK: messages and events

    mutating func receiveTaskMessage(_ bytes: [UInt8], from id: NodeID, at now: Instant) {
        guard let record = id == self.id ? record : sessions.record(of: id) else { return }
        let (permissions, relation) = (permissions, relation(to: id))
        var peer = TaskPeer(workerProfile(record))
        if id != self.id {
            peer.party = sessions.party(of: id)
            peer.zone = sessions.address(of: id).map(PeerZone.init) ?? .internet
        }
        peer.grant(permissions, by: relation, payment: payment(of: id))
        if bytes.first == MessageKind.fillBacklog.rawValue {
            guard settings.keepsBacklogs else { return }
            let fill = try? BacklogFill(decoding: bytes)
            if let fill, peer.refusal == nil, !generates(with: fill.model, at: now) {
                peer.refusal = .missingModel
            }
            backlogRunner.isDue = true
            return tasks.receive(fill, from: peer, at: now)
        }
        let isChecked = permissions.refusal(of: .skipChecks, by: relation) != nil
        if verifier.policy.isBanned(id) { tasks.expel(id, at: now) }
        tasks.receive(
            bytes, from: peer, check: { isChecked ? verifier.policy.drawTaskCheck(of: id) : .none },
            at: now)
    }

    /// Stops the tasks of the peers that this node no longer works for.
    mutating func dismissTasks() {
        let unwanted = Set(tasks.servedPeers.filter { !permits(.continueWork, by: $0) })
        tasks.dismiss(where: unwanted.contains)
        backlogRunner.isDue = true
    }

    /// Acts on the task protocol's events. Returns whether there were any.
    mutating func drainTasks(at now: Instant, into outbox: inout Outbox) -> Bool {
        runBacklogs(at: now)
        tasks.setPaused(stageCount > 0, at: now)
        guard !tasks.output.isEmpty else { return false }
        for event in tasks.output.takeEvents() {
            switch event {
            case .send(let message): deliver(message, at: now, into: &outbox)
            case .work(let work): emit(.task(work))
            case .referred(let source):
                // Without a record, the first request fails and the worker turns to its client.
                if knownRecord(of: source.id)?.sequence ?? 0 < source.sequence,
                    settings.isAuthentic(source)
                {
                    directory.learn(source)
                }
            case .worked(let work, let client):
                accounting.stage.addTask(multiplyAddCount: work, for: client, &accounting.journal)
            case .earned(let work, let worker, let customer):
                pay(worker, forTask: work, of: customer, at: now)
            case .sought(let worker):
                if knownRecord(of: worker.id) == nil { directory.learn(worker) }
            case .generated(let work, let client):
                accounting.add(work, layers: layerWork(of: work.model), for: client)
            case .received(let work, let worker, let customer):
                let count = work.multiplyAddCount(layers: layerWork(of: work.model))
                pay(worker, forTask: count, of: customer, at: now)
            case .backlogsChanged:
                let seconds = verifier.policy.calendarSeconds
                emit(.keepBacklogs(tasks.backlogs.save(at: now, unixSeconds: seconds)))
            case .confirmed(let peers): note(.right, of: peers)
            case .timedOut(let peer): note(.late, of: [peer])
            case .misbehaved(let peer): note(.doubted, of: [peer])
            case .refuted(let evidence): convict(by: evidence, as: .proven, at: now)
            case .disputed(let evidence): convict(by: evidence, as: .accused, at: now)
            case .doubted(let model): pipelines.server.dispute(model)
            }
        }
        return true
    }

    private mutating func note(_ conduct: Reputation.Conduct, of peers: [NodeID]) {
        let strangers = peers.filter { isStranger($0) }
        _ = verifier.policy.record(conduct, of: strangers)
        if !strangers.isEmpty { workerSearch.noteReputationChange() }
    }
}
