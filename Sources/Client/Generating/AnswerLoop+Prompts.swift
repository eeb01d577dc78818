import Chats
import Engine
import Mailboxes
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import TextGeneration
import Tokenizers
import Wire

/// Takes a request from the name of its model to tokenized prompts that wait for their turn.
extension AnswerLoop {
    /// Starts finding and opening the model that a request needs, or only preloads it if `id` is
    /// nil. An empty name selects the default model.
    mutating func want(_ name: String, for id: ClientRequestID?) {
        guard let name = name.isEmpty ? settings.modelName : name else {
            guard !settings.session.isAlone else { return want(DefaultModel().name, for: id) }
            return session.reader.require { [messages, settings] in
                // With explicit peers, the default comes from that mesh and not from this machine.
                let candidates =
                    settings.session.loop.node.runsOwnLayers
                    ? DefaultModel(here: settings.session.store, node: settings.session.findNode())
                    : DefaultModel()
                messages.require { $0.defaults.add(candidates, for: id, &$0.session.loop) }
            }
        }
        guard !names.isLearning(&session.loop) else { return names.waiting.append((id, name)) }
        if let id, let account = requests[id]?.account, !mayBeOffered(name, to: account) {
            return fail(id, .refused(account.refusal))
        }
        if let id { requests[id]?.modelName = name }
        let used = usedModels
        let outcome = models.want(name, for: id, isInUse: { used.contains($0) }, &session.loop)
        if let id, let outcome { read(id, outcome) }
    }

    /// The model of the fleet's policy for a request that names none. Nil if the usual default will
    /// do: one that the policy lists, or for the owner any but the built-in model.
    func offeredModel(insteadOf usual: String, for id: ClientRequestID?) -> String? {
        let account = id.flatMap { requests[$0]?.account }
        guard account != nil || usual == EmbeddedModel.name else { return nil }
        let store = settings.session.store
        let offered = session.loop.node.policyModels.compactMap {
            session.loop.node.manifest($0)?.manifest ?? store.model($0)?.manifest
        }.map { ModelTraits($0, chatTemplate: nil) }
        guard offered.model(meantBy: usual) == nil else { return nil }
        return offered.first { $0.generatesText && account?.mayUse($0) != false }?.name
    }

    /// Takes the result of opening a model from the store, and continues or fails the requests that
    /// wait for that model.
    mutating func opened(
        _ name: String, as digest: Digest?, _ result: Result<OpenedModel, OpenFailure>
    ) {
        if let digest { models.search(for: digest, as: name) }
        for (id, outcome) in models.take(result, for: name, &session.loop) { read(id, outcome) }
    }

    /// Continues a request whose model has been opened, fails it if opening failed, or passes on a
    /// status line about the model's download.
    mutating func read(_ id: ClientRequestID, _ outcome: ModelCache.Outcome) {
        guard let request = requests[id] else { return }
        switch outcome {
        case .notice(let text): request.reportNotice(text)
        case .failure(let error): if !awaitsSleepers(request) { fail(id, error) }
        case .success(let model):
            do { try request.account?.checkAccess(to: model.traits) } catch {
                return fail(id, .refused(error))
            }
            if let account = request.account,
                !account.isOffered(model.digest, among: session.loop.node.policyModels)
            {
                return fail(id, .refused(account.refusal))
            }
            request.model = model
            if case .open(_, _, let completion) = request.task {
                requests[id] = nil
                completion(.success(model.traits))
            } else if request.hasImages {
                wantEncoder(for: request, model)
            } else {
                tokenize(request, model)
            }
        }
    }

    /// Hands a request to a worker thread for tokenization, once its model is ready, with the
    /// vision encoder if that is needed.
    mutating func tokenize(_ request: RunningRequest, _ model: OpenedModel) {
        var completed = request.asked
        completed.activations = completed.activations ?? settings.precision.activations
        completed.kvCache = completed.kvCache ?? settings.precision.cache
        completed.usableContextLength = request.usableContextLength
        completed.leaveOut(damagedImages: request.damagedImages)
        let (asked, id) = (completed, request.id)
        let wantsText = if case .tokenize(_, true, _) = request.task { true } else { false }
        let job: @Sendable () -> Void = { [messages, settings] in
            let residence = Residence(of: model.text.manifest, settings.session)
            model.grammars.whenReady(for: asked, model.traits) {
                let result = Result { () throws(InvalidRequest) in
                    var prompts = try model.readyPrompts(of: asked)
                    if wantsText {
                        prompts[0].text = try model.promptText(of: asked, ids: prompts[0].ids)
                    }
                    return prompts
                }
                messages.require { $0.enqueue(id, result, residence) }
            }
        }
        let isTaken =
            request.isLong || request.isBackground
            ? longReader.submit(id, of: asked.client, byteCount: asked.byteCount, job)
            : session.reader.submit(job)
        guard !isTaken else { return }
        fail(id, .overloaded(.prompts))
    }

    private mutating func enqueue(
        _ id: ClientRequestID, _ result: Result<[TokenPrompt], InvalidRequest>,
        _ residence: Residence?
    ) {
        guard let request = requests[id], let model = request.model else { return }
        var prompts: [TokenPrompt]
        do throws(InvalidRequest) { prompts = try result.get() } catch {
            return fail(id, .invalid(error))
        }
        if case .tokenize(_, _, let completion) = request.task {
            requests[id] = nil
            let result = Tokenization(
                ids: prompts[0].ids, text: prompts[0].text,
                contextLength: model.traits.contextLength
            ) { [tokenizer = model.text.tokenizer] in tokenizer.bytes(of: $0, skipSpecial: false) }
            completion(.success(result))
            return release(request)
        }
        guard admit(&prompts[0].ids, amongReadsAhead: request, model) else { return }
        guard scheduler.hasRoom(for: prompts.count, of: request, among: requests) else {
            return fail(id, .overloaded(.requests))
        }
        do { try request.reserveQuota(for: prompts) } catch { return fail(id, .refused(error)) }
        if let count = prompts.first?.droppedMessageCount, count > 0 {
            let left = count == 1 ? "message" : "\(count) messages"
            request.reportNotice(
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
    mutating func queue(
        _ prompts: [TokenPrompt], of request: RunningRequest, _ model: OpenedModel,
        _ residence: Residence?
    ) {
        if let residence { models.update(model, pieces: residence.pieces, &session.loop) }
        guard !delegate(prompts, of: request, model, residence),
            addAnswers(prompts, to: request, model, residence)
        else { return }
        for number in prompts.indices {
            scheduler.add(
                AnswerPlace(request: request.id, answer: number), isBackground: request.isBackground
            )
        }
    }

    /// Prepares a request's responses, or fails it and returns false.
    mutating func addAnswers(
        _ prompts: [TokenPrompt], to request: RunningRequest, _ model: OpenedModel,
        _ residence: Residence?
    ) -> Bool {
        request.localNode = residence?.localNode
        for prompt in prompts {
            do throws(AnswerError) {
                let added = try RunningAnswer(
                    request, model, prompt, timeout: settings.session.timeout)
                added.generation.allowedPeers = residence?.allowedPeers
                added.generation.localNode = residence?.localNode
                added.generation.customer = request.customer
                added.generation.isBackground = request.isBackground
                // A batch would push the user's conversations out of the caches.
                if let readAhead = request.readAhead {
                    added.generation.preferredChain = readAhead.chain
                    added.generation.cacheKey = residence?.cacheKey
                } else if !request.isBackground {
                    added.generation.preferredChain = recentChains.take(
                        of: model.digest, prompt: prompt.ids, at: SystemClock.now())
                    added.generation.cacheKey = residence?.cacheKey
                }
                request.answers.append(added)
            } catch {
                fail(request.id, error)
                return false
            }
        }
        return true
    }
}
