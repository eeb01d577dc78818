import Engine
public import Gateway
import Mailboxes
import MeshNode
import Pipelines
public import Platform
public import Primitives
import Runtime
import Synchronization
import TextGeneration
import Tokenizers
import Transformers
import Wire

/// Runs many generation requests concurrently, over one connection to the mesh or locally.
///
/// One thread runs the node's loop, and a worker thread opens models and tokenizes prompts. Methods
/// can be called from any thread. Callers choose request IDs, which must be unique among active
/// requests.
public final class AnswerService: Sendable {
    /// A handler for a request's events. It runs on the service's thread, so it must be fast and
    /// must not block.
    public typealias Tell = @Sendable (AnswerEvent) -> Void

    private let messages: Mailbox<AnswerLoop.Message>
    private let thread: PlainThread

    /// Binds the socket and starts the threads. Throws if the system can't provide them.
    public init(_ settings: ServiceSettings) throws(SystemError) {
        var loop = try NodeLoop(
            keys: settings.keys, settings: settings.loop, store: settings.store)
        if settings.signalled != nil { try loop.watchSignals() }
        let messages = Mailbox<AnswerLoop.Message>(
            capacity: Limits.answerMessageCount, doorbell: loop.doorbell)
        let handover = LoopHandover(loop)
        let reader = try WorkerThread(name: "bored-reader")
        let longReader = try CallReader()
        thread = try PlainThread(name: "bored-answers") {
            guard let loop = handover.take() else { return }
            var answers = AnswerLoop(settings, loop, messages, reader, longReader)
            answers.run()
            answers.finish()
        }
        self.messages = messages
    }

    /// Starts a request. Its events end with one `ended` per response, or with `failed`.
    public func ask(_ request: AnswerRequest, id: ClientRequestID, tell: @escaping Tell) {
        begin(RunningRequest(id, request, .answer(tell)))
    }

    /// Counts the prompt's tokens as the model would see them. `tell` is called once.
    public func countTokens(
        _ request: AnswerRequest, id: ClientRequestID,
        tell: @escaping @Sendable (Result<Int, GatewayError>) -> Void
    ) {
        begin(RunningRequest(id, request, .count(tell)))
    }

    private func begin(_ request: RunningRequest) {
        let isTaken = messages.post(
            { $0.begin(request) }, leaving: Limits.answerMessageCount / 2)
        if !isTaken { request.fail(.tooManyRequests) }
    }

    /// Cancels a request and frees its state. Events already in flight may still arrive.
    public func cancel(_ id: ClientRequestID) { messages.require { $0.remove(id) } }

    /// Pauses or resumes generation for a request, to apply backpressure from a slow client.
    public func hold(_ id: ClientRequestID, _ isHeld: Bool) {
        messages.require { $0.hold(id, isHeld) }
    }

    /// Takes a snapshot of the mesh as this service sees it. `tell` is called once.
    public func look(tell: @escaping @Sendable (MeshView) -> Void) {
        messages.require { $0.look(tell) }
    }

    /// Fails all active requests and leaves the mesh gracefully.
    public func finish() {
        messages.require { $0.leave() }
        thread.join()
    }
}

/// A snapshot of the mesh's health and of the models that a service can use.
public struct MeshView: Sendable {
    public var health: HealthReport
    /// The models that are currently available.
    public var models: [ModelTraits]
    /// The names of the models that this computer can run by itself.
    public var ownModels: [String] = []
}

/// Transfers a node loop to the thread that will own it.
private final class LoopHandover: Sendable {
    private let loop: Mutex<NodeLoop?>

    init(_ loop: consuming sending NodeLoop) { self.loop = Mutex(loop) }

    func take() -> NodeLoop? { loop.withLock { $0.take() } }
}

/// The event loop behind `AnswerService`. It owns the node's loop and advances each response as the
/// node's effects arrive.
struct AnswerLoop: ~Copyable {
    /// Work that another thread posts to this loop.
    typealias Message = @Sendable (inout AnswerLoop) -> Void

    /// Identifies one response within a client request.
    private struct Place: Hashable {
        var request: ClientRequestID
        var answer: Int
    }

    /// A response's final activations, waiting for the output head to compute their logits.
    private struct Returned {
        var place: Place
        var rows: DistributedGeneration.ReturnedRows
    }

    private var loop: NodeLoop
    private let messages: Mailbox<Message>
    private let settings: ServiceSettings
    private var models: ModelCache
    /// Tokenizes long prompts, taking turns between clients, so that short prompts are not delayed.
    private let longReader: CallReader
    private var requests: [ClientRequestID: RunningRequest] = [:]
    /// Maps each of the node's requests to its response.
    private var places: [RequestID: Place] = [:]
    /// The queue of responses waiting for a free slot, in order of arrival.
    private var line: [Place] = []
    /// Whether to check the queue, because a slot was freed or a response was added.
    private var isLineDue = false
    private var observers = Observers()
    /// The next time to search for peers if there are none. Never, when running without a mesh.
    private var nextPeerLook: Instant
    private var peerLookCount = 0
    private var isLeaving = false

    init(
        _ settings: ServiceSettings, _ loop: consuming NodeLoop, _ messages: Mailbox<Message>,
        _ reader: WorkerThread, _ longReader: CallReader
    ) {
        self.longReader = longReader
        self.settings = settings
        self.messages = messages
        models = ModelCache(settings, messages, reader)
        nextPeerLook = settings.isAlone ? .never : .origin
        self.loop = loop
    }

    /// Runs until `leave` is called.
    mutating func run() {
        // Preload the default model.
        want(settings.modelName, for: nil)
        while !isLeaving {
            var effects: [NodeEffect] = []
            lookForPeers()
            let deadline = min(min(models.nextDeadline, observers.deadline), nextPeerLook)
            do throws(SystemError) { effects = try loop.turn(until: deadline) } catch {
                let failure = GatewayError(.failed, "The connection to the mesh failed: \(error)")
                for id in requests.keys { fail(id, failure) }
            }
            if loop.takeSignal() { settings.signalled?() }
            for message in messages.takeAll() { message(&self) }
            advance(effects)
            for (id, outcome) in models.advance(&loop) { read(id, outcome) }
            startWaiting()
            for tell in observers.takeReady(effects, loop.node) {
                models.look(&loop, tell)
            }
        }
    }

    consuming func finish() {
        let leaving = GatewayError(.unavailable, "The server is shutting down. Try again shortly.")
        for id in Array(requests.keys) { fail(id, leaving) }
        longReader.finish()
        models.finish()
        // If the goodbye fails, peers detect the departure themselves.
        try? loop.leave()
        loop.finish()
    }

    /// Retries bootstrapping while there are no peers. The local node may start after this service,
    /// or restart on another port.
    private mutating func lookForPeers() {
        let now = SystemClock.now()
        guard nextPeerLook <= now else { return }
        if loop.node.peerCount > 0 { peerLookCount = 0 }
        nextPeerLook = now + ServiceSettings.peerLookInterval * min(1 + peerLookCount, 10)
        guard loop.node.peerCount == 0 else { return }
        peerLookCount += 1
        models.reader.submit { [messages, find = settings.findContacts] in
            let contacts = find()
            messages.require { answers in
                answers.loop.with { node, now, outbox in
                    node.meet(contacts, at: now, into: &outbox)
                }
            }
        }
    }

    // MARK: messages

    mutating func begin(_ request: RunningRequest) {
        requests[request.id] = request
        guard requests.count <= Limits.openRequestCount else {
            return fail(request.id, .tooManyRequests)
        }
        let name = request.asked.model
        want(name.isEmpty ? settings.modelName : name, for: request.id)
    }

    /// Resolves the model for a request. If `name` is nil, the worker thread determines the default
    /// model.
    private mutating func want(_ name: String?, for id: ClientRequestID?) {
        guard let name else {
            let around = settings.isAlone ? [] : loop.node.answeringModels
            return models.reader.require { [messages, settings] in
                // With explicit peers or without a mesh, the local node is irrelevant.
                let isHere = settings.loop.node.runsOwnLayers
                var usual =
                    isHere
                    ? DefaultModel(here: settings.store, node: settings.findNode()) : DefaultModel()
                usual.around = around
                messages.require { [name = usual.name] in $0.want(name, for: id) }
            }
        }
        let used = Set(requests.values.compactMap { $0.model?.digest })
        let outcome = models.want(name, for: id, isInUse: { used.contains($0) }, &loop)
        if let id, let outcome { read(id, outcome) }
    }

    /// Pauses or resumes generation for a request.
    mutating func hold(_ id: ClientRequestID, _ isHeld: Bool) {
        guard let request = requests[id] else { return }
        for index in request.answers.indices where request.answers[index].isUnderWay {
            request.answers[index].generation.isHeld = isHeld
            if !isHeld { goOn(Place(request: id, answer: index)) }
        }
    }

    mutating func look(_ tell: @escaping @Sendable (MeshView) -> Void) {
        observers.add(tell, on: &loop)
    }

    /// Handles the worker thread's attempt to open a model from the store.
    mutating func opened(_ name: String, _ result: Result<OpenedModel, OpenFailure>) {
        for (id, outcome) in models.take(result, for: name, &loop) { read(id, outcome) }
    }

    mutating func leave() { isLeaving = true }

    // MARK: queued requests

    /// Hands a request to a worker thread for tokenization once its model is ready.
    private mutating func read(_ id: ClientRequestID, _ outcome: ModelCache.Outcome) {
        guard let request = requests[id] else { return }
        switch outcome {
        case .failure(let error): fail(id, error)
        case .success(let model):
            request.model = model
            var completed = request.asked
            completed.activations = completed.activations ?? settings.activations
            let asked = completed
            let job: @Sendable () -> Void = { [messages] in
                model.grammars.whenReady(for: asked, model.traits) {
                    let result = Result { () throws(GatewayError) in
                        try model.readyPrompts(of: asked)
                    }
                    messages.require { $0.enqueue(id, result) }
                }
            }
            let isTaken =
                asked.byteCount > Limits.briefBodyByteCount
                ? longReader.submit(id, of: asked.client, byteCount: asked.byteCount, job)
                : models.reader.submit(job)
            guard !isTaken else { return }
            fail(id, GatewayError(.busy(retryAfter: 5), "Too many prompts are queued."))
        }
    }

    private mutating func enqueue(
        _ id: ClientRequestID, _ result: Result<[TokenPrompt], GatewayError>
    ) {
        guard let request = requests[id], let model = request.model else { return }
        let prompts: [TokenPrompt]
        do throws(GatewayError) { prompts = try result.get() } catch { return fail(id, error) }
        if case .count(let tell) = request.task {
            requests[id] = nil
            tell(.success(prompts.reduce(0) { $0 + $1.ids.count }))
            return release(request)
        }
        guard line.count + prompts.count <= Limits.waitingAnswerCount else {
            return fail(id, .tooManyRequests)
        }
        for (number, prompt) in prompts.enumerated() {
            do throws(AnswerError) {
                let added = try RunningAnswer(
                    model, prompt, draftedBy: drafter(for: prompt, model),
                    patience: settings.patience)
                added.generation.avoidedNodes = request.asked.avoidedNodes
                if case .chat = request.asked.prompts.first, !request.asked.stopStrings.isEmpty {
                    let end = model.text.tokenizer.decode(prompt.ids.suffix(16), skipSpecial: false)
                    added.generation.stops = ResponseStops(
                        request.asked.stopStrings, model.traits, promptEnd: end)
                }
                request.answers.append(added)
            } catch {
                return fail(id, GatewayError(error, model: model.traits))
            }
            line.append(Place(request: id, answer: number))
            isLineDue = true
        }
    }

    /// Chooses the drafter for speculative decoding. The MTP layer runs on this thread, one
    /// response at a time, so under load it costs more than it saves.
    private func drafter(for prompt: TokenPrompt, _ model: OpenedModel) -> any Drafter {
        guard places.count + line.count < Limits.mtpAnswerCount else { return PromptLookup() }
        return model.text.drafter(
            for: prompt.settings, promptCount: prompt.ids.count,
            kernels: loop.engine.kernels, pool: loop.engine.pool)
    }

    /// Starts queued responses in order of arrival. The last slots are reserved for light users: a
    /// client gets one only while it holds fewer slots than remain free.
    private mutating func startWaiting() {
        guard isLineDue else { return }
        isLineDue = false
        var underWay: [String: Int] = [:]
        for place in places.values {
            if let request = requests[place.request] { underWay[request.client, default: 0] += 1 }
        }
        var waiting: [Place] = []
        for place in line {
            guard let request = requests[place.request] else { continue }
            let count = underWay[request.client, default: 0]
            let free = Limits.entryRequestCount - places.count
            guard free > ServiceSettings.keptPlaceCount || count < free else {
                waiting.append(place)
                continue
            }
            request.answers[place.answer].generation.begin(on: &loop)
            if let id = request.answers[place.answer].generation.request { places[id] = place }
            underWay[request.client] = count + 1
        }
        line = waiting
    }

    // MARK: running responses

    /// Dispatches effects to their responses, then computes the logits for all returned activations
    /// in batches.
    private mutating func advance(_ effects: [NodeEffect]) {
        var returned: [Returned] = []
        for effect in effects {
            for (id, outcome) in models.take(effect, &loop) { read(id, outcome) }
            // A later effect for the same response depends on the tokens before it.
            if let id = effect.request, let place = places[id],
                let index = returned.firstIndex(where: { $0.place == place })
            {
                choose([returned.remove(at: index)])
            }
            guard let id = effect.request, let place = places[id],
                let request = requests[place.request], let model = request.model
            else { continue }
            let buffers = models.buffers(for: model, loop.engine.kernels)
            do throws(AnswerError) {
                let rows = try request.answers[place.answer].generation.take(
                    effect, on: &loop, &buffers.ends)
                note(place, id)
                if let rows { returned.append(Returned(place: place, rows: rows)) }
                tell(effect, place, request, model)
                if request.answers[place.answer].generation.isFinished { end(place) }
            } catch {
                fail(place.request, GatewayError(error, model: model.traits))
            }
        }
        while let first = returned.first {
            let digest = requests[first.place.request]?.model?.digest
            let same = returned.filter { requests[$0.place.request]?.model?.digest == digest }
            returned.removeAll { requests[$0.place.request]?.model?.digest == digest }
            // If all responses return at once, the stages sit idle. Sending half back before
            // computing the other half's logits keeps them busy.
            let isInStep = same.count >= places.count && same.count >= Limits.halvedAnswerCount
            let firstCount = isInStep ? same.count / 2 : same.count
            choose(Array(same[..<firstCount]))
            choose(Array(same[firstCount...]))
        }
    }

    /// Updates the request mapping. A response that outgrew its KV caches has a new request, or
    /// none if it ended at that point.
    private mutating func note(_ place: Place, _ old: RequestID) {
        let now = requests[place.request]?.answers[place.answer].generation.request
        guard now != old else { return }
        places[old] = nil
        if let now { places[now] = place }
    }

    /// Samples the next tokens for responses that share a model, skipping requests that have
    /// already ended.
    private mutating func choose(_ returned: [Returned]) {
        let returned = returned.filter { requests[$0.place.request] != nil }
        guard let first = returned.first, let model = requests[first.place.request]?.model else {
            return
        }
        let buffers = models.buffers(for: model, loop.engine.kernels)
        let answers = returned.map { requests[$0.place.request]?.answers[$0.place.answer] }
        let rows = returned.map(\.rows)
        buffers.ends.computeLogits(of: rows, pool: loop.engine.pool) { index, logits in
            answers[index]?.generation.accept(rows[index], logits: logits)
        }
        for place in returned.map(\.place) { goOn(place) }
        for place in returned.map(\.place) {
            guard let request = requests[place.request] else { continue }
            request.tellText(of: place.answer)
            if request.answers[place.answer].generation.isFinished { end(place) }
        }
    }

    private mutating func goOn(_ place: Place) {
        guard let request = requests[place.request], let model = request.model,
            let old = request.answers[place.answer].generation.request
        else { return }
        let buffers = models.buffers(for: model, loop.engine.kernels)
        request.answers[place.answer].generation.goOn(on: &loop, &buffers.ends)
        note(place, old)
    }

    private func tell(
        _ effect: NodeEffect, _ place: Place, _ request: RunningRequest, _ model: OpenedModel
    ) {
        switch effect {
        case .requestOpened: request.tellBeginning(of: place.answer, model.traits)
        case .requestRepaired: request.tell(.repaired(answer: place.answer))
        case .requestWaiting(let id, _):
            guard let obstacle = loop.node.obstacle(to: id, at: SystemClock.now()) else { return }
            request.tell(.notice(WaitText.words(for: obstacle, model: model.traits.name)))
        default: break
        }
    }

    private mutating func end(_ place: Place) {
        guard let request = requests[place.request] else { return }
        isLineDue = true
        if let id = request.answers[place.answer].generation.request { places[id] = nil }
        let answer = request.answers[place.answer].generation.close(on: &loop)
        request.tellEnd(of: place.answer, answer)
        if let matcher = request.answers[place.answer].generation.matcher {
            request.model?.grammars.keep(matcher)
        }
        guard request.answers.allSatisfy(\.hasEnded) else { return }
        requests[place.request] = nil
        release(request)
    }

    /// Removes a request and frees its state on the stages.
    @discardableResult
    mutating func remove(_ id: ClientRequestID) -> RunningRequest? {
        guard let request = requests.removeValue(forKey: id) else { return nil }
        line.removeAll { $0.request == id }
        isLineDue = true
        for index in request.answers.indices where request.answers[index].isUnderWay {
            if let id = request.answers[index].generation.request { places[id] = nil }
            request.answers[index].generation.cancel(on: &loop)
        }
        return request
    }

    private mutating func fail(_ id: ClientRequestID, _ error: GatewayError) {
        guard let request = remove(id) else { return }
        request.fail(error)
        release(request)
    }

    /// Deallocates a large request on the thread that tokenized it. Its tools can consist of a
    /// hundred thousand objects, which are slow to free.
    private func release(_ request: RunningRequest) {
        guard request.asked.byteCount > Limits.briefBodyByteCount else { return }
        _ = longReader.submit(request.id, of: request.client, byteCount: 0) { _ = request }
    }
}

extension GatewayError {
    static let tooManyRequests = GatewayError(
        .busy(retryAfter: 5), "Too many requests are queued. Try again shortly.")
}

extension NodeEffect {
    /// The ID of the request that the effect concerns.
    fileprivate var request: RequestID? {
        switch self {
        case .requestOpened(let id, _), .requestRepaired(let id, _), .requestRewound(let id),
            .requestFailed(let id, _), .requestWaiting(let id, _):
            id
        case .stepDone(let step): step.request
        default: nil
        }
    }
}
