import Grammars
public import Pipelines
public import Platform
public import Primitives
import Synchronization
import Tensors
public import Transformers

/// A model's embedding and output head, which an engine needs only for orders. The engine's lock
/// guards its buffers.
final class LoadedHead: @unchecked Sendable {
    var buffers: HeadBuffers
    private let file: MappedFile?
    /// The memory that using it takes. Only a few rows of the embedding are ever read.
    let byteCount: Int

    init(_ ends: EmbeddingAndHead, in file: MappedFile?, kernels: Kernels) {
        buffers = HeadBuffers(ends, kernels: kernels, rowCountMaximum: Limits.endsBatchRowCount)
        self.file = file
        byteCount = ends.headByteCount + 4 * Limits.endsBatchRowCount * ends.shape.vocabularySize
    }

    /// Whether the weights read as zeros, because their disk has failed.
    var isLost: Bool { file?.isLost == true }
}

/// Generates the tokens of orders: embeds them, batches their steps with all others, and samples.
///
/// Whatever goes wrong ends the order early and leaves the KV cache valid. The entry then goes on
/// with steps, and so meets a lasting fault where it is handled for every request.
extension StageEngine {
    /// Starts an order, or keeps it for `resume` if it has constraints. Its progress comes from
    /// `runRound`. Call this on the compute thread.
    ///
    /// - Returns: whether the caller has to `install` the model's embedding and output head.
    public func begin(_ order: GenerationOrder) -> Bool {
        state.withLock { state in
            guard !order.constraints.isEmpty, let cache = state.caches[order.request] else {
                return begin(order, constraints: nil, &state)
            }
            cache.pendingOrder = order
            return false
        }
    }

    /// Starts an order that `begin` has kept, or declines it if its constraints have failed to
    /// compile. Returns the same as `begin`.
    package func resume(_ order: GenerationOrder, with constraints: Constraints?) -> Bool {
        state.withLock { state in
            guard let cache = state.caches[order.request], cache.pendingOrder == order else {
                return false
            }
            cache.pendingOrder = nil
            var constraints = constraints
            constraints?.reuseMasks(of: state.matchers)
            return begin(order, constraints: constraints, &state)
        }
    }

    private func begin(_ order: GenerationOrder, constraints: Constraints?, _ state: inout State)
        -> Bool
    {
        guard let cache = state.caches[order.request], let loaded = state.models[cache.model],
            cache.kvCache.layers == cache.forward.shape.layers,
            order.constraints.isEmpty || constraints != nil,
            let response = try? OrderedResponse(
                order, constraints, shape: cache.forward.shape)
        else {
            let isLoaded = state.caches[order.request].flatMap { state.models[$0.model] } != nil
            state.untold.append(.declining(order, isUnsuitable: isLoaded))
            return false
        }
        let isAsked = state.caches.values.contains { $0.awaitsHead(of: cache.model) }
        cache.response = response
        guard let head = loaded.head, !head.isLost else { return !isAsked }
        start(order.request, with: head, &state)
        return false
    }

    /// Gives a model the embedding and output head for which `begin` has asked. Nil, if the store
    /// lacks them, ends the orders that wait for them.
    public func install(_ ends: EmbeddingAndHead?, in file: MappedFile? = nil, for model: Digest) {
        state.withLock { state in
            let head = ends.map { LoadedHead($0, in: file, kernels: kernels) }
            state.models.update(model) { $0.head = head }
            for id in state.caches.keys where state.caches[id]?.awaitsHead(of: model) == true {
                start(id, with: head, &state)
            }
        }
    }

    /// Ends a request's order after its current step.
    public func halt(_ id: RequestID) {
        state.withLock { state in
            if let order = state.caches[id]?.pendingOrder.take() {
                state.untold.append(.declining(order))
            }
            guard let response = state.caches[id]?.response else { return }
            response.isHalted = true
            if response.head == nil { start(id, with: nil, &state) }
        }
    }

    /// Queues an order's first step, or ends the order if its head would crowd out a KV cache.
    private func start(_ id: RequestID, with head: LoadedHead?, _ state: inout State) {
        guard let cache = state.caches[id], let response = cache.response else { return }
        response.head = head
        let needed = RequestKVCache.byteCount(
            shape: cache.forward.shape, layers: cache.kvCache.layers,
            positionCount: response.tokenCount, format: cache.kvCache.precision.cache)
        let others = state.pool.figures.promisedByteCount - cache.kvCache.promisedByteCount
        if others + needed + state.orderByteCount > state.byteLimit { response.isHalted = true }
        if !queueStep(of: cache, &state) { state.untold += end(id, &state) }
        state.divideMemory()
    }

    private func queueStep(of cache: RequestCache, _ state: inout State) -> Bool {
        let step = cache.response?.nextStep(
            requestCount: state.caches.count, hasExperts: cache.hasExperts, clock: clock)
        guard let step else { return false }
        state.following.append(step)
        return true
    }

    private func end(_ id: RequestID, after time: Interval = .zero, _ state: inout State)
        -> [StageResult]
    {
        guard let response = state.caches[id]?.response.take() else { return [] }
        if let matcher = response.matcher { state.matchers.keep(matcher) }
        // A migration would otherwise take rejected drafts along.
        guard response.isFinished || state.takeBack(id, to: response.position) else {
            return [.cacheDropped(id)]
        }
        return [response.takeProgress(isLast: true, addedTime: time)]
    }

    /// Turns the results of orders' steps into progress, and queues their next steps. The other
    /// results are returned as they are.
    func continueOrders(_ results: [StageResult], _ state: inout State) -> [StageResult] {
        var (answers, ran) = ([StageResult](), [RequestID]())
        var sampled: [(response: OrderedResponse, rows: [UInt8])] = []
        for result in results {
            guard case .computed(let step, let output, let microseconds) = result,
                let response = state.caches[step.request]?.response
            else {
                answers.append(result)
                continue
            }
            ran.append(step.request)
            guard let output, Step.isFinite(output) else {
                response.isHalted = true
                continue
            }
            response.note(step, microseconds: microseconds)
            if !output.isEmpty { sampled.append((response, output)) }
        }
        guard !ran.isEmpty else { return answers }
        let start = clock()
        sample(sampled)
        let time = clock().since(start)
        for id in ran {
            guard let cache = state.caches[id], let response = cache.response else { continue }
            if pool.isAbandoned || response.head?.isLost == true { response.isHalted = true }
            answers +=
                queueStep(of: cache, &state)
                ? [response.takeProgress(isLast: false, addedTime: time)]
                : end(id, after: time, &state)
        }
        return answers
    }

    /// Runs each model's output head once, and samples from its logits unless they may be wrong.
    private func sample(_ steps: [(response: OrderedResponse, rows: [UInt8])]) {
        var rest = steps
        while let head = rest.first?.response.head {
            let same = rest.filter { $0.response.head === head }
            rest.removeAll { $0.response.head === head }
            head.buffers.computeLogits(of: same.map(\.rows), pool: pool) {
                [pool, clock] index, logits in
                let response = same[index].response
                guard !pool.isAbandoned, response.head?.isLost == false else { return }
                response.accept(logits: logits, at: clock())
            }
        }
    }
}

extension StageEngine.RequestCache {
    fileprivate func awaitsHead(of model: Digest) -> Bool {
        self.model == model && response != nil && response?.head == nil
    }
}

extension StageEngine.State {
    /// The memory that orders take besides their KV caches: output heads, samplers and matchers.
    fileprivate var orderByteCount: Int {
        var (heads, byteCount) = ([LoadedHead](), 0)
        for cache in caches.values {
            guard let head = cache.response?.head else { continue }
            byteCount += EngineSettings.samplerByteCount * cache.forward.shape.vocabularySize
            if cache.response?.matcher != nil { byteCount += EngineSettings.matcherByteCount }
            if !heads.contains(where: { $0 === head }) { heads.append(head) }
        }
        return heads.reduce(byteCount) { $0 + $1.byteCount }
    }

    /// Gives the KV caches the memory that orders leave.
    mutating func divideMemory() {
        let limit = max(0, byteLimit - orderByteCount)
        if pool.byteLimit != limit { pool.byteLimit = limit }
    }
}
