public import Engine
public import Grammars
import Mailboxes
public import MeshNode
public import Pipelines
import Platform
public import Primitives
public import Runtime
import Tensors
public import Transformers
import Wire

/// Generates a response on a chain of stages. The stages run the layers; this process runs the
/// embedding, the output head and sampling, unless its `OrderPolicy` leaves them to an only stage.
///
/// It is driven by the node's events, so one loop can serve many responses. `begin` opens
/// the chain, `take` handles each event, the hidden states that it returns go to `accept` with
/// their logits, `adoptToken` takes the tokens that a stage has sampled, and `sendNext` goes on.
public final class DistributedGeneration {
    /// Hidden states returned by the chain, from whose logits the next tokens are sampled.
    public struct ReturnedRows: Sendable {
        let rows: Generation.Rows
        public let bytes: [UInt8]
        let stageMicroseconds: [UInt32]
        var numbers: [Float] {
            var buffer = FloatBuffer(count: bytes.count / 4)
            buffer.write(littleEndian: bytes)
            return buffer.array()
        }
    }

    public let model: TextModel
    private var generation: Generation
    /// The source of draft tokens, or nil for none.
    public var drafts: DraftChannel?
    /// Nil if every token has to be sampled in this process. Set before `begin`.
    public var orderPolicy: OrderPolicy?
    /// The open order's totals so far and when they arrived, or nil while there is no order.
    private var order: (figures: GenerationProgress.Figures, at: Instant)?
    /// The grammar, as orders carry it. This process looks for stop strings itself.
    private lazy var constraints = Constraints.encode(
        stopStrings: [], grammar: settings.grammar?.grammar)
    /// Whether the request's chains take nothing further: they have run a checked order, or have
    /// reported a token that the grammar rules out.
    private var isSpent = false
    /// The tokens that a stage has sampled and the response has not taken yet.
    private var reportedIDs: ArraySlice<Int> = []
    /// The most rejected drafts per generated token.
    public var wasteLimit = Double.infinity
    /// Whether the chain includes another computer.
    public var isRemote = false
    /// The number of responses that this process is generating.
    public var concurrentCount = 1
    private var writer: AnswerText
    public private(set) var answer: Answer
    /// The ID under which the client's node tracks a response's chain; nil before the chain is
    /// requested.
    public private(set) var request: RequestID?
    private let timeout: Interval
    private let hasRecurrentState: Bool
    /// The floats that each token carries after its activations to tell stages about images; 0 for
    /// a prompt without images.
    private let imageValueCount: Int
    /// The capacity of the chain's KV caches, in positions.
    private var openedPositionCount = 0
    /// A response's steps that are passing through its chain, oldest first, with the times they
    /// were sent.
    private var inFlight: [(rows: Generation.Rows, sentAt: Instant)] = []
    /// Whether a response's first stage is another node, which makes it worthwhile to send token
    /// embeddings in the model's compact storage format.
    private var packsEmbeddings = false
    /// A response's next step, held back because its chain has too many steps in flight.
    private var waiting: (rows: Generation.Rows, step: Step)?
    private lazy var expertSteps = ExpertSteps(
        expertCount: model.shape.feedForward.experts.count,
        usedCount: model.shape.feedForward.experts.usedCount, rowByteCount: rowByteCount)
    private var startedAt = Instant.origin
    private var firstAt: Instant?
    private let pace: Interval
    /// The earliest time for a response's next step, if a demo has set a minimum time between
    /// tokens.
    private var nextAt = Instant.origin
    /// Whether a response's next step is delayed to keep a demo's minimum time between tokens.
    private var isResting = false
    private let localLayers: LocalLayers
    /// The only peers that may run layers of the response, or nil for any. Set before `begin`.
    public var allowedPeers: [NodeID]?
    /// The node that runs on this computer, if any. Set before `begin`.
    public var localNode: NodeID?
    /// The chain that may have the start of the prompt in its prefix cache. Set before `begin`.
    public var preferredChain: [StageAssignment] = []
    /// See `RequestLoad.isBackground`. Set before `begin`.
    public var isBackground = false
    /// The customer that a response is billed to, and whose prefix cache it uses. Set before
    /// `begin`.
    public var customer = CustomerID.owner
    /// The user's key for cache tags, or nil to use none. Set before `begin`.
    public var cacheKey: Digest?
    /// Nil unless the current chain has been given cache tags.
    private var tags: TagSequence?
    /// Whether steps have to wait: the chain is opening, or restoring a prefix.
    private var isPreparing = false
    private var moves: ChainMoves?
    /// The tokens that the first chain restored.
    private var restoredCount: Int?
    /// A response's steps and KV caches in the first and last layers, which `--private` runs in
    /// this process; nil without such layers.
    private var privateSequence: PrivateSequence?
    /// Backpressure: while set, a response sends no more steps to its chain, because the consumer
    /// of its text is slow.
    public var isHeld = false

    /// Prepares to generate a response to a tokenized prompt on a chain. Throws if the prompt is
    /// invalid or too long.
    ///
    /// - Parameters:
    ///   - timeout: how long to wait, each time, for layers that no node holds.
    ///   - pace: the minimum time between tokens, for demos.
    public init(
        _ model: TextModel, promptIDs: [Int], settings: GenerationSettings,
        localLayers: LocalLayers, timeout: Interval,
        pace: Interval, onText: @escaping (String) -> Void
    ) throws(AnswerError) {
        var settings = settings
        imageValueCount = settings.images.isEmpty ? 0 : model.shape.imageValueCount
        settings.fitSteps(toHiddenSize: model.shape.rowSize + imageValueCount)
        var limit = Limits.longCachePositionCount
        if case .all = localLayers { limit = Limits.positionCount }
        do {
            generation = try Generation(
                promptIDs: promptIDs, settings: settings,
                vocabularySize: model.shape.vocabularySize,
                contextLength: min(model.shape.contextLength, limit),
                originalContextLength: model.shape.rotation.originalContextLength,
                firstCachePositionCount: Limits.cachePositionCount, shape: model.shape)
        } catch .promptTooLong(let tokenCount, let limit) where limit < model.shape.contextLength {
            throw .promptTooLongForNodes(tokenCount: tokenCount, limit: limit)
        } catch {
            throw .generation(error)
        }
        self.model = model
        writer = AnswerText(
            model, promptIDs: promptIDs, settings: settings, onText: onText)
        answer = Answer(
            promptIDs: promptIDs, seed: settings.sampling.seed, model: model.manifest)
        self.localLayers = localLayers
        self.timeout = timeout
        hasRecurrentState = model.shape.hasRecurrentState
        self.pace = pace
    }

    public var settings: GenerationSettings { generation.settings }
    private var precision: Precision { generation.settings.precision }

    /// Whether the first and last layers of a response run in this process, outside its chain.
    public var hasPrivateLayers: Bool { privateLayers != nil }
    /// Whether every layer of the response runs in this process.
    public var isLocal: Bool { if case .all = localLayers { true } else { false } }
    /// The model's last layers, as far as they run in this process; nil if another runs the last.
    public private(set) var ownLastLayers: LayerRange?
    /// Whether a response must be polled in every iteration of the event loop, because it has
    /// private layers or a minimum time between tokens.
    public var needsPolling: Bool { privateLayers != nil || pace > .zero }
    /// When a response with a minimum time between tokens must be polled to send its next step.
    public var nextDeadline: Instant { isResting && !isHeld ? nextAt : .never }
    /// When `sendNext` is due for speculative decoding: a draft has arrived, or a step has waited
    /// long enough.
    public var draftDeadline: Instant {
        guard let drafts, !isHeld, !isResting, !isFinished, generation.failure == nil,
            request != nil, waiting == nil, !isPreparing, order == nil
        else { return .never }
        return drafts.hasResult ? .origin : generation.nextDeadline
    }

    private var privateLayers: PrivateLayers? {
        if case .ends(let layers) = localLayers { layers } else { nil }
    }

    /// Whether a response has generated its last token, in which case the caller should close it.
    public var isFinished: Bool { generation.finishReason != nil }
    public var hasFirstToken: Bool { firstAt != nil }
    /// The number of tokens that have passed through the chain, or were restored there.
    public var readTokenCount: Int { generation.acceptedCount }
    /// The most tokens that the settings and the context allow the response.
    public var tokenLimit: Int { generation.positionCountMaximum - generation.promptCount }
    public var generatedIDs: ArraySlice<Int> { generation.answerIDs }
    public var generatedTokenCount: Int { generatedIDs.count }
    /// The logprobs of the tokens generated so far, if the settings request them.
    public var likelihoods: [LogProbabilities] { generation.likelihoods }
    /// The logprobs of the prompt's tokens from the second on, if the settings request them.
    public var promptLikelihoods: [LogProbabilities] { generation.promptLikelihoods }
    /// A response's current position in its grammar, if it uses constrained decoding.
    public var matcher: GrammarMatcher? { generation.matcher }
    /// The conditions on a response's text that end generation: the request's stop strings, unless
    /// the caller replaces them before generation starts.
    public var stops: any TextStops {
        get { writer.stops }
        set { writer.stops = newValue }
    }
    /// Chooses some of a response's tokens in the model's place. Set before `begin`.
    public var forcing: (any TokenForcing)? {
        get { writer.forcing }
        set { writer.forcing = newValue }
    }
    /// The stop string that ended a response, if any.
    public var stopString: String? { writer.stopString }

    /// Asks the node for a chain to generate a response on, and closes the response's previous
    /// chain, if any.
    public func begin(on loop: inout NodeLoop) {
        if startedAt == .origin { startedAt = SystemClock.now() }
        let (digest, old, timeout) = (model.manifest.digest, request, timeout)
        let (isLocal, allowed, layers) = (isLocal, allowedPeers, privateLayers?.between)
        let limit = generation.cachePositionCount
        openedPositionCount = limit
        (tags, isPreparing, isSpent) = (nil, privateLayers == nil, false)
        var load = RequestLoad(
            precision: precision, promptTokenCount: generation.ids.count,
            responseTokenCount: generation.positionCountMaximum - generation.ids.count)
        (load.customer, load.preferredChain) = (customer, preferredChain)
        (load.imageValueCount, load.localNode) = (imageValueCount, localNode)
        load.isBackground = isBackground
        restartPrivateSequence(on: loop)
        request = loop.with { node, now, outbox in
            if let old { node.closeRequest(old, at: now, into: &outbox) }
            return node.openRequest(
                model: digest, layers: layers, positionLimit: limit, load: load, patience: timeout,
                isLocal: isLocal, allowed: allowed, at: now, into: &outbox)
        }
    }

    /// Frees a response's chain and KV caches but keeps its tokens, so that `begin` can resume it.
    public func suspend(on loop: inout NodeLoop) {
        rewind()
        privateSequence.take()?.end(on: loop)
        guard let old = request.take() else { return }
        loop.with { node, now, outbox in node.cancelRequest(old, at: now, into: &outbox) }
    }

    /// Forgets what a chain was working on. The next one starts from the response's tokens.
    private func rewind() {
        (inFlight, waiting, order) = ([], nil, nil)
        generation.rewind()
    }

    private func restartPrivateSequence(on loop: borrowing NodeLoop) {
        privateSequence.take()?.end(on: loop)
        guard let privateLayers else { return }
        privateSequence = PrivateSequence(
            privateLayers, positionLimit: openedPositionCount, precision: precision,
            customer: customer, on: loop)
    }

    /// Does the work on a response that no node event triggers: sends a paced step that is due, and
    /// advances the private layers. Returns hidden states that need logits.
    public func poll(
        on loop: inout NodeLoop, _ buffers: inout HeadBuffers
    ) throws(AnswerError) -> ReturnedRows? {
        if let failure = generation.failure { throw .generation(failure) }
        if isResting { sendNext(on: &loop, &buffers) }
        while let step = try privateSequence?.advance(on: &loop) {
            if let returned = receive(step) { return returned }
            sendNext(on: &loop, &buffers)
        }
        return nil
    }

    /// Advances a response with a node event, such as an opened chain or a completed step, and
    /// returns any hidden states that need logits. Events of other requests are ignored.
    public func take(
        _ event: NodeEvent, on loop: inout NodeLoop, _ buffers: inout HeadBuffers
    ) throws(AnswerError) -> ReturnedRows? {
        switch event {
        case .requestOpened(request, let stages):
            if firstAt == nil {
                try requireRoom(on: stages, loop.node)
                if restoredCount == nil {
                    answer.stats.loadMicroseconds = SystemClock.now().since(startedAt).microseconds
                }
            }
            take(stages)
            ownLastLayers =
                privateLayers.map { LayerRange($0.between.upper, model.shape.layerCount) }
                ?? stages.last.flatMap { $0.node == loop.node.id ? $0.layers : nil }
            packsEmbeddings = privateLayers == nil && stages.first?.node != loop.node.id
            restorePrefix(on: &loop)
            sendNext(on: &loop, &buffers)
        case .prefixRestored(request, let count):
            (isPreparing, restoredCount) = (false, restoredCount ?? count)
            generation.skip(count)
            if let chain = moves?.takeFallback(restoredCount: count) { move(to: chain, on: &loop) }
            sendNext(on: &loop, &buffers)
        case .requestRepaired(request, let stages):
            take(stages)
            answer.stats.repairCount += 1
            sendTags(upTo: 0, on: &loop)
        case .requestRewound(request):
            rewind()
            restartPrivateSequence(on: loop)
            restorePrefix(on: &loop)
            sendNext(on: &loop, &buffers)
        case .stepDone(let step) where step.request == request:
            if let failure = generation.failure { throw .generation(failure) }
            // Stages check their own output, but older or dishonest ones may not.
            guard Step.isFinite(step.rows) else {
                throw .generation(.notFinite(nodes: answer.chain.map(\.node.short)))
            }
            if loop.node.isUnverified(step.request, chain: answer.chain) {
                answer.stats.isUnverified = true
            }
            noteAuthorship(of: step.request, loop.node)
            if let privateSequence {
                privateSequence.receive(step)
                return nil
            }
            if let returned = receive(step) { return returned }
            sendNext(on: &loop, &buffers)
        case .generated(request, let progress):
            take(progress, on: &loop)
        case .requestFailed(request, let end):
            if let failure = generation.failure { throw .generation(failure) }
            if end.isComputeFailure(at: loop.node.id) { throw .generation(.notFinite(nodes: [])) }
            if firstAt == nil, case .promptExceedsMemory(let limit) = end {
                throw excess(over: limit)
            }
            guard firstAt != nil, end.isWantOfMemory else { throw .request(end) }
            // Keep the partial response, as if it had reached its length limit.
            answer.isCutShort = true
            request = nil
            generation.cut()
        default: break
        }
        return nil
    }

    /// Throws if the prompt fits neither its chain nor other nodes. The stages would only notice
    /// once they had computed most of it.
    private func requireRoom(on stages: [StageAssignment], _ node: borrowing Node)
        throws(AnswerError)
    {
        let (count, format) = (generation.promptCount, precision.cache)
        guard let own = CacheRoom(stages).positionCount(model.shape, format: format), own < count
        else { return }
        let others = isLocal ? nil : CacheRoom(of: model.manifest.digest, knownTo: node)
        let limit = max(own, others?.positionCount(model.shape, format: format) ?? 0)
        if limit < count { throw excess(over: limit) }
    }

    private func excess(over limit: Int) -> AnswerError {
        let (shape, count) = (model.shape, generation.promptCount)
        let sizes = [count, limit].map {
            RequestKVCache.byteCount(
                shape: shape, layers: shape.layers, positionCount: $0, format: precision.cache)
        }
        return .promptExceedsCaches(
            tokenCount: count, limit: limit, missingByteCount: UInt64(clamping: sizes[0] - sizes[1])
        )
    }

    /// Notes that the current chain has returned a result.
    private func noteAuthorship(of request: RequestID, _ node: borrowing Node) {
        let isChecked = if case .confirmed = node.checkOutcome(of: request) { true } else { false }
        let (own, known) = (node.id, answer.authorship)
        let new = answer.chain.lazy.map(\.node).filter {
            $0 != own && !(isChecked ? known.checked : known.unchecked).contains($0)
        }
        guard !new.isEmpty else { return }
        answer.authorship.add(
            Authorship(Array(new), isChecked: isChecked, at: SystemClock.wallSeconds()))
    }

    private func take(_ stages: [StageAssignment]) {
        if !isLocal { answer.chain = stages }
    }

    private func receive(_ step: Step) -> ReturnedRows? {
        precondition(!inFlight.isEmpty, "steps come back in the order in which they left")
        let (rows, sentAt) = inFlight.removeFirst()
        guard !generation.discardStale() else { return nil }
        guard rows.yieldingRowCount > 0 else {
            expertSteps?.note(stageMicroseconds: step.stageMicroseconds, rowCount: rows.rowCount)
            generation.accept(rows)
            return nil
        }
        if firstAt != nil, !isLocal {
            answer.stats.chainMicroseconds += SystemClock.now().since(sentAt).microseconds
            answer.stats.computeMicroseconds += step.stageMicroseconds.reduce(0) { $0 + UInt64($1) }
        }
        return ReturnedRows(
            rows: rows, bytes: withoutImageValues(step.rows),
            stageMicroseconds: step.stageMicroseconds)
    }

    /// The size in bytes of one token's activations in a response's steps.
    private var rowByteCount: Int { 4 * (model.shape.rowSize + imageValueCount) }

    private func withoutImageValues(_ rows: [UInt8]) -> [UInt8] {
        guard imageValueCount > 0 else { return rows }
        return stride(from: 0, to: rows.count, by: rowByteCount)
            .flatMap { rows[$0..<$0 + 4 * model.shape.rowSize] }
    }

    /// Whether another step fits beside those in flight. A full window of large steps would
    /// overflow a session's send queue, and one more than there are stages keeps all busy.
    private func hasRoom(for rows: Generation.Rows) -> Bool {
        guard imageValueCount > 0 || rows.rowCount > Limits.promptStepRowCount, !inFlight.isEmpty
        else { return true }
        let rowCount = inFlight.reduce(rows.rowCount) { $0 + $1.rows.rowCount }
        return rowCount * rowByteCount <= PipelineSettings.flightByteCount
            && (imageValueCount > 0 || inFlight.count <= max(1, answer.chain.count))
    }

    /// Samples a response's next tokens from the logits of the hidden states that its chain
    /// returned.
    public func accept(_ returned: ReturnedRows, logits: Span<Float>) {
        drafts?.read(returned.numbers, start: returned.rows.firstYieldingPosition)
        generation.accept(
            returned.rows, logits: logits,
            stageMicroseconds: returned.stageMicroseconds, at: SystemClock.now(),
            forced: writer.nextForcedToken, tell: write)
    }

    /// Streams a new token, and returns whether the response goes on.
    private func write(_ id: Int) -> Bool {
        let tokenAt = SystemClock.now()
        firstAt = firstAt ?? tokenAt
        nextAt = tokenAt + pace
        answer.stats.tokenMicroseconds.append(tokenAt.since(startedAt).microseconds)
        return writer.append(id)
    }

    /// Sends as many of a response's steps as its chain accepts, so that a long prompt keeps all
    /// stages busy.
    public func sendNext(on loop: inout NodeLoop, _ buffers: inout HeadBuffers) {
        if generation.failure != nil, let request { return loop.abandon(request) }
        guard !isFinished, !isHeld, !isPreparing, let request else { return }
        guard generation.cachePositionCount == openedPositionCount, !isSpent else {
            // A sequence that has outgrown its KV caches is recomputed in larger ones.
            return move(to: preferredChain, on: &loop)
        }
        let now = SystemClock.now()
        if let chain = betterChain(for: request, on: &loop, at: now) {
            return move(to: chain, on: &loop)
        }
        isResting = now < nextAt
        if isResting || placeOrder(request, on: &loop) { return }
        if generation.hasPromptRows {
            generation.stepRowLimit = loop.node.stepRowLimit(of: request, at: now)
            generation.largeStepRowCount = largeStepRowCount(loop.node.conditions(of: request))
        }
        if let drafts {
            generation.draftConditions = draftConditions(loop.node.conditions(of: request))
            let own: SharedCacheAccess = { [engine = loop.engine] in
                engine.lendCache(of: request, to: $0)
            }
            drafts.serve(&generation, cache: privateSequence?.cacheAccess ?? own)
        }
        while let (rows, step) = waiting ?? nextStep(of: request, &buffers) {
            waiting = (rows, step)
            // Stages may have cached the prompt in an earlier chat turn, but not the per-token
            // outputs that prompt logprobs need.
            let mayBeCached =
                !rows.foretellsPrompt && rows.start + rows.rowCount <= generation.promptCount
            guard hasRoom(for: rows), send(step, mayBeCached: mayBeCached, on: &loop) else {
                return
            }
            waiting = nil
            inFlight.append((rows, SystemClock.now()))
        }
    }

    /// Only a prompt that has its computers to itself takes large steps.
    private func largeStepRowCount(_ chain: ChainConditions) -> Int? {
        guard tags != nil || isLocal, concurrentCount == 1, chain.requestCount < 2 else {
            return nil
        }
        return expertSteps?.rowCount(
            left: inFlight.reduce(generation.ids.count - readTokenCount) { $0 - $1.rows.count },
            stageCount: max(1, answer.chain.count), rowsPerSecond: chain.rowsPerSecond,
            mayHaveSlowLink: generation.stepRowLimit != .max)
    }

    private func draftConditions(_ chain: ChainConditions) -> DraftConditions {
        var conditions = DraftConditions()
        conditions.isRemote = isRemote
        conditions.isPipelined = isRemote && chain.acceptsTentativeSteps && pace == .zero
        conditions.repeatsDrafts = hasRecurrentState
        conditions.requestCount = max(Double(concurrentCount), chain.requestCount.rounded(.down))
        // Repeated drafts multiply the work for very little more speed.
        let limit = hasRecurrentState && wasteLimit.isInfinite ? 1 : wasteLimit
        conditions.wasteLimit = chain.isMetered ? min(limit, 0.25) : limit
        return conditions
    }

    /// Embeds the tokens of the next step, if one is due.
    private func nextStep(of request: RequestID, _ buffers: inout HeadBuffers)
        -> (rows: Generation.Rows, step: Step)?
    {
        guard let rows = generation.nextRows(at: SystemClock.now()) else { return nil }
        let (ids, images) = (generation.ids(of: rows), generation.images)
        var step = Step(
            request: request, index: 0, position: rows.start, rowCount: ids.count,
            resultCount: rows.yieldingRowCount,
            rows: buffers.embed(ids, after: generation.ids(before: rows), images: images))
        step.settledPosition = generation.settledPosition(before: rows)
        if packsEmbeddings {
            step.embeddings = buffers.packedEmbeddings(of: ids, images: images, in: step)
        }
        return (rows, step)
    }

    /// Sends a step to the chain, by way of any private first layers. Returns false if the maximum
    /// number of steps is already in flight.
    private func send(_ step: Step, mayBeCached: Bool, on loop: inout NodeLoop) -> Bool {
        guard let privateSequence else {
            return loop.with { node, now, outbox in
                node.step(
                    step.request, position: step.position, rowCount: step.rowCount,
                    resultCount: step.resultCount, rows: step.rows, embeddings: step.embeddings,
                    settledPosition: step.settledPosition, mayBeCached: mayBeCached,
                    at: now, into: &outbox)
            }
        }
        guard inFlight.count < Limits.stepsInFlight else { return false }
        privateSequence.send(step)
        // The loop must not sleep before `poll` has started the step.
        loop.doorbell.ring()
        return true
    }

    /// Ends a response after the tokens that it has just sampled, as if at its length limit.
    public func cut() { if !isFinished { generation.cut() } }

    /// Cancels the response and releases the stages' resources. The text so far is kept.
    public func cancel(on loop: inout NodeLoop) {
        answer.finish = .cancelled
        sendTags(upTo: generation.acceptedCount, on: &loop)
        privateSequence.take()?.end(on: loop)
        guard let old = request else { return }
        request = nil
        loop.with { node, now, outbox in node.cancelRequest(old, at: now, into: &outbox) }
    }

    /// Releases a response's chain and returns the finished response. The stages' signed receipts
    /// arrive later.
    public func close(on loop: inout NodeLoop) -> Answer {
        privateSequence.take()?.end(on: loop)
        writer.finish()
        let end = SystemClock.now()
        let isCancelled = answer.finish == .cancelled
        answer.take(generation, writer)
        answer.stats.drafter = drafts?.name
        if isCancelled { answer.finish = .cancelled }
        answer.stats.firstTokenMicroseconds = (firstAt ?? end).since(startedAt).microseconds
        answer.stats.decodeMicroseconds = end.since(firstAt ?? end).microseconds
        answer.stats.decodedTokenCount = max(0, generation.answerIDs.count - 1)
        if isLocal {
            answer.stats.tokenMicroseconds = []
        } else {
            answer.stats.check = request.map { loop.node.checkOutcome(of: $0) } ?? .unchecked
        }
        if let request {
            // The last token of a prompt never counts, because its logits are always computed.
            let hasMoved = moves?.count ?? 0 > 0 || tags != nil && answer.stats.repairCount > 0
            answer.stats.cachedTokenCount = min(
                hasMoved ? restoredCount ?? 0 : loop.node.cachedTokenCount(of: request),
                generation.promptCount - 1)
            sendTags(upTo: generation.acceptedCount, on: &loop)
            answer.stats.uploadTime = loop.node.promptUploadTime(of: request, at: end)
            loop.with { node, now, outbox in node.closeRequest(request, at: now, into: &outbox) }
        }
        return answer
    }
}

/// Has a chain's only stage generate the tokens.
extension DistributedGeneration {
    /// Gives the stage an order if that is possible, and returns whether it has one.
    private func placeOrder(_ request: RequestID, on loop: inout NodeLoop) -> Bool {
        guard order == nil else { return true }
        guard inFlight.isEmpty, waiting == nil, pace == .zero, privateLayers == nil,
            let stage = answer.chain.first?.node, stage != loop.node.id,
            let next = orderPolicy?.order(
                for: generation, as: request, on: stage, isBackground: isBackground, loop.node,
                constraints: { constraints })
        else { return false }
        order = (GenerationProgress.Figures(), SystemClock.now())
        let vocabularySize = model.shape.vocabularySize
        loop.with { $0.place(next, vocabularySize: vocabularySize, at: $1, into: &$2) }
        return true
    }

    private func take(_ progress: GenerationProgress, on loop: inout NodeLoop) {
        guard let request, let (before, beforeAt) = order else { return }
        let (now, figures) = (SystemClock.now(), progress.figures)
        order = progress.isLast ? nil : (figures, now)
        // If the chains have disagreed, steps will show which is wrong.
        if progress.isLast, case .confirmed = loop.node.checkOutcome(of: request) {
            (isSpent, orderPolicy) = (true, nil)
        }
        reportedIDs = progress.tokens[...]
        if reportedIDs.isEmpty { generation.skip(min(progress.position, generation.ids.count - 1)) }
        if firstAt != nil {
            answer.stats.chainMicroseconds += now.since(beforeAt).microseconds
            answer.stats.computeMicroseconds +=
                figures.microseconds - min(figures.microseconds, before.microseconds)
        }
        answer.stats.plainStepTime = .microseconds(figures.plainMicroseconds)
        answer.stats.addDrafts(
            max(0, figures.draftedCount - before.draftedCount),
            acceptedCount: max(0, figures.acceptedCount - before.acceptedCount))
        if loop.node.isUnverified(request, chain: answer.chain) { answer.stats.isUnverified = true }
        noteAuthorship(of: request, loop.node)
        if isHeld { loop.with { $0.halt(request, at: $1, into: &$2) } }
    }

    /// Takes the tokens that a worker has generated from the prompt, for `adoptToken`.
    public func take(generated tokens: [Int], cachedCount: Int, isUnverified: Bool) {
        (startedAt, reportedIDs) = (SystemClock.now(), tokens[...])
        (answer.stats.cachedTokenCount, answer.stats.isUnverified) = (cachedCount, isUnverified)
    }

    /// Ends a response that has never had a chain, and returns it.
    public func closeWithoutChain() -> Answer {
        cut()
        writer.finish()
        answer.take(generation, writer)
        return answer
    }

    /// Adds the next token that the stage has reported to the response. Returns false if there is
    /// none, or the response has ended. The caller takes them all before anything else.
    public func adoptToken() -> Bool {
        guard !isFinished, let id = reportedIDs.popFirst() else { return false }
        if generation.adopt(id, tell: write) { return true }
        (reportedIDs, order, orderPolicy, isSpent) = ([], nil, nil, true)
        return false
    }
}

/// Starts a response after its cached prefix, and moves it between chains.
extension DistributedGeneration {
    /// Whether the prompt's first `count` tokens are on their way into a cache that others can use.
    public func isCaching(upTo count: Int) -> Bool {
        cacheKey != nil && request != nil && (isPreparing || tags != nil) && !hasFirstToken
            && !isHeld && readTokenCount < count
    }

    /// The number of tokens that this response could restore from another's prompt.
    public func commonTokenCount(with other: DistributedGeneration) -> Int {
        guard model.manifest.digest == other.model.manifest.digest, precision == other.precision,
            [self, other].allSatisfy({ $0.customer == .owner && $0.imageValueCount == 0 }),
            !settings.keepsPromptLikelihoods
        else { return 0 }
        return zip(answer.promptIDs, other.answer.promptIDs).prefix { $0 == $1 }.count
    }

    /// Has a new chain restore what it can. Prompt logprobs and private layers need every token.
    private func restorePrefix(on loop: inout NodeLoop) {
        (tags, isPreparing) = (nil, false)
        guard let cacheKey, let request, privateLayers == nil, !settings.keepsPromptLikelihoods,
            openedPositionCount <= Limits.longCachePositionCount,
            generation.ids.count <= openedPositionCount, loop.node.canRestorePrefix(of: request)
        else { return }
        var sequence = TagSequence(key: cacheKey)
        sequence.extend(to: generation.ids.count, of: generation)
        (tags, isPreparing) = (sequence, true)
        moves = moves ?? ChainMoves(isKept: loop.node.settings.allowsPrefixCache)
        loop.with { $0.restorePrefix(of: request, tags: sequence.tags, at: $1, into: &$2) }
    }

    private func sendTags(upTo count: Int, on loop: inout NodeLoop) {
        tags?.extend(to: count, of: generation)
        guard let tags, let request else { return }
        loop.with { $0.tag(request, with: tags.tags, at: $1, into: &$2) }
    }

    private func betterChain(for request: RequestID, on loop: inout NodeLoop, at now: Instant)
        -> [StageAssignment]?
    {
        guard tags != nil else { return nil }
        let (read, left) = (readTokenCount, generation.ids.count - readTokenCount)
        guard left > 1 || !hasFirstToken else {
            return moves?.takeReturn(from: answer.chain, readCount: read)
        }
        guard moves?.takeLook(readCount: read, leftCount: left, at: now) == true,
            let time = moves?.tokenTime(readCount: read, at: now),
            let next = loop.with({
                $0.readingChain(for: request, readCount: read, tokenTime: time, at: $1, into: &$2)
            })
        else { return nil }
        moves?.move(from: answer.chain, to: next, readCount: read, leftCount: left)
        return next.stages
    }

    private func move(to chain: [StageAssignment], on loop: inout NodeLoop) {
        sendTags(upTo: generation.acceptedCount, on: &loop)
        preferredChain = chain
        rewind()
        begin(on: &loop)
    }
}
