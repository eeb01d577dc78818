import Chats
import Identity
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Tasks
import TextGeneration
import Transformers
import Wire

/// Has the computers that hold a whole model answer the requests of batches by themselves. Chains
/// take the requests that those can't, and as many more as keep other computers busy.
extension AnswerLoop {
    private typealias Job = DelegatedRequests.Job

    /// How often the jobs are looked after, and how long one stays open without requests: in any
    /// case, and to tell workers that are away that their tasks were canceled.
    private static let times = (
        look: Interval.milliseconds(250), idle: Interval.seconds(5), unsettled: Interval.hours(1)
    )
    /// The most jobs among which one waits for such workers.
    private static let unsettledCount = 16
    /// How long a client that shuts down waits for its workers to confirm its cancellations.
    private static let settlingTime = Interval.seconds(2)

    /// Moves a batch's request to its model's job. Returns false if it has to run on a chain.
    mutating func delegate(
        _ prompts: [TokenPrompt], of request: RunningRequest, _ model: OpenedModel,
        _ residence: Residence?
    ) -> Bool {
        guard request.isBackground, request.readAhead == nil, !request.isDelegated,
            case .none = model.localLayers,
            settings.session.privateLayerCount == .none, model.orderPolicy != nil,
            case let tasks = prompts.compactMap({ $0.task(for: request.asked, model) }),
            tasks.count == prompts.count, let job = job(for: request, model, residence),
            job.allowedPeers == residence?.allowedPeers
        else { return false }
        job.usedAt = SystemClock.now()
        guard job.usedAt < job.search.end || session.loop.node.backlogJobs.hasWorkers(job.id) else {
            return false
        }
        requests[request.id] = nil
        keep(.init(request, prompts, tasks, residence, in: job))
        job.waiting.append(request.id)
        return true
    }

    /// Keeps a request until `resume`. Its job minds the quota meanwhile, because a reservation
    /// for its prompt would cut off the responses before it.
    private mutating func keep(_ entry: DelegatedRequests.Request) {
        delegated.requests[entry.request.id] = entry
        try? entry.request.reserveQuota(for: [])
    }

    private mutating func job(
        for request: RunningRequest, _ model: OpenedModel, _ place: Residence?
    )
        -> Job?
    {
        let key = Job.Key(model: model.digest, customer: request.customer)
        if let job = delegated.jobs[key] { return job }
        var name = ByteWriter()
        name.write(settings.session.storeKeys.agreementSecret.bytes)
        name.writeString(settings.backlogName ?? session.loop.node.id.description)
        name.write(key.model)
        name.write(key.customer.rawValue)
        var terms = BacklogTerms(
            model: key.model, vocabularySize: model.text.shape.vocabularySize,
            secret: Digest.of(name.bytes, for: .token))
        terms.customer = key.customer
        terms.allowsPrefixCache = session.loop.node.settings.allowsPrefixCache
        let id = session.loop.with {
            $0.openJob(terms, peers: place?.allowedPeers, at: $1, into: &$2)
        }
        delegated.jobs[key] = id.map {
            Job($0, allowedPeers: place?.allowedPeers, at: SystemClock.now())
        }
        return delegated.jobs[key]
    }

    /// Takes the jobs' outcomes, and gives the jobs and their chains more requests.
    mutating func advanceDelegated() {
        let now = SystemClock.now()
        for (key, job) in delegated.jobs {
            for outcome in session.loop.with({ node, _, _ in
                node.backlogJobs.takeOutcomes(of: job.id)
            }) {
                take(outcome, of: job)
            }
            let readers = session.loop.with { node, _, _ in node.takeNewReaders(of: job.id) }
            session.announce(readers, asReadersOf: "prompt")
            submitWaiting(of: job)
            feedChains(of: job, at: now)
            if !job.isEmpty || !job.chained.isEmpty { job.usedAt = now }
            let idleTime = now.since(job.usedAt)
            guard idleTime >= Self.times.idle, !conclude(job),
                idleTime >= Self.times.unsettled || delegated.jobs.count > Self.unsettledCount
                    || session.loop.node.backlogJobs.isSettled(job.id)
            else { continue }
            session.loop.with { $0.closeJob(job.id, at: $1, into: &$2) }
            delegated.jobs[key] = nil
        }
        reportConclusions()
        let isIdle = delegated.jobs.isEmpty && delegated.conclusions.isEmpty
        delegated.nextDeadline = isIdle ? .never : now + Self.times.look
    }

    private mutating func submitWaiting(of job: Job) {
        while session.loop.node.backlogJobs.hasRoom(in: job.id),
            job.declined.count < Limits.chainedCount, let id = job.waiting.popFirst()
        {
            guard let entry = delegated.requests[id] else { continue }
            guard job.admit(entry) else {
                guard job.places.isEmpty else {
                    return job.waiting.insert(id, at: job.waiting.startIndex)
                }
                // A chain stops at the quota's last token.
                job.declined.append(id)
                continue
            }
            for (index, task) in entry.tasks.enumerated() {
                let ticket = session.loop.with { node, now, _ in
                    node.backlogJobs.submit(task, to: job.id, at: now)
                }
                entry.tickets[index] = ticket
                job.places[ticket] = AnswerPlace(request: id, answer: index)
            }
            entry.request.reportDelegation()
        }
    }

    /// Cancels a delegated request's open tasks.
    private mutating func cancelTasks(of entry: DelegatedRequests.Request) {
        for ticket in exchange(&entry.tickets, with: [:]).values {
            entry.job.places[ticket] = nil
            session.loop.with { node, now, _ in
                node.backlogJobs.cancel(ticket, of: entry.job.id, at: now)
            }
        }
    }

    /// Takes a request out of its job, and cancels its tasks.
    @discardableResult
    mutating func undelegate(_ id: ClientRequestID) -> DelegatedRequests.Request? {
        guard let entry = delegated.requests.removeValue(forKey: id) else { return nil }
        cancelTasks(of: entry)
        entry.job.release(entry)
        requests[id] = entry.request
        entry.request.isDelegated = true
        return entry
    }

    // MARK: responses

    private mutating func take(_ outcome: GenerationOutcome, of job: Job) {
        guard let place = job.places.removeValue(forKey: outcome.ticket),
            let entry = delegated.requests[place.request]
        else { return }
        entry.tickets[place.answer] = nil
        guard let response = outcome.response else {
            cancelTasks(of: entry)
            return job.declined.append(place.request)
        }
        entry.responses[place.answer] = response
        entry.answeredAt = min(entry.answeredAt, SystemClock.wallSeconds())
        if entry.tickets.isEmpty { resume(place.request) }
    }

    /// Reports the responses that workers have generated for a request, and queues its others.
    private mutating func resume(_ id: ClientRequestID) {
        guard let entry = undelegate(id), let model = entry.request.model else { return }
        let (request, prompts) = (entry.request, entry.tokenPrompts)
        let tasks = request.asked.wantsRecord ? entry.tasks : nil
        do { try request.reserveQuota(for: prompts) } catch { return fail(id, .refused(error)) }
        guard addAnswers(prompts, to: request, model, entry.residence) else { return }
        for (index, answer) in request.answers.enumerated() {
            let place = AnswerPlace(request: id, answer: index)
            if let response = entry.responses[index] {
                request.reportBeginning(of: index, [], model)
                let isUnverified =
                    !response.isConfirmed && session.loop.node.isUnverified(response.worker)
                answer.generation.take(
                    generated: response.tokens, cachedCount: response.cachedCount,
                    isUnverified: isUnverified)
                answer.note(response, of: tasks?[index], arrivedAt: entry.answeredAt)
                while answer.generation.adoptToken() {
                    request.chargeTokens(of: index, on: session.loop.node)
                }
            }
            guard !answer.generation.isFinished else {
                end(place)
                continue
            }
            answer.generation.suspend(on: &session.loop)
            scheduler.add(place, isBackground: true)
        }
    }

    // MARK: chains

    private mutating func feedChains(of job: Job, at now: Instant) {
        job.chained = job.chained.filter { requests[$0.key] != nil }
        if now < job.search.limit, !session.loop.node.settings.runsOwnLayers,
            session.loop.node.knownStates.isEmpty
        {
            job.extendSearch(at: now)
        }
        while job.chained.count < Limits.batchRequestsPerChain || job.hasChainRoom,
            let id = job.declined.popFirst()
        {
            guard let entry = delegated.requests[id] else { continue }
            job.chained[id] = (entry, [])
            resume(id)
        }
        while !job.isEmpty, job.trials.nextAt <= now, job.hasChainRoom {
            let hasWorkers = session.loop.node.backlogJobs.hasWorkers(job.id)
            guard hasWorkers || job.search.end <= now else { return }
            var id = hasWorkers ? nil : job.waiting.popFirst()
            id =
                id
                ?? session.loop.with { node, now, _ in
                    node.backlogJobs.withdraw(from: job.id, at: now)
                }.flatMap { job.places[$0]?.request }
            guard let id else { return job.trials.nextAt = now + Self.times.look }
            guard let entry = delegated.requests[id] else { continue }
            job.chained[id] = (entry, nil)
            // A request that finds no chain fails, and tells the user why.
            if !hasWorkers, job.chained.values.allSatisfy({ $0.chain == nil }) {
                job.trials.nextAt = now + Self.times.look
            }
            resume(id)
        }
    }

    /// Follows a request that has left its job to try a chain. If it finds none, or only one of the
    /// job's workers, it goes back. Returns whether it did.
    mutating func redelegate(_ request: RunningRequest, after event: NodeEvent) -> Bool {
        guard request.isDelegated, let model = request.model,
            let job = delegated.jobs[Job.Key(model: model.digest, customer: request.customer)],
            let (entry, known) = job.chained[request.id], known == nil
        else { return false }
        let now = SystemClock.now()
        let mayReturn = entry.responses.isEmpty && session.loop.node.backlogJobs.hasWorkers(job.id)
        switch event {
        case .requestOpened(_, let chain):
            let stage = chain[0].record
            let isWorker =
                session.loop.node.backlogJobs.isWorker(stage.id, of: job.id)
                ?? (stage.capabilities.contains(.keepsBacklogs) && stage.id != request.localNode)
            guard mayReturn, chain.count == 1, isWorker else {
                job.chained[request.id]?.chain = chain.map(\.node)
                job.trials.wait.reset()
                return false
            }
        case .requestWaiting, .requestFailed: guard mayReturn else { return false }
        default: return false
        }
        remove(request.id)
        request.answers = []
        job.chained[request.id] = nil
        keep(entry)
        job.waiting.insert(request.id, at: job.waiting.startIndex)
        if job.trials.nextAt <= now { job.trials.nextAt = now + job.trials.wait.next() }
        return true
    }

    /// Fails the delegated requests, and has the workers forget them.
    mutating func closeJobs() {
        for id in Array(delegated.requests.keys) { fail(id, .shuttingDown) }
        // Leaving the mesh would discard the cancellations that are still being sent.
        let end = SystemClock.now() + Self.settlingTime
        for job in delegated.jobs.values {
            while !session.loop.node.backlogJobs.isSettled(job.id), SystemClock.now() < end {
                guard (try? session.turn(until: end)) != nil else { break }
            }
        }
        for job in exchange(&delegated.jobs, with: [:]).values {
            session.loop.with { $0.closeJob(job.id, at: $1, into: &$2) }
        }
    }
}
