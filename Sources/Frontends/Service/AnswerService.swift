public import Gateway
import Mailboxes
import MeshNode
import Pipelines
public import Primitives
public import Runtime
import Synchronization
import Tokenizers
import Transformers
import Wire

/// Answers many prompts at once over one connection to the mesh, or by itself.
///
/// A thread of its own has the node's loop; a second one opens models and turns texts into tokens.
/// Any thread may call it. Whoever asks names the requests: no two under way have the same id.
public final class AnswerService: Sendable {
    /// What becomes of a request. It is called on the service's thread: it must be quick and never
    /// wait.
    public typealias Tell = @Sendable (AnswerEvent) -> Void

    private let messages: Mailbox<AnswerLoop.Message>
    private let thread: PlainThread

    /// Binds the socket and starts the threads. Throws if the machine has no more of either.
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

    /// Begins to answer; the events end with `ended` for each answer, or with `failed`.
    public func ask(_ request: AnswerRequest, id: ClientRequestID, tell: @escaping Tell) {
        begin(RunningRequest(id, request, .answer(tell)))
    }

    /// Counts a prompt's tokens, as the model would read it. `tell` is called once.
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

    /// Gives a request up, and frees what was computed for it. No event follows but those on their
    /// way.
    public func cancel(_ id: ClientRequestID) { messages.require { $0.remove(id) } }

    /// Computes nothing more for a request while its reader is behind.
    public func hold(_ id: ClientRequestID, _ isHeld: Bool) {
        messages.require { $0.hold(id, isHeld) }
    }

    /// What the mesh has now, as far as this service sees. `tell` is called once.
    public func look(tell: @escaping @Sendable (MeshView) -> Void) {
        messages.require { $0.look(tell) }
    }

    /// Ends what runs, and leaves the mesh in order.
    public func finish() {
        messages.require { $0.leave() }
        thread.join()
    }
}

/// What a service sees of the mesh and of the models that it can ask.
public struct MeshView: Sendable {
    public var health: HealthReport
    /// Models that can be asked now.
    public var models: [ModelTraits]
    /// The names of those that this computer can answer with alone.
    public var ownModels: [String] = []
}

/// Carries a loop to the thread that will own it.
private final class LoopHandover: Sendable {
    private let loop: Mutex<NodeLoop?>

    init(_ loop: consuming sending NodeLoop) { self.loop = Mutex(loop) }

    func take() -> NodeLoop? { loop.withLock { $0.take() } }
}

/// The thread behind `AnswerService`: it owns the node's loop, and moves every answer on as its
/// effects come.
struct AnswerLoop: ~Copyable {
    /// What another thread wants done here.
    typealias Message = @Sendable (inout AnswerLoop) -> Void

    private struct Place: Hashable {
        var request: ClientRequestID
        var answer: Int
    }

    /// Rows of an answer that wait for their logits.
    private struct Returned {
        var place: Place
        var rows: DistributedGeneration.ReturnedRows
    }

    private var loop: NodeLoop
    private let messages: Mailbox<Message>
    private let settings: ServiceSettings
    private var models: ModelCache
    /// Reads long prompts, one client after the other, while short ones are read at once.
    private let longReader: CallReader
    private var requests: [ClientRequestID: RunningRequest] = [:]
    /// Which answer each request of the node belongs to.
    private var places: [RequestID: Place] = [:]
    /// Answers that wait until fewer are under way, in order of arrival.
    private var line: [Place] = []
    /// Whether one of them may begin, since a place is free or one has come.
    private var isLineDue = false
    private var observers = Observers()
    /// When to look for peers, if there are none by then; without a mesh nobody does.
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

    /// Serves until it is told to finish.
    mutating func run() {
        // The usual model is ready before somebody asks for it.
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
        // Peers notice by themselves what they are not told.
        try? loop.leave()
        loop.finish()
    }

    /// The node of this machine may start later than this service, and again at another port.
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

    /// Looks for the model of a request; where nobody has named it, the second thread finds out
    /// which one is meant.
    private mutating func want(_ name: String?, for id: ClientRequestID?) {
        guard let name else {
            let around = settings.isAlone ? [] : loop.node.answeringModels
            return models.reader.require { [messages, settings] in
                // Whoever names a mesh, or none, has nothing to do with this computer's node.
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

    /// Computes nothing more for a request, or goes on.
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

    /// The second thread has looked for a model in the store.
    mutating func opened(_ name: String, _ result: Result<OpenedModel, OpenFailure>) {
        for (id, outcome) in models.take(result, for: name, &loop) { read(id, outcome) }
    }

    mutating func leave() { isLeaving = true }

    // MARK: requests that wait

    /// With its model ready, the second thread turns a request into tokens.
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

    /// An MTP layer runs on this thread, for one answer after the other: with many it would cost
    /// more than it saves.
    private func drafter(for prompt: TokenPrompt, _ model: OpenedModel) -> any Drafter {
        guard places.count + line.count < Limits.mtpAnswerCount else { return PromptLookup() }
        return model.text.drafter(
            for: prompt.settings, promptCount: prompt.ids.count,
            kernels: loop.engine.kernels, pool: loop.engine.pool)
    }

    /// Begins answers in order of arrival. The last places are kept for clients that have few: of
    /// these, nobody gets more than it leaves free.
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

    // MARK: answers under way

    /// Passes effects to the answers they belong to. The logits of all rows that came back are
    /// computed together.
    private mutating func advance(_ effects: [NodeEffect]) {
        var returned: [Returned] = []
        for effect in effects {
            for (id, outcome) in models.take(effect, &loop) { read(id, outcome) }
            // What comes next for an answer counts from the tokens before.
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
            // Where all answers have come at once, the stages have nothing to do: they get one half
            // back before the logits of the other are computed.
            let isInStep = same.count >= places.count && same.count >= Limits.halvedAnswerCount
            let firstCount = isInStep ? same.count / 2 : same.count
            choose(Array(same[..<firstCount]))
            choose(Array(same[firstCount...]))
        }
    }

    /// An answer whose text outgrew its caches has a new request; one that ended there has none.
    private mutating func note(_ place: Place, _ old: RequestID) {
        let now = requests[place.request]?.answers[place.answer].generation.request
        guard now != old else { return }
        places[old] = nil
        if let now { places[now] = place }
    }

    /// Chooses the next tokens of answers by one model. Requests that have ended meanwhile are
    /// passed over.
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

    /// Ends a request, and frees what stages hold for it.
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

    /// Lets go of a request. The tools of a long one are a hundred thousand parts, and to free them
    /// takes a while: the thread that read them does so.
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
    /// The node's request that it belongs to.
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
