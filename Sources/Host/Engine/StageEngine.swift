import CLinux
import Grammars
public import Pipelines
public import Platform
public import Primitives
public import Store
import Synchronization
public import Tensors
public import Transformers

/// The reason a stage refuses a request.
public enum StageRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    case layersNotLoaded
    case tooManyPositions(limit: Int)
    case memory(KeyValueRefusal)
    /// A stage refuses a request because its compute thread's queue is full.
    case busy

    /// The reason for a stage's refusal of a request, in the form that is sent to the client.
    public var reason: RefusalReason {
        switch self {
        case .layersNotLoaded: .layersNotHeld
        case .tooManyPositions, .memory: .memory
        case .busy: .busy
        }
    }

    public var description: String {
        switch self {
        case .layersNotLoaded: "the layers are not loaded on this node"
        case .tooManyPositions(let limit): "this node limits a request to \(limit) tokens"
        case .memory(let refusal): "\(refusal)"
        case .busy: "this node's compute queue is full"
        }
    }
}

/// Counters for the batches and tokens that this node's layers have processed.
public struct EngineCounters: NamedCounters, Hashable {
    public var batchesRun: UInt64 = 0
    public var rowsRun: UInt64 = 0
    /// The number of tokens that were served from the prefix cache instead of being computed.
    public var rowsShared: UInt64 = 0
    /// The number of tokens whose keys and values were read from the disk cache.
    public var rowsRestored: UInt64 = 0
    /// Batches that were delayed so that steps of other requests could join them.
    public var batchesHeld: UInt64 = 0
    /// The number of inference steps that were abandoned because the machine's owner started using
    /// it again.
    public var stepsGivenUp: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "batchesRun": batchesRun,
            "rowsRun": rowsRun,
            "rowsShared": rowsShared,
            "rowsRestored": rowsRestored,
            "batchesHeld": batchesHeld,
            "stepsGivenUp": stepsGivenUp,
        ]
    }
}

/// Runs this node's loaded layers for all the requests that it serves. It owns the weights and KV
/// caches, and combines waiting steps into batches (continuous batching).
///
/// One compute thread calls `open`, `close`, `load` and `runRound`. Any thread may call `submit`
/// and `abandon`.
public final class StageEngine: Sendable {
    /// The weights and forward pass for the range of one model's layers that this node has loaded.
    struct LoadedLayers {
        var layers: LayerRange
        var weights: [LayerWeights]
        var forward: Forward
        /// The memory-mapped files that hold the loaded layers' weights, checked for disk failures
        /// after each batch.
        var files: [MappedFile]
        /// The bytes of each loaded layer's piece, which can be compared with the model's hashes.
        var pieces: [WeightBytes]
        var time = LayerTimeEstimate(microseconds: 1)
        /// Nil until an order needs it.
        var head: LoadedHead?
    }

    /// One request's KV cache and what is needed to run its steps.
    final class RequestCache {
        let model: Digest
        let weights: [LayerWeights]
        let files: [MappedFile]
        let forward: Forward
        let workspace: Workspace
        let kvCache: RequestKVCache
        /// The size in bytes of one token's activations, with its image values if it has any.
        let rowByteCount: Int
        var prefix: RowPrefix
        var recent: RecentOutput
        /// Nil unless the request has cache tags and the engine has a disk cache.
        var blocks: CacheBlocks?
        var restoration: Restoration?
        /// Set while the engine generates the request's tokens itself.
        var response: OrderedResponse?
        /// An order that waits for its constraints to be compiled.
        var pendingOrder: GenerationOrder?
        /// The input activations of the latest tokens that a prefix cache hit skipped and that the
        /// recurrent layers have not processed yet.
        var lateRows: [UInt8] = []
        /// Whether the recurrent layers' state at the end of the request's prompt has been saved in
        /// the prefix cache, or does not need to be.
        var hasKeptPrompt = false
        /// Whether a step of the request has yielded a result.
        var isDecoding = false
        /// Whether the request's client runs on this computer.
        var isEntryLocal = false
        /// The position of the first token that was computed for the request, if any. Those before
        /// it came from the prefix cache.
        var firstComputedPosition: Int?
        /// Whether this node runs the last stage of the request's chain, whose output goes to the
        /// client.
        var isLast = false
        /// Whether the request's KV pages may stay in the prefix cache for the client's next
        /// request.
        var allowsPrefixCache = true
        /// For how long they stay, by the computer's policy when the request was opened.
        var keepTime = Interval.zero
        /// The order in which the request was opened on this node. When KV cache memory is short,
        /// later requests are evicted first.
        let number: UInt64
        var place: Place

        init(
            _ loaded: LoadedLayers, _ forward: Forward, model: Digest, workspace: Workspace,
            kvCache: RequestKVCache, request: RequestID, customer: CustomerID, number: UInt64,
            place: Place, hiddenSize: Int
        ) {
            self.place = place
            rowByteCount = hiddenSize * 4
            files = loaded.files
            self.number = number
            prefix = RowPrefix(
                request, model: model, layers: kvCache.layers,
                precision: kvCache.precision, isLong: forward.isLong(kvCache),
                hasImageValues: hiddenSize > forward.shape.rowSize, customer: customer)
            recent = RecentOutput(rowByteCount: rowByteCount, pageSize: kvCache.pagePositionCount)
            self.workspace = workspace
            self.model = model
            self.kvCache = kvCache
            self.forward = forward
            let first = kvCache.layers.lower - loaded.layers.lower
            weights = Array(loaded.weights[first..<first + kvCache.layers.count])
        }

        /// Whether each of the request's tokens carries values that tell layers about images.
        var hasImageValues: Bool { rowByteCount > forward.shape.rowSize * 4 }
        var hasExperts: Bool { forward.shape.feedForward.experts.usedCount > 0 }
    }

    /// Buffers of a forward pass, shared by all requests of a model.
    final class Workspace {
        var hidden: FloatBuffer
        var scratch: ForwardScratch

        init(_ shape: ModelShape) {
            hidden = FloatBuffer(count: PipelineSettings.batchRowCount * shape.rowSize)
            scratch = ForwardScratch(shape: shape, rowCountMaximum: PipelineSettings.batchRowCount)
        }

        /// Enlarges the buffers of a forward pass for an image that has to run as one batch.
        func reserve(rowCount: Int, _ shape: ModelShape) {
            guard rowCount > scratch.rowCountMaximum else { return }
            hidden = FloatBuffer(count: rowCount * shape.rowSize)
            scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCount)
        }
    }

    /// The inference engine's mutable state: loaded models, open requests and waiting steps.
    struct State {
        var models = OrderedTable<Digest, LoadedLayers>()
        var caches = OrderedTable<RequestID, RequestCache>()
        /// How many requests the inference engine has opened since it started, used to number them.
        var openedCount: UInt64 = 0
        var workspaces = OrderedTable<Digest, Workspace>()
        /// The memory for KV caches and orders together.
        var byteLimit: Int
        let pool: KeyValuePool
        var queue = StepQueue()
        /// Steps that cannot be queued for a batch until an earlier step of the same request has
        /// finished, in order of arrival.
        var following: [Step] = []
        /// When the KV pages that finished requests left in the prefix cache expire, keyed by a
        /// hash of the client and layers.
        var keptOrigins = OrderedTable<Digest, Instant>()
        /// Requests whose KV caches were evicted to make room for new requests, and whose eviction
        /// is yet to be reported.
        var displaced: [RequestID] = []
        /// The ends of orders that ran no step, which are yet to be reported.
        var untold: [StageResult] = []
        /// Models that were unloaded because their memory-mapped weight files became unreadable.
        var lostModels: [Digest] = []
        /// Models whose time per layer has changed, and whose new time is yet to be reported.
        var retimedModels: [Digest] = []
        var scheduler = BatchScheduler()
        var turn = DecodingTurn()
        var matchers = MatcherCache()
        /// The time until which the next batch is delayed so that steps of other requests can join
        /// it; nil if it is not delayed.
        var heldUntil: Instant?
        var counters = EngineCounters()

        init(cacheByteLimit: Int) {
            (byteLimit, pool) = (cacheByteLimit, KeyValuePool(byteLimit: cacheByteLimit))
        }
    }

    public let kernels: Kernels
    public let pool: ThreadPool
    /// How long a finished request's pages stay in the prefix cache for the client's next request.
    let keepTime: Interval
    public let disk: DiskCache?
    let clock: @Sendable () -> Instant
    private let positionCountMaximum: Int
    let state: Mutex<State>
    /// Submitted steps that the compute thread has not picked up yet. They have their own lock,
    /// because the engine's main lock is held while a batch runs.
    let incoming = Mutex<[(step: Step, cameAt: Instant)]>([])
    /// A copy of the inference engine's counters for other threads to read. It has its own lock,
    /// because the engine's main lock is held while a batch runs.
    let shownCounters = Mutex(EngineCounters())
    /// From when work is abandoned, unless some of it is the owner's own.
    private let abandonment = Mutex((moment: Instant.never, servesOwner: false))

    /// Creates the engine that runs this node's stages, with no layers loaded yet.
    ///
    /// - Parameters:
    ///   - cacheByteLimit: the memory for all KV caches combined. Requests beyond it are refused.
    ///   - keepTime: how long a finished request's pages stay in the prefix cache, unless their
    ///     memory is needed sooner.
    ///   - disk: where requests with cache tags also keep their KV caches.
    ///   - positionCountMaximum: the most tokens in one request. Longer requests are refused.
    ///   - clock: the time by which batches are scheduled and cached pages expire.
    public init(
        kernels: Kernels, pool: ThreadPool, cacheByteLimit: Int,
        keepTime: Interval = Limits.cacheKeepTimeDefault, disk: DiskCache? = nil,
        positionCountMaximum: Int = Limits.longCachePositionCount,
        clock: @escaping @Sendable () -> Instant = SystemClock.now
    ) {
        self.clock = clock
        self.kernels = kernels
        self.pool = pool
        self.keepTime = keepTime
        self.disk = disk
        self.positionCountMaximum = positionCountMaximum
        state = Mutex(State(cacheByteLimit: cacheByteLimit))
    }

    /// Loads a model's layers, replacing any loaded earlier. Running requests keep the weights that
    /// they started with.
    ///
    /// - Parameter memory: the bytes that each layer may take. Experts beyond that stay on disk.
    /// - Returns: the microseconds per layer and token. If the machine's owner interrupts the
    ///   measurement, it is estimated from a memory bandwidth of 4 GB/s.
    public func load(
        _ model: Digest, shape: ModelShape, layers: LayerRange, pieces: [WeightBytes],
        memory: [Int]? = nil
    ) throws(ModelError) -> Int {
        var weights: [LayerWeights] = []
        for (layer, piece) in zip(layers.range, pieces) {
            var own = try LayerWeights(piece, layer: layer, shape: shape)
            if let byteCount = memory?[layer - layers.lower], byteCount < piece.byteCount,
                let store = DiskExperts(own, piece: piece, byteCount: byteCount)
            {
                own.takeExperts(from: store)
            }
            weights.append(own)
        }
        let forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: Limits.cachePositionCount)
        let loaded = LoadedLayers(
            layers: layers, weights: weights, forward: forward,
            files: pieces.compactMap { $0.owner as? MappedFile }, pieces: pieces)
        return state.withLock { state in
            // Cached pages belong to the layers that were loaded before.
            if state.models[model]?.layers != layers { state.pool.forgetKept() }
            let workspace = state.workspaces[model] ?? Workspace(shape)
            state.workspaces[model] = workspace
            state.models[model] = loaded
            kernels.device?.sweep()
            applyAbandonment()
            forward.preloadExperts(of: loaded.weights, pool: pool)
            let byteCount = pieces.reduce(0) { $0 + $1.byteCount }
            let time = measure(loaded, workspace) ?? max(1, byteCount / layers.count / 4_000)
            state.models.update(model) { $0.time = LayerTimeEstimate(microseconds: time) }
            kernels.device?.sweep()
            return time
        }
    }

    /// Times a one-token forward pass through newly loaded layers, and returns the microseconds per
    /// layer, best of three; nil if the machine's owner interrupted all three runs.
    private func measure(_ loaded: LoadedLayers, _ workspace: Workspace) -> Int? {
        applyAbandonment()
        var best: UInt64?
        for _ in 0..<3 {
            let cache = RequestKVCache(
                shape: loaded.forward.shape, layers: loaded.layers, capacity: 1)
            let start = clock()
            let isWhole = loaded.forward.run(
                loaded.weights, hidden: &workspace.hidden,
                batch: [Segment(cache: cache, rowCount: 1)], scratch: &workspace.scratch,
                pool: pool)
            let time = clock().since(start).microseconds
            if isWhole { best = min(best ?? time, time) }
        }
        return best.map { max(1, Int($0) / max(1, loaded.layers.count)) }
    }

    public func unload(_ model: Digest) {
        state.withLock { state in
            state.models[model] = nil
            state.workspaces[model] = nil
            state.pool.forgetKept()
        }
        kernels.device?.sweep()
        bored_memory_return()
    }

    /// The models that the inference engine has unloaded since the last call because the disk with
    /// their weights failed.
    package func takeLostModels() -> [Digest] {
        state.withLock { exchange(&$0.lostModels, with: []) }
    }

    /// The inference engine's batch and token counters, as of its last batch. Safe on any thread;
    /// never blocks for long.
    public var counters: EngineCounters { shownCounters.withLock { $0 } }

    public func setCacheLimit(_ byteCount: Int) {
        let before = state.withLock { $0.limitCaches(to: byteCount) }
        if byteCount < before { bored_memory_return() }
    }

    /// The memory usage of the KV caches.
    public var cacheFigures: KeyValuePool.Figures { state.withLock { $0.pool.figures } }

    /// Calls `body` with a request's KV cache between batches; false if the request is not open.
    public func lendCache(of id: RequestID, to body: (RequestKVCache) -> Bool) -> Bool {
        withoutActuallyEscaping(body) { body in
            // It runs on this thread, before this call returns.
            nonisolated(unsafe) let body = body
            return withCache(of: id) { unsafe body($0) } ?? false
        }
    }

    func withCache<Result: Sendable>(
        of id: RequestID, _ body: @Sendable (RequestKVCache) -> Result
    ) -> Result? {
        state.withLock { (state: inout State) -> Result? in
            guard let cache = state.caches[id] else { return nil }
            return body(cache.kvCache)
        }
    }
}

/// Opening and closing requests at a stage, which allocates and frees their KV caches.
extension StageEngine {
    /// The number of messages into which the state of a request's recurrent layers is split when it
    /// migrates to another node.
    public func statePartCount(of id: RequestID) -> Int {
        withCache(of: id) { $0.statePartCount } ?? 0
    }

    /// Allocates a request's KV cache. Throws if its layers are not loaded or memory is short.
    ///
    /// - Returns: whether pages of the client's earlier requests are cached.
    @discardableResult
    public func open(_ offer: StageOffer) throws(StageRefusal) -> Bool {
        try open(
            offer.request, model: offer.model, layers: offer.layers,
            hiddenSize: offer.hiddenSize, positionLimit: offer.positionLimit,
            resumePosition: offer.resumePosition, allowsPrefixCache: offer.allowsPrefixCache,
            precision: offer.precision, party: offer.party, customer: offer.customer,
            isEntryLocal: offer.isEntryLocal, terms: offer.terms)
    }

    /// Allocates a request's KV cache. Unless `allowsPrefixCache` is set, none of it stays cached
    /// once the request ends.
    ///
    /// - Parameter resumePosition: how many positions a resumed request already has and will
    ///   resend.
    @discardableResult
    public func open(
        _ id: RequestID, model: Digest, layers: LayerRange, hiddenSize: Int, positionLimit: Int,
        resumePosition: Int = 0, allowsPrefixCache: Bool = true,
        precision: Precision = .full, party: Party? = nil, customer: CustomerID = .owner,
        isEntryLocal: Bool = false, terms: StageTerms = StageTerms()
    ) throws(StageRefusal) -> Bool {
        try state.withLock { state throws(StageRefusal) in
            guard let loaded = state.models[model], let workspace = state.workspaces[model],
                loaded.layers.contains(layers),
                [0, loaded.forward.shape.imageValueCount].contains(
                    hiddenSize - loaded.forward.shape.rowSize)
            else { throw .layersNotLoaded }
            let limit = min(positionCountMaximum, loaded.forward.shape.contextLength)
            guard (1...limit).contains(positionLimit) else {
                throw .tooManyPositions(limit: limit)
            }
            let forward = state.forward(of: model, loaded, positionCount: positionLimit)
            do throws(KeyValueRefusal) {
                let place = Place(of: party ?? Party(id.entry), terms: terms, at: clock())
                let memory = try state.openMemory(
                    for: place, shape: loaded.forward.shape, layers: layers,
                    capacity: positionLimit, firstCount: min(resumePosition + 1, positionLimit),
                    precision: precision, at: clock())
                state.openedCount += 1
                let cache = RequestCache(
                    loaded, forward, model: model, workspace: workspace, kvCache: memory,
                    request: id,
                    customer: customer, number: state.openedCount,
                    place: place, hiddenSize: hiddenSize)
                (cache.allowsPrefixCache, cache.isEntryLocal) = (allowsPrefixCache, isEntryLocal)
                cache.keepTime = disk?.memoryOnlyTime ?? keepTime
                state.caches[id] = cache
                state.displaced.removeAll { $0 == id }
                state.shareBatches()
                // Recurrent layers may need the activations, not just their hashes.
                return !memory.hasStates
                    && state.keepsPages(of: cache.prefix.origin, at: clock())
            } catch {
                throw .memory(error)
            }
        }
    }

    /// Ends a request at this stage: drops its waiting steps and frees its KV cache, except for
    /// pages that stay in the prefix cache.
    ///
    /// - Returns: the request's files that the disk lacks for the node's other loaded layers.
    @discardableResult
    public func close(_ id: RequestID) -> [Digest] {
        var missing: [Digest] = []
        incoming.withLock { steps in steps.removeAll { $0.step.request == id } }
        state.withLock { state in
            state.queue.remove(id)
            state.following.removeAll { $0.request == id }
            state.scheduler.remove(id)
            if let cache = state.caches[id], cache.allowsPrefixCache, cache.keepTime > .zero,
                let loaded = state.models[cache.model]
            {
                cache.publishRest()
                cache.saveBlocks(pool: pool)
                let isUnsaved = cache.blocks?.isRefused == true
                let until = clock() + (isUnsaved ? EngineSettings.unsavedKeepTime : cache.keepTime)
                let others = loaded.layers.range.filter { !cache.kvCache.layers.contains($0) }
                missing = cache.blocks?.missing(ofLayers: others, shape: loaded.forward.shape) ?? []
                cache.keepStates(until: until)
                cache.kvCache.keepPages(until: until)
                if !cache.prefix.isTagged { state.keep(cache.prefix.origin, until: until) }
            }
            state.caches[id] = nil
            state.divideMemory()
            state.shareBatches()
        }
        kernels.device?.sweep()
        return missing
    }
}

/// Continuous batching at a stage: queuing the steps of many requests and running them together.
extension StageEngine {
    /// Queues a request's step for the compute thread, which reports the result from `runRound`.
    /// The steps of one request run in order. May be called from any thread; never blocks for long.
    public func submit(_ step: Step, cameAt: Instant? = nil) {
        let cameAt = cameAt ?? clock()
        incoming.withLock { $0.append((step, cameAt)) }
    }

    /// Abandons all inference work from `moment` on, because the machine's owner is using it again;
    /// nil resumes it. A running batch stops within milliseconds, and steps complete without
    /// output, with their KV caches rolled back. May be called from any thread; never blocks.
    public func abandon(at moment: Instant?) {
        abandonment.withLock {
            $0.moment = moment ?? .never
            // A later moment waits for the next round. A running batch may have skipped work, and
            // would take itself for complete.
            if !$0.servesOwner, $0.moment < pool.abandonMoment { pool.abandon(at: $0.moment) }
        }
    }

    /// Suspends `abandon` while the owner has a request running. Call this between batches.
    public func setServesOwner(_ servesOwner: Bool) {
        abandonment.withLock { $0.servesOwner = servesOwner }
        applyAbandonment()
    }

    private func applyAbandonment() {
        abandonment.withLock { pool.abandon(at: $0.servesOwner ? .never : $0.moment) }
    }

    /// Runs one batch of the waiting steps, unless the scheduler delays it, and reports the
    /// results.
    ///
    /// - Parameter mayDelay: false if no other step can arrive to join the batch.
    public func runRound(mayDelay: Bool = true, _ tell: (StageResult) -> Void) -> ComputeRound {
        let arrived = incoming.withLock { steps in
            defer { steps = [] }
            return steps
        }
        applyAbandonment()
        let (answers, round) = state.withLock { state -> ([StageResult], ComputeRound) in
            var answers = exchange(&state.displaced, with: []).map(StageResult.cacheDropped)
            answers += accept(arrived, &state) + restore(&state)
            var held: Instant?
            if pool.isAbandoned {
                answers += giveUp(&state)
            } else {
                answers += shareRows(&state) + state.takeUnknown()
                state.queue.yielding = nil
                switch plan(&state, mayDelay: mayDelay) {
                case .wait(let until): held = until
                case .run(let limit): answers += runBatch(&state, shortLimit: limit)
                }
            }
            let waitingCount = state.following.count
            answers = exchange(&state.untold, with: []) + continueOrders(answers, &state)
            state.queue.finishBatch(at: clock())
            state.divideMemory()
            // The steps that orders have just added may be the ones to wait for.
            if state.following.count > waitingCount { held = nil }
            if held != nil, state.heldUntil == nil { state.counters.batchesHeld += 1 }
            state.heldUntil = held
            state.counters.rowsShared = state.pool.figures.sharedRowCount
            shownCounters.withLock { $0 = state.counters }
            if let held { return (answers, .wait(until: held)) }
            let isBusy =
                !(state.queue.entries.isEmpty && state.following.isEmpty)
                || state.caches.values.contains { $0.restoration?.isWaiting == false }
            if isBusy || !answers.isEmpty { return (answers, .again) }
            return (answers, forget(&state))
        }
        for answer in answers { tell(answer) }
        return round
    }

    /// Decides whether a stage's waiting steps run now, or are delayed so that steps of other
    /// requests can join the batch.
    private func plan(_ state: inout State, mayDelay: Bool) -> BatchScheduler.Plan {
        if let end = state.queue.restEnd(at: clock()) { return .wait(until: end) }
        guard mayDelay, pool.abandonMoment == .never else { return .run(limit: .max) }
        if state.turn.end > .origin, let prompt = state.yieldingPrompt(at: clock()) {
            state.queue.yielding = prompt
            let hasWork = !state.queue.nextBatch(at: clock()).isEmpty
            return hasWork ? .run(limit: .max) : .wait(until: state.turn.end)
        }
        guard let group = state.queue.onlyGroup,
            let layerCount = state.models[group.model]?.forward.shape.layerCount
        else { return .run(limit: .max) }
        var place = BatchScheduler.Place(layers: group.layers, of: layerCount)
        place.sharesCores = kernels.device == nil && state.caches.values.allSatisfy(\.isEntryLocal)
        return state.scheduler.plan(group, place, at: clock())
    }

    /// Runs one step through the loaded layers synchronously, and returns its output and compute
    /// time. Meant for tests and benchmarks.
    public func run(_ step: Step) -> (output: [UInt8], microseconds: UInt32)? {
        submit(step)
        var result: (output: [UInt8], microseconds: UInt32)?
        var isDone = false
        while !isDone {
            let round = runRound(mayDelay: false) { answer in
                guard case .computed(var done, let output, let time) = answer else { return }
                done.cachedRowCount = step.cachedRowCount
                guard done == step else { return }
                isDone = true
                result = output.map { ($0, time) }
            }
            if round == .rest { break }
        }
        return result
    }

    /// Moves arrived steps into the batch queue, holding back any whose request already has one
    /// there. Returns failure results for steps that cannot run.
    private func accept(
        _ arrived: [(step: Step, cameAt: Instant)], _ state: inout State
    ) -> [StageResult] {
        let now = clock()
        let steps = state.following.map { (step: $0, cameAt: now) } + arrived
        state.following = []
        var answers: [StageResult] = []
        for (step, cameAt) in steps {
            let isBehind =
                state.queue.entries.contains { $0.step.request == step.request }
                || state.following.contains { $0.request == step.request }
            if isBehind {
                state.following.append(step)
                continue
            }
            let dropped = state.makeRoom(for: step, at: clock())
            answers += dropped.map { .cacheDropped($0) }
            if dropped.contains(step.request) { continue }
            if let answer = accept(step, cameAt: cameAt, &state) { answers.append(answer) }
        }
        return answers
    }

    /// Checks a step against its request's KV cache and queues it for a batch, or returns a failure
    /// result if it cannot run.
    private func accept(
        _ step: Step, cameAt: Instant, _ state: inout State
    ) -> StageResult? {
        guard let cache = state.caches[step.request],
            step.position <= cache.kvCache.positionCount,
            step.position + step.rowCount <= cache.kvCache.capacity,
            step.isHashed || step.rows.count == step.rowCount * cache.rowByteCount,
            case let joins = cache.joins(of: step), joins?.last != true
        else { return .computed(step, output: nil, microseconds: 0) }
        // The step may overwrite rejected draft tokens.
        guard state.takeBack(step.request, to: step.position) else {
            return .cacheDropped(step.request)
        }
        (cache.isLast, cache.restoration) = (step.isLast, nil)
        let group = StepGroup(model: cache.model, layers: cache.kvCache.layers)
        state.scheduler.came(
            step.request, rowCount: step.rowCount, group: group, at: cameAt)
        let digests = cache.addKeys(of: step, joins: joins, in: state.pool)
        state.queue.add(
            step, group: group, place: cache.place, isOrdered: cache.response != nil,
            hasExperts: cache.hasExperts, digests: digests,
            pageSize: cache.sharesEveryToken(of: step) ? cache.kvCache.pagePositionCount : nil,
            hasComputed: cache.firstComputedPosition != nil,
            isIndivisible: joins?.contains(true) == true,
            stops: cache.blocks?.stops(in: step) ?? [], at: cameAt)
        return nil
    }

    func answer(_ entry: StepQueue.Entry, _ cache: RequestCache?) -> StageResult {
        var step = entry.step
        if step.resultCount > 0 { cache?.isDecoding = true }
        step.cachedRowCount = cache?.firstComputedPosition ?? step.position + step.rowCount
        return .computed(
            step, output: entry.output, microseconds: UInt32(clamping: entry.microseconds))
    }

    /// In a large batch, each expert serves more tokens. Nobody waits for one if there is a single
    /// request, or if all are background orders.
    private func fillRowCount(_ state: State) -> Int {
        let isLarge = state.caches.values.allSatisfy { cache in
            let isFiller = cache.place.isBackground && cache.response != nil
            return cache.hasExperts && (isFiller || state.caches.count == 1)
        }
        return isLarge ? Limits.rowsPerStep : PipelineSettings.batchFillRowCount
    }

    /// The forward pass for a batch of one or more requests.
    private func forward(for caches: [RequestCache], isPipelined: Bool) -> Forward {
        // The longest RoPE tables serve all requests, because the tables agree where they overlap.
        var forward = caches.reduce(caches[0].forward) {
            $1.forward.positionCountMaximum > $0.positionCountMaximum ? $1.forward : $0
        }
        // The computers that could share its matmuls are busy with the prompt's other steps.
        if isPipelined { forward.kernels.group = nil }
        return forward
    }

    private func runBatch(_ state: inout State, shortLimit: Int) -> [StageResult] {
        state.queue.fillRowCount = fillRowCount(state)
        let parts = state.queue.nextBatch(shortLimit: shortLimit, at: clock())
        let caches = parts.compactMap { state.caches[state.queue.entries[$0.index].step.request] }
        guard let lead = caches.first else { return [] }
        precondition(caches.count == parts.count, "closing a request removes its steps")
        let workspace = lead.workspace
        let rowCount = parts.reduce(0) { $0 + $1.rowCount }
        workspace.reserve(rowCount: rowCount, lead.forward.shape)
        let start = clock()
        var batch: [Segment] = []
        var offset = 0
        for (part, cache) in zip(parts, caches) {
            let entry = state.queue.entries[part.index]
            let bytes = entry.nextRows(part.rowCount, rowByteCount: cache.rowByteCount)
            cache.firstComputedPosition = cache.firstComputedPosition ?? cache.kvCache.positionCount
            var segment = Segment(
                cache: cache.kvCache, rowCount: part.rowCount,
                outputRowCount: entry.nextOutputCount(part.rowCount))
            if cache.hasImageValues {
                segment.imageValues = ImageValues(
                    splitting: bytes, into: &workspace.hidden, at: offset, shape: lead.forward.shape
                )
            } else {
                workspace.hidden.write(littleEndian: bytes, at: offset)
            }
            offset += part.rowCount * lead.forward.shape.rowSize
            batch.append(segment)
        }
        let isPipelined = parts.contains { state.queue.entries[$0.index].isPipelined }
        let isWhole = forward(for: caches, isPipelined: isPipelined).run(
            lead.weights, hidden: &workspace.hidden, batch: batch, scratch: &workspace.scratch,
            pool: pool)
        if kernels.group?.takeDoubt() == true || lead.files.contains(where: \.isLost) {
            return state.lose(lead.model)
        }
        guard isWhole else { return giveUp(&state) }
        var outputs: [[UInt8]] = []
        offset = 0
        for segment in batch {
            let end = offset + segment.outputRowCount * lead.forward.shape.rowSize
            let joined = segment.imageValues?.joined(
                to: workspace.hidden, offset..<end, after: segment.cache.layers)
            outputs.append(joined ?? workspace.hidden.littleEndianBytes(of: offset..<end))
            offset = end
        }
        let end = clock()
        state.queue.note(parts, outputs: outputs, took: end.since(start), at: end)
        state.noteTurn(parts, took: end.since(start), at: end)
        state.counters.batchesRun += 1
        state.counters.rowsRun += UInt64(rowCount)
        if rowCount == 1, batch[0].outputRowCount == 1 {
            state.noteStep(of: lead, took: end.since(start), at: end)
        }
        publish(parts, outputs, &state)
        keepStates(parts, &state)
        for (part, cache) in zip(parts, caches) {
            cache.copyState(withinLast: part.rowCount, pool: pool)
            cache.saveBlocks(pool: pool)
        }
        let isShort = parts.allSatisfy { state.queue.entries[$0.index].isShort }
        let group = state.queue.entries[parts[0].index].group
        if isShort { state.scheduler.took(end.since(start), rowCount: rowCount, of: group) }
        let complete = state.queue.takeComplete()
        state.scheduler.ran(complete.map(\.step.request), in: end.since(start), at: end)
        return complete.map { answer($0, state.caches[$0.step.request]) }
    }

    /// Abandons a stage's waiting steps: completes them without output, and rolls back the KV cache
    /// for the tokens they had already run.
    private func giveUp(_ state: inout State) -> [StageResult] {
        let begun = state.queue.removeAll().map { entry in
            _ = state.takeBack(entry.step.request, to: entry.step.position)
            return entry.step
        }
        let steps = begun + state.following
        state.following = []
        state.scheduler.removeAll()
        state.counters.stepsGivenUp += UInt64(steps.count)
        return steps.map { .computed($0, output: nil, microseconds: 0) }
    }
}
