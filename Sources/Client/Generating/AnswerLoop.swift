import Chats
import Circle
import Engine
import Mailboxes
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import TextGeneration
import Wire

/// The event loop of `AnswerService`. It takes each request through its phases as the node's events
/// arrive: `AnswerLoop+Prompts.swift` opens its model and tokenizes it, `AnswerLoop+Images.swift`
/// encodes its images, and `AnswerLoop+Decoding.swift` generates its responses.
struct AnswerLoop: ~Copyable {
    /// A closure that another thread posts to run on the mesh client's event loop.
    typealias Message = @Sendable (inout AnswerLoop) -> Void

    var session: SessionLoop
    let messages: Mailbox<Message>
    let settings: AnswerSettings
    var models: ModelCache
    var encoders: EncoderCache
    /// The queue and cache of images. Its threads start with the first request that has one.
    var images: ImageQueue?
    /// A worker thread that tokenizes long prompts and those of batches, taking turns between API
    /// clients, so that short prompts are not delayed.
    let longReader: FairWorker
    /// The thread that runs draft models. It starts with the first response that has one.
    var draftThread: WorkerThread?
    var requests: [ClientRequestID: RunningRequest] = [:]
    var delegated = DelegatedRequests()
    var scheduler = AnswerScheduler()
    /// The number of batches of logits computed so far.
    var batchCount = 0
    var recentChains = RecentChains()
    /// The number of requests so far that read ahead.
    var readAheadCount: UInt64 = 0
    /// Finished responses that wait for the receipts of their stages.
    var closing: [ClosingAnswer] = []
    var defaults = DefaultModelQueue()
    var names: NameQueue
    private var observers = Observers()
    var fleetWatch = FleetWatch()
    var wakeCalls = WakeCalls()

    init(
        _ settings: AnswerSettings, _ session: consuming SessionLoop, _ messages: Mailbox<Message>,
        _ longReader: FairWorker
    ) {
        self.longReader = longReader
        self.settings = settings
        self.messages = messages
        encoders = EncoderCache(settings, messages)
        names = NameQueue(settings.session)
        models = ModelCache(
            ModelOpener(settings: settings, pool: session.loop.engine.pool), messages,
            session.reader)
        self.session = session
    }

    /// Serves requests until the client is shut down.
    mutating func run() {
        while !session.isLeaving {
            var events: [NodeEvent] = []
            do throws(SystemError) {
                events = try session.turn(until: nextDeadline)
                try awaitBatch(&events)
            } catch {
                for id in requests.keys { fail(id, .connectionFailed(error)) }
            }
            for message in messages.takeAll() { message(&self) }
            advance(events)
            for case .modelUnloaded(let model) in events
            where !usedModels.contains(model) {
                models.close(model, &session.loop)
            }
            advanceDrafts()
            for (id, name) in defaults.takeDecided(session.loop.node) {
                want(offeredModel(insteadOf: name, for: id) ?? name, for: id)
            }
            if !names.waiting.isEmpty, !names.isLearning(&session.loop) {
                for (id, name) in exchange(&names.waiting, with: []) { want(name, for: id) }
            }
            for (id, outcome) in models.advance(&session.loop) { read(id, outcome) }
            for (id, outcome) in encoders.advance(events, &session.loop) { read(id, outcome) }
            for (id, outcome) in images?.takeOutcomes() ?? [] { read(id, outcome) }
            advanceDelegated()
            if scheduler.hasBackground { yieldToInteractive() }
            scheduler.startWaiting(of: requests, on: &session.loop)
            closing = closing.compactMap { answer in
                var answer = answer
                return answer.take(events) ? nil : answer
            }
            followFleet(isObserved: observers.isWaiting)
            for completion in observers.takeReady(events, on: &session.loop) {
                let offered = session.loop.node.policyModels.map(\.description)
                models.look(&session.loop) { [counters = images?.counters] view in
                    var view = view
                    view.offered = offered
                    view.images = counters ?? view.images
                    completion(view)
                }
            }
        }
    }

    var usedModels: Set<Digest> {
        Set(requests.values.compactMap { $0.model?.digest } + delegated.jobs.keys.map(\.model))
    }

    private var nextDeadline: Instant {
        var deadline = min(
            models.nextDeadline, observers.deadline, defaults.deadline, encoders.nextDeadline,
            draftDeadline, names.deadline, scheduler.readmissionTime, delegated.nextDeadline,
            requests.isEmpty ? .never : fleetWatch.nextLook)
        for answer in closing { deadline = min(deadline, answer.deadline) }
        for place in scheduler.polled {
            let generation = requests[place.request]?.answers[place.answer].generation
            deadline = min(deadline, generation?.nextDeadline ?? .never)
        }
        return deadline
    }

    consuming func finish() {
        for id in Array(requests.keys) { fail(id, .shuttingDown) }
        closeJobs()
        for index in closing.indices { closing[index].deliver() }
        let (longReader, imageWorkers, draftThread) = (longReader, images?.workers, draftThread)
        session.finish {
            longReader.finish()
            imageWorkers?.finish()
            draftThread?.finish()
        }
    }

    // MARK: messages

    mutating func begin(_ request: RunningRequest) {
        requests[request.id] = request
        let isBackground = request.isBackground
        let limit = isBackground ? Limits.backgroundRequestCount : Limits.openRequestCount
        let count = requests.values.count { $0.isBackground == isBackground && !$0.isDelegated }
        guard count <= limit,
            hasRoomForImages(of: request)
        else {
            return fail(request.id, .overloaded(.requests))
        }
        if request.account != nil, session.loop.node.isUnpaid {
            request.reportNotice(
                "the fleet's policy does not list this gateway, so owners are not paid for its "
                    + "customers' requests. Add it to payment.gateways")
        }
        want(request.asked.model, for: request.id)
    }

    /// Whether a name could mean a model on offer. A search for another would make its owner's
    /// computer load it.
    func mayBeOffered(_ name: String, to account: any RequestAccount) -> Bool {
        let (copies, offered) = (
            session.loop.node.inventories.flatMap(\.copies), session.loop.node.policyModels
        )
        let names = offered.compactMap { session.loop.node.manifest($0)?.manifest.name }
        guard ModelName.find(name, among: names) == nil else { return true }
        let meant = ModelName.find(
            name, among: copies, by: \.name, origin: \.origin, digest: \.model.description)
        return meant.isEmpty || meant.contains { account.isOffered($0.model, among: offered) }
    }

    /// Interrupts a request. A response that has its first token finishes with the text so far;
    /// otherwise the request fails as canceled.
    mutating func interrupt(_ id: ClientRequestID) {
        guard let request = requests[id] else { return }
        guard let answer = request.answers.first, answer.generation.hasFirstToken else {
            return fail(id, .cancelled)
        }
        scheduler.release(answer.generation.request)
        answer.generation.cancel(on: &session.loop)
        end(AnswerPlace(request: id, answer: 0))
    }

    /// Pauses or resumes generation of a request's responses, as backpressure from a slow reader.
    mutating func hold(_ id: ClientRequestID, _ isHeld: Bool) {
        guard let request = requests[id] else { return }
        for index in request.answers.indices where !request.answers[index].hasEnded {
            request.answers[index].generation.isHeld = isHeld
            if !isHeld { sendNext(AnswerPlace(request: id, answer: index)) }
        }
    }

    mutating func look(_ completion: @escaping @Sendable (MeshView) -> Void) {
        observers.add(completion, on: &session.loop)
    }

    // MARK: ending requests

    /// Removes a generation request from the client, and frees its KV caches on the stages.
    @discardableResult
    mutating func remove(_ id: ClientRequestID) -> RunningRequest? {
        undelegate(id)
        guard let request = requests.removeValue(forKey: id) else { return nil }
        encoders.forget(id)
        images?.remove(id)
        fleetWatch.waits[id] = nil
        cancelAnswers(of: request)
        return request
    }

    mutating func fail(_ id: ClientRequestID, _ error: AnswerError) {
        if case .promptExceedsCaches(_, let limit, _) = error, shorten(id, to: limit) { return }
        let model = requests[id]?.model?.traits.name ?? ""
        if case .request = error, let known = blockage(of: id, named: model) {
            return fail(id, known)
        }
        let (hasPeers, names) = (session.loop.node.peerCount > 0, session.loop.node.names)
        fail(id, .generation(error, model: model, hasPeers: hasPeers, names: names))
    }

    /// Starts a request again without its oldest messages, if it allows that. A customer's has
    /// reserved its quota already.
    private mutating func shorten(_ id: ClientRequestID, to limit: Int) -> Bool {
        guard let request = requests[id], let model = request.model, request.asked.cutsLongChats,
            request.account == nil, limit > 0, limit < request.usableContextLength ?? .max,
            !request.answers.contains(where: \.hasBegun)
        else { return false }
        cancelAnswers(of: request)
        request.answers = []
        request.usableContextLength = limit
        tokenize(request, model)
        return true
    }

    private mutating func cancelAnswers(of request: RunningRequest) {
        scheduler.remove(request.id)
        for index in request.answers.indices where request.answers[index].isUnderWay {
            scheduler.release(request.answers[index].generation.request)
            request.answers[index].generation.cancel(on: &session.loop)
        }
    }

    mutating func fail(_ id: ClientRequestID, _ error: RequestError) {
        guard let request = remove(id) else { return }
        request.fail(error)
        release(request)
    }

    /// Deallocates a large API request on a worker thread instead of the event loop. Its tool
    /// definitions can consist of a hundred thousand objects, which are slow to free.
    func release(_ request: RunningRequest) {
        guard request.isLong else { return }
        _ = longReader.submit(request.id, of: request.client, byteCount: 0) { _ = request }
    }
}
