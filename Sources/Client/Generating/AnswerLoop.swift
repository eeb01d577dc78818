import Circle
import Engine
import Gateway
import Mailboxes
import MeshNode
import Pipelines
import Platform
import Primitives
import Runtime
import TextGeneration
import Transformers
import Trust
import Vision
import Wire

/// The event loop of the mesh client, `AnswerService`. It drives the client's node and advances
/// each response as the node's events arrive.
struct AnswerLoop: ~Copyable {
    /// A closure that another thread posts to run on the mesh client's event loop.
    typealias Message = @Sendable (inout AnswerLoop) -> Void

    /// Identifies one of the responses to a request, which may ask for several.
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
    private var encoders: EncoderCache
    /// The queue and cache of images. Its threads start with the first request that has one.
    private var images: ImageQueue?
    /// A worker thread that tokenizes long prompts, taking turns between API clients, so that short
    /// prompts are not delayed.
    private let longReader: CallReader
    private var requests: [ClientRequestID: RunningRequest] = [:]
    /// Maps the ID of each chain request that is open on the node to the response that it
    /// generates.
    private var places: [RequestID: Place] = [:]
    /// The responses that have not started because too many others are running, in order of
    /// arrival.
    private var line: [Place] = []
    /// Whether a queued response may be able to start, because a running one ended or a new one was
    /// queued.
    private var isLineDue = false
    /// The running responses that need work in every iteration of the event loop, not just on node
    /// events: those with private layers or a minimum time between tokens.
    private var polled: [Place] = []
    /// The most responses that may run private layers at once. It is lowered when their KV caches
    /// run out of memory, until the queue is empty.
    private var privateSlotCount = Int.max
    /// Finished responses that wait for the receipts of their stages.
    private var closing: [ClosingAnswer] = []
    private var defaults = DefaultModelQueue()
    private var jobs = OpenJobs()
    private var observers = Observers()
    private var readers: ReaderNotices
    /// When the client next searches for bootstrap peers if it has none. Never, with `--alone`.
    private var nextPeerLook: Instant
    private var peerLookCount = 0
    private var isLeaving = false
    private var waitsForWorkers = true
    private var wasSignalled = false

    init(
        _ settings: ServiceSettings, _ loop: consuming NodeLoop, _ messages: Mailbox<Message>,
        _ reader: WorkerThread, _ longReader: CallReader
    ) {
        self.longReader = longReader
        self.settings = settings
        self.messages = messages
        readers = ReaderNotices(settings)
        encoders = EncoderCache(settings, messages)
        models = ModelCache(
            ModelOpener(settings: settings, pool: loop.engine.pool), messages, reader)
        let firstLook = settings.contacts.isEmpty ? .zero : ServiceSettings.peerLookInterval
        nextPeerLook = settings.isAlone ? .never : SystemClock.now() + firstLook
        self.loop = loop
    }

    /// Runs the mesh client's event loop, serving generation requests until the client is shut
    /// down.
    mutating func run() {
        loop.with { [settings] node, now, outbox in
            node.meet(settings.contacts, at: now, into: &outbox)
        }
        while !isLeaving {
            var events: [NodeEvent] = []
            lookForPeers()
            do throws(SystemError) { events = try loop.turn(until: nextDeadline) } catch {
                let failure = GatewayError(.failed, "The connection to the mesh failed: \(error)")
                for id in requests.keys { fail(id, .rejected(failure)) }
            }
            if loop.takeSignal() {
                wasSignalled = true
                settings.signalled?()
            }
            for message in messages.takeAll() { message(&self) }
            advance(events)
            for (id, name) in defaults.takeDecided(loop.node) { want(name, for: id) }
            for (id, outcome) in models.advance(&loop) { read(id, outcome) }
            for (id, outcome) in encoders.advance(events, &loop) { read(id, outcome) }
            for (id, outcome) in images?.takeOutcomes() ?? [] { read(id, outcome) }
            startWaiting()
            advanceJobs()
            closing = closing.compactMap { answer in
                var answer = answer
                return answer.take(events) ? nil : answer
            }
            for tell in observers.takeReady(events, loop.node) {
                models.look(&loop) { [counters = images?.counters] view in
                    var view = view
                    view.images = counters ?? view.images
                    tell(view)
                }
            }
        }
    }

    private var nextDeadline: Instant {
        var deadline = min(models.nextDeadline, observers.deadline, defaults.deadline, nextPeerLook)
        deadline = min(deadline, encoders.nextDeadline)
        for answer in closing { deadline = min(deadline, answer.deadline) }
        for place in polled {
            let generation = requests[place.request]?.answers[place.answer].generation
            deadline = min(deadline, generation?.nextDeadline ?? .never)
        }
        return deadline
    }

    consuming func finish() {
        let leaving = GatewayError(.unavailable, "The server is shutting down. Try again shortly.")
        for id in Array(requests.keys) { fail(id, .rejected(leaving)) }
        for index in closing.indices { closing[index].deliver() }
        jobs.closeAll(&loop)
        // A check that found a wrong result may still be identifying the faulty node.
        let end = SystemClock.now() + (wasSignalled ? .zero : settings.patience)
        if loop.node.hasInquests, settings.signalled == nil, !waitsForWorkers {
            // The process is about to exit, so its own signal handlers are no longer read.
            try? loop.watchSignals()
        }
        while loop.node.hasInquests, !loop.isSignalled, SystemClock.now() < end {
            guard (try? loop.turn(until: end)) != nil else { break }
        }
        // If the goodbye fails, peers detect the departure themselves.
        if !settings.isAlone { try? loop.leave(lingers: !jobs.hasHadAny) }
        guard waitsForWorkers else { return }
        longReader.finish()
        images?.workers.finish()
        models.finish()
        loop.finish()
    }

    /// Retries bootstrapping while the client has no peers. The local node may start after the
    /// client, or restart on another port.
    private mutating func lookForPeers() {
        let now = SystemClock.now()
        guard nextPeerLook <= now else { return }
        if loop.node.peerCount > 0 { peerLookCount = 0 }
        nextPeerLook = now + ServiceSettings.peerLookInterval * min(1 + peerLookCount, 10)
        guard loop.node.peerCount == 0 else { return }
        peerLookCount += 1
        models.reader.submit { [messages, settings] in
            let (contacts, key) = (settings.findContacts(), settings.findCircleKey())
            messages.require { answers in
                answers.loop.with { node, now, outbox in
                    if let key { node.setCircleKey(key) }
                    node.meet(contacts, at: now, into: &outbox)
                }
            }
        }
    }

    // MARK: messages

    mutating func begin(_ request: RunningRequest) {
        requests[request.id] = request
        guard requests.count <= Limits.openRequestCount, hasRoomForImages(of: request) else {
            return fail(request.id, .rejected(.tooManyRequests))
        }
        want(request.modelName, for: request.id)
    }

    /// Starts finding and opening the model that a request needs, or only preloads it if `id` is
    /// nil. An empty name selects the default model.
    mutating func want(_ name: String, for id: ClientRequestID?) {
        guard let name = name.isEmpty ? settings.modelName : name else {
            guard !settings.isAlone else { return want(DefaultModel().name, for: id) }
            return models.reader.require { [messages, settings] in
                // With explicit peers, the default comes from that mesh and not from this machine.
                let candidates =
                    settings.loop.node.runsOwnLayers
                    ? DefaultModel(here: settings.store, node: settings.findNode()) : DefaultModel()
                messages.require { $0.defaults.add(candidates, for: id) }
            }
        }
        let used = Set(requests.values.compactMap { $0.model?.digest })
        let outcome = models.want(name, for: id, isInUse: { used.contains($0) }, &loop)
        if let id, let outcome { read(id, outcome) }
    }

    /// Interrupts a request. A response that has its first token finishes with the text so far;
    /// otherwise the request fails as canceled.
    mutating func interrupt(_ id: ClientRequestID) {
        guard let request = requests[id] else { return }
        guard let answer = request.answers.first, answer.generation.hasFirstToken else {
            return fail(id, .cancelled)
        }
        if let id = answer.generation.request { places[id] = nil }
        answer.generation.cancel(on: &loop)
        end(Place(request: id, answer: 0))
    }

    /// Pauses or resumes generation of a request's responses, as backpressure from a slow reader.
    mutating func hold(_ id: ClientRequestID, _ isHeld: Bool) {
        guard let request = requests[id] else { return }
        for index in request.answers.indices where !request.answers[index].hasEnded {
            request.answers[index].generation.isHeld = isHeld
            if !isHeld { goOn(Place(request: id, answer: index)) }
        }
    }

    mutating func withJobs(_ body: (inout OpenJobs, inout NodeLoop) -> Void) { body(&jobs, &loop) }

    private mutating func advanceJobs() {
        for (nodes, subject) in jobs.advance(&loop) {
            let others = nodes.filter { !settings.loop.node.trust.trusted.contains($0) }
            readers.announce(others, as: subject, loop.node.names, savingOn: models.reader)
        }
    }

    mutating func look(_ tell: @escaping @Sendable (MeshView) -> Void) {
        observers.add(tell, on: &loop)
    }

    /// Takes the result of opening a model from the store, and continues or fails the requests that
    /// wait for that model.
    mutating func opened(_ name: String, _ result: Result<OpenedModel, OpenFailure>) {
        for (id, outcome) in models.take(result, for: name, &loop) { read(id, outcome) }
    }

    mutating func leave(waitsForWorkers: Bool) {
        isLeaving = true
        self.waitsForWorkers = waitsForWorkers
    }

    // MARK: queued requests

    /// Continues a request whose model has been opened, fails it if opening failed, or passes on a
    /// status line about the model's download.
    private mutating func read(_ id: ClientRequestID, _ outcome: ModelCache.Outcome) {
        guard let request = requests[id] else { return }
        switch outcome {
        case .notice(let text): request.tellNotice(text)
        case .failure(let error): fail(id, error)
        case .success(let model):
            do throws(GatewayError) {
                try request.customer?.check(model: model.traits.name, digest: model.traits.digest)
            } catch {
                return fail(id, .rejected(error))
            }
            request.model = model
            if request.hasImages { wantEncoder(for: request, model) } else { use(model, request) }
        }
    }

    /// Continues a request whose model is ready, with its vision encoder if that is needed.
    private mutating func use(_ model: OpenedModel, _ request: RunningRequest) {
        switch request.task {
        case .answer(let asked, _), .count(let asked, _): tokenize(asked, of: request, model)
        case .generate(_, let prompt, _): enqueue(request.id, .success([prompt]), model.residence)
        case .open(_, _, let watch):
            requests[request.id] = nil
            watch(.modelOpened(model))
        }
    }

    /// Hands an API request to a worker thread for tokenization.
    private mutating func tokenize(
        _ asked: AnswerRequest, of request: RunningRequest, _ model: OpenedModel
    ) {
        var completed = asked
        completed.activations = completed.activations ?? settings.activations
        let (asked, id) = (completed, request.id)
        let job: @Sendable () -> Void = { [messages, settings] in
            let residence = Residence(of: model.text.manifest, settings)
            model.grammars.whenReady(for: asked, model.traits) {
                let result = Result { () throws(GatewayError) in try model.readyPrompts(of: asked) }
                messages.require { $0.enqueue(id, result, residence) }
            }
        }
        let isTaken =
            request.isLong
            ? longReader.submit(id, of: asked.client, byteCount: asked.byteCount, job)
            : models.reader.submit(job)
        guard !isTaken else { return }
        fail(id, .rejected(GatewayError(.busy(retryAfter: 5), "Too many prompts are queued.")))
    }

    private mutating func enqueue(
        _ id: ClientRequestID, _ result: Result<[TokenPrompt], GatewayError>,
        _ residence: Residence?
    ) {
        guard let request = requests[id], let model = request.model else { return }
        let prompts: [TokenPrompt]
        do throws(GatewayError) { prompts = try result.get() } catch {
            return fail(id, .rejected(error))
        }
        if case .count(_, let tell) = request.task {
            requests[id] = nil
            tell(.success(prompts.reduce(0) { $0 + $1.ids.count }))
            return release(request)
        }
        guard line.count + prompts.count <= Limits.waitingAnswerCount else {
            return fail(id, .rejected(.tooManyRequests))
        }
        do throws(GatewayError) { try request.reserveQuota(for: prompts) } catch {
            return fail(id, .rejected(error))
        }
        if let count = prompts.first?.droppedMessageCount, count > 0 {
            let left = count == 1 ? "message" : "\(count) messages"
            request.tellNotice(
                "leaving out the oldest \(left) to fit \(model.traits.name)'s context")
        }
        guard prompts.first?.images.isEmpty == false else {
            return queue(prompts, of: request, model, residence)
        }
        do throws(RequestError) { try encode(prompts, of: request, model, residence) } catch {
            fail(id, error)
        }
    }

    /// Puts a request's responses in the queue of those that wait to start.
    private mutating func queue(
        _ prompts: [TokenPrompt], of request: RunningRequest, _ model: OpenedModel,
        _ residence: Residence?
    ) {
        let id = request.id
        request.localNode = residence?.localNode
        if let residence { models.update(model, pieces: residence.pieces, &loop) }
        for (number, prompt) in prompts.enumerated() {
            let drafter = model.drafter(
                for: prompt, isBusy: places.count + line.count >= Limits.mtpAnswerCount,
                kernels: loop.engine.kernels, pool: loop.engine.pool)
            do throws(AnswerError) {
                let added = try RunningAnswer(
                    model, prompt, draftedBy: drafter, patience: settings.patience)
                added.generation.allowedPeers = residence?.allowedPeers
                added.generation.customer = request.customer?.id ?? .owner
                if let asked = request.asked, case .chat = asked.prompts.first,
                    !asked.stopStrings.isEmpty
                {
                    added.generation.stops = ResponseStops(
                        asked.stopStrings, model.traits,
                        promptEnd: model.text.end(ofPrompt: prompt.ids))
                }
                request.answers.append(added)
            } catch {
                return fail(id, error)
            }
            line.append(Place(request: id, answer: number))
            isLineDue = true
        }
    }

    /// Starts queued responses in order of arrival, up to the concurrency limit. The last slots are
    /// reserved for light users: an API client gets one only while it holds fewer than remain free.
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
            let isPrivate = request.answers[place.answer].generation.hasPrivateLayers
            guard free > ServiceSettings.keptPlaceCount || count < free,
                !isPrivate || polled.count < privateSlotCount
            else {
                waiting.append(place)
                continue
            }
            request.answers[place.answer].generation.begin(on: &loop)
            if let id = request.answers[place.answer].generation.request { places[id] = place }
            if request.answers[place.answer].generation.needsPolling { polled.append(place) }
            underWay[request.client] = count + 1
        }
        line = waiting
        if line.isEmpty { privateSlotCount = .max }
    }

    // MARK: running responses

    /// Dispatches a node's events to the responses that they concern, then computes the logits for
    /// all activations that the chains returned, in batches.
    private mutating func advance(_ events: [NodeEvent]) {
        var returned: [Returned] = []
        for event in events {
            for (id, outcome) in models.take(event, &loop) { read(id, outcome) }
            // A later event for the same response depends on the tokens before it.
            if let id = event.request, let place = places[id],
                let index = returned.firstIndex(where: { $0.place == place })
            {
                choose([returned.remove(at: index)])
            }
            guard let id = event.request, let place = places[id],
                let request = requests[place.request], let model = request.model
            else { continue }
            let buffers = models.buffers(for: model, loop.engine.kernels)
            do throws(AnswerError) {
                let rows = try request.answers[place.answer].generation.take(
                    event, on: &loop, &buffers.ends)
                note(place, id)
                if let rows { returned.append(Returned(place: place, rows: rows)) }
                tell(event, place, request, model)
                if request.answers[place.answer].generation.isFinished { end(place) }
            } catch {
                fail(place.request, error)
            }
        }
        for place in polled { returned += poll(place) }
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

    /// Advances a response that has private layers or a minimum time between tokens. Returns its
    /// activations if they are ready for the output head.
    private mutating func poll(_ place: Place) -> [Returned] {
        guard let answer = requests[place.request]?.answers[place.answer], !answer.hasEnded,
            let model = requests[place.request]?.model, let old = answer.generation.request
        else { return [] }
        let buffers = models.buffers(for: model, loop.engine.kernels)
        do throws(AnswerError) {
            let rows = try answer.generation.poll(on: &loop, &buffers.ends)
            note(place, old)
            return rows.map { [Returned(place: place, rows: $0)] } ?? []
        } catch .privateCacheFull where polled.count > 1 {
            // The memory is shared, so this response resumes when another one has ended.
            answer.generation.suspend(on: &loop)
            places[old] = nil
            polled.removeAll { $0 == place }
            privateSlotCount = polled.count
            line.insert(place, at: 0)
        } catch {
            fail(place.request, error)
        }
        return []
    }

    /// Updates which chain request ID belongs to a response. A response that outgrew its KV caches
    /// has a new request on the node, or none if it ended at that point.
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
        for place in returned.map(\.place) {
            requests[place.request]?.chargeTokens(of: place.answer)
            goOn(place)
        }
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

    private mutating func tell(
        _ event: NodeEvent, _ place: Place, _ request: RunningRequest, _ model: OpenedModel
    ) {
        switch event {
        case .requestOpened(_, let chain):
            note(chain, of: place, request)
            request.tellBeginning(of: place.answer, chain, model)
        case .requestRepaired(_, let chain):
            note(chain, of: place, request)
            request.tellRepair(of: place.answer, chain)
        case .requestWaiting(let id, let missing):
            guard let obstacle = loop.node.obstacle(to: id, at: SystemClock.now()) else { return }
            let reason = WaitText.words(
                for: obstacle, model: model.traits.name, names: loop.node.names)
            request.tellWaiting(for: missing, because: reason)
        default: break
        }
    }

    /// Records which computers take part in a response, and names unknown ones to the user.
    private mutating func note(
        _ chain: [StageAssignment], of place: Place, _ request: RunningRequest
    ) {
        let (own, answer) = (loop.node.id, request.answers[place.answer])
        let others = chain.map(\.node).filter { $0 != own && $0 != request.localNode }
        let names = loop.node.names
        for node in chain.map(\.node) {
            let name = others.contains(node) ? names.label(of: node) : "this computer"
            if !answer.computers.contains(name) { answer.computers.append(name) }
        }
        request.tellNames(names)
        let trusted = settings.loop.node.trust.trusted
        readers.announce(others.filter { !trusted.contains($0) }, names, savingOn: models.reader)
    }

    private mutating func end(_ place: Place) {
        guard let request = requests[place.request] else { return }
        isLineDue = true
        polled.removeAll { $0 == place }
        let id = request.answers[place.answer].generation.request
        if let id { places[id] = nil }
        let answer = request.answers[place.answer].generation.close(on: &loop)
        request.tellEnd(of: place.answer, answer)
        if case .generate(_, _, let watch) = request.task {
            closing.append(ClosingAnswer(answer, request: id, tell: watch))
        }
        if let matcher = request.answers[place.answer].generation.matcher {
            request.model?.grammars.keep(matcher)
        }
        guard request.answers.allSatisfy(\.hasEnded) else { return }
        requests[place.request] = nil
        request.meter?.settle()
        release(request)
    }

    /// Removes a generation request from the client, and frees its KV caches on the stages.
    @discardableResult
    mutating func remove(_ id: ClientRequestID) -> RunningRequest? {
        guard let request = requests.removeValue(forKey: id) else { return nil }
        request.meter?.settle()
        encoders.forget(id)
        images?.remove(id)
        line.removeAll { $0.request == id }
        polled.removeAll { $0.request == id }
        isLineDue = true
        for index in request.answers.indices where request.answers[index].isUnderWay {
            if let id = request.answers[index].generation.request { places[id] = nil }
            request.answers[index].generation.cancel(on: &loop)
        }
        return request
    }

    private mutating func fail(_ id: ClientRequestID, _ error: AnswerError) {
        let model = requests[id]?.model?.traits.name ?? ""
        let (hasPeers, names) = (loop.node.peerCount > 0, loop.node.names)
        fail(id, .generation(error, model: model, hasPeers: hasPeers, names: names))
    }

    private mutating func fail(_ id: ClientRequestID, _ error: RequestError) {
        guard let request = remove(id) else { return }
        request.fail(error)
        release(request)
    }

    /// Deallocates a large API request on a worker thread instead of the event loop. Its tool
    /// definitions can consist of a hundred thousand objects, which are slow to free.
    private func release(_ request: RunningRequest) {
        guard request.isLong else { return }
        _ = longReader.submit(request.id, of: request.client, byteCount: 0) { _ = request }
    }
}

// MARK: images

extension AnswerLoop {
    mutating func withImages(_ body: (inout ImageQueue) -> Void) {
        guard var queue = images.take() else { return }
        body(&queue)
        images = queue
    }

    /// Takes the result of loading a model's vision encoder from the store.
    mutating func opened(_ result: Result<OpenedEncoder, OpenFailure>, of model: Digest) {
        for (id, outcome) in encoders.take(result, of: model, &loop) { read(id, outcome) }
    }

    /// Starts loading the vision encoder for a request with images. A text-only model rejects a
    /// user's images, and gets notes in place of a tool's.
    private mutating func wantEncoder(for request: RunningRequest, _ model: OpenedModel) {
        guard let index = model.text.manifest.visionIndex else {
            guard request.asked?.needsVision ?? true else { return use(model, request) }
            let (id, customer, name) = (request.id, request.customer, model.traits.name)
            return models.look(&loop) { [messages] view in
                let others = view.models(for: customer).filter(\.acceptsImages).map(\.name)
                let error = GatewayError.acceptsNoImages(model: name, others: others)
                messages.require { $0.fail(id, .rejected(error)) }
            }
        }
        do throws(SystemError) {
            if images == nil {
                images = ImageQueue(try ImageWorkers(settings, messages, pool: loop.engine.pool))
            }
        } catch {
            return fail(request.id, .unusable("Can't start the threads for images: \(error)"))
        }
        guard let thread = images?.workers.decoder else { return }
        let outcome = encoders.want(pieceIndex: index, of: model, for: request.id, on: thread)
        if let outcome { read(request.id, outcome) }
    }

    private mutating func read(_ id: ClientRequestID, _ outcome: EncoderCache.Outcome) {
        guard let request = requests[id], var model = request.model else { return }
        switch outcome {
        case .notice(let text): request.tellNotice(text)
        case .failure(let error): fail(id, error)
        case .success(let encoder):
            model.vision = encoder
            request.model = model
            use(model, request)
        }
    }

    /// Starts encoding the images of a request's prompts, unless those are too long.
    private mutating func encode(
        _ prompts: [TokenPrompt], of request: RunningRequest, _ model: OpenedModel,
        _ residence: Residence?
    ) throws(RequestError) {
        guard let prompt = prompts.first, let vision = model.vision else { return }
        request.unencoded = (prompts, try model.imagePositions(in: prompt), residence)
        request.imageByteCount += 4 * vision.encoder.outputWidth * prompt.imageTokenCount
        guard hasRoomForImages(of: request) else { throw .rejected(.tooManyRequests) }
        images?.add(prompt.images, of: request, vision)
    }

    private mutating func read(_ id: ClientRequestID, _ outcome: ImageQueue.Outcome) {
        guard let request = requests[id], let model = request.model else { return }
        switch outcome {
        case .progress(let progress): request.tellProgress(progress)
        case .failure(let error): fail(id, .rejected(error))
        case .success(let embeddings):
            guard let (unencoded, positions, residence) = request.unencoded.take() else { return }
            var prompts = unencoded
            guard line.count + prompts.count <= Limits.waitingAnswerCount else {
                return fail(id, .rejected(.tooManyRequests))
            }
            let placed = zip(positions, embeddings).map(PromptImage.init)
            for index in prompts.indices { prompts[index].settings.images = placed }
            queue(prompts, of: request, model, residence)
        }
    }

    /// Whether a request's images fit in memory beside those of the other open requests.
    private func hasRoomForImages(of request: RunningRequest) -> Bool {
        guard request.imageByteCount > 0 else { return true }
        let total = requests.values.reduce(0) { $0 + $1.imageByteCount }
        return total <= max(request.imageByteCount, Limits.openImageByteCount)
    }
}

extension NodeEvent {
    /// The ID of the request whose chain or step a node event concerns; nil for other events.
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
