import Engine
import Glibc
import Mailboxes
import Pipelines
import Platform
import Primitives
import Synchronization
import Tensors
import Transformers

/// Measures the speedups from batching requests, from splitting a model over two stages, and from
/// speculative decoding. The results are ratios between alternating runs.
enum ServingBench {
    /// Returns the shape of a 110M model with a small vocabulary.
    static func shape() throws -> ModelShape {
        try ModelShape(
            .init(
                architecture: .llama, layerCount: 12, hiddenSize: 768, vocabularySize: 512,
                contextLength: 4_096, norms: .init(epsilon: 1e-5),
                attention: .init(headCount: 12, keyValueHeadCount: 12, headSize: 64),
                rotation: .init(base: 10_000), feedForward: .init(size: 2_048),
                head: .init(isTied: true)))
    }

    static func run() throws {
        let shape = try shape()
        let pieces = (0...shape.layerCount).map {
            WeightBytes(copying: RandomModel.piece($0, shape: shape, seed: 1))
        }
        try measurePages(shape)
        try measureChains(shape, Array(pieces.dropFirst()))
        try DraftBench.run(try LocalModel(shape: shape, pieces: pieces))
    }

    // MARK: pages

    /// Compares single-token attention over a paged KV cache and a contiguous one. It uses several
    /// layers, so that the data exceeds the CPU caches.
    private static func measurePages(_ shape: ModelShape) throws {
        let count = 4_096
        let kernels = Kernels(level: .detected)
        var query = FloatBuffer(count: shape.attention.querySize)
        for index in 0..<query.count { query[index] = Float(index % 13) / 13 - 0.5 }
        var output = FloatBuffer(count: shape.attention.querySize)
        let pageSize = KeyValueLayout.pagePositionCountDefault
        let paged = filledCache(shape, pageSize: pageSize, count, kernels)
        let whole = filledCache(shape, pageSize: count, count, kernels)
        var scratch = FloatBuffer(
            count: Kernels.attentionScratchCount(
                queryHeadCount: shape.attention.headCount, cache: paged))
        func time(_ cache: borrowing KeyValueCache) -> Double {
            seconds {
                for layer in 0..<cache.layout.layerCount {
                    kernels.attend(
                        query: query, queryLayout: RowLayout(stride: shape.attention.querySize),
                        rowCount: 1,
                        queryHeadCount: shape.attention.headCount, cache: cache, layer: layer,
                        positionCount: count, rule: AttentionRule(scale: 0.125), scratch: &scratch,
                        into: &output, pool: SerialFor())
                }
            }
        }
        let ratios = (0..<20).map { _ in time(whole) / time(paged) }.sorted()
        report(
            "attention over \(count) positions, in pages of \(pageSize)",
            "\(rounded(ratios[ratios.count / 2])) of the speed of a contiguous cache")
    }

    private static func filledCache(
        _ shape: ModelShape, pageSize: Int, _ count: Int, _ kernels: Kernels
    ) -> KeyValueCache {
        let layout = KeyValueLayout(
            layerCount: 8, headCount: shape.attention.keyValueHeadCount,
            headSize: shape.attention.headSize,
            pagePositionCount: pageSize)
        var cache = KeyValueCache(layout, capacity: count)
        while cache.pagedCount < count { cache.addPage() }
        // Untouched memory would all map to the same zero page.
        var rows = FloatBuffer(count: count * shape.attention.keyValueSize)
        for index in 0..<rows.count { rows[index] = Float(index % 7) / 7 }
        let tight = RowLayout(stride: shape.attention.keyValueSize)
        for layer in 0..<layout.layerCount {
            cache.write(
                layer: layer, keys: rows, keyLayout: tight, values: rows, valueLayout: tight,
                rowCount: count, kernels: kernels)
        }
        cache.advance(by: count)
        return cache
    }

    // MARK: chains

    private static func measureChains(_ shape: ModelShape, _ pieces: [WeightBytes]) throws {
        let one = try BenchChain(shape, pieces, stageCount: 1)
        let two = try BenchChain(shape, pieces, stageCount: 2)
        var best: [String: Double] = [:]
        func note(_ what: String, _ speed: Double) { best[what] = max(best[what] ?? 0, speed) }
        for _ in 0..<4 {
            note("one prefill", try one.prefill(rowCount: 512))
            note("two prefill", try two.prefill(rowCount: 512))
            for count in [1, 2, 4, 8] {
                note("one decode \(count)", try one.decode(requestCount: count, stepCount: 64))
                note("two decode \(count)", try two.decode(requestCount: count, stepCount: 64))
            }
        }
        func ratio(_ what: String, _ base: String) -> Double {
            rounded((best[what] ?? 0) / max(1e-9, best[base] ?? 0))
        }
        for count in [2, 4, 8] {
            report(
                "\(count) requests at one stage, decoding",
                "\(ratio("one decode \(count)", "one decode 1")) times one request")
        }
        report(
            "prefill over two stages", "\(ratio("two prefill", "one prefill")) times one stage")
        report(
            "one request over two stages, decoding",
            "\(ratio("two decode 1", "one decode 1")) of one stage")
        for count in [2, 4] {
            report(
                "\(count) requests over two stages, decoding",
                "\(ratio("two decode \(count)", "one decode 1")) times one request at one stage")
        }
        one.finish()
        two.finish()
    }
}

/// One stage of an in-process benchmark chain: an inference engine on its own thread that runs each
/// request's steps in order.
private final class BenchStage: Sendable {
    /// The requests for which a benchmark stage is computing a step, and the steps queued behind
    /// each.
    private struct Waiting {
        var busy: Set<RequestID> = []
        var steps: [Step] = []
    }

    let engine: StageEngine
    private let isLast: Bool
    private let thread: WorkerThread
    private let waiting = Mutex(Waiting())

    /// Starts one stage of an in-process benchmark chain on its own thread.
    ///
    /// - Parameter pass: Receives each step after the stage has computed it.
    init(
        _ engine: StageEngine, isLast: Bool, pass: @escaping @Sendable (Step) -> Void
    ) throws {
        self.engine = engine
        self.isLast = isLast
        let later = Later()
        thread = try WorkerThread {
            engine.runRound { answer in
                guard case .computed(var step, let output?, _) = answer else {
                    fatalError("a step was not run")
                }
                later.stage?.finished(step.request)
                step.rows = output
                pass(step)
            }
        }
        later.stage = self
    }

    /// A late-bound reference to a benchmark stage, for the worker thread's closure, which is
    /// created before the stage is initialized.
    private final class Later: @unchecked Sendable {
        // Written before the first step arrives.
        weak var stage: BenchStage?
    }

    func take(_ step: Step) {
        let isFirst = waiting.withLock { waiting in
            if waiting.busy.insert(step.request).inserted { return true }
            waiting.steps.append(step)
            return false
        }
        if isFirst { run(step) }
    }

    private func finished(_ id: RequestID) {
        let next = waiting.withLock { waiting -> Step? in
            guard let index = waiting.steps.firstIndex(where: { $0.request == id }) else {
                waiting.busy.remove(id)
                return nil
            }
            return waiting.steps.remove(at: index)
        }
        if let next { run(next) }
    }

    private func run(_ step: Step) {
        var step = step
        step.isLast = isLast
        engine.submit(step)
        thread.wake()
    }

    func finish() { thread.finish() }
}

/// An in-process chain of single-threaded stages that pass steps directly to each other, without a
/// network.
final class BenchChain {
    private var stages: [BenchStage] = []
    private let done = Mailbox<RequestID>(capacity: 1_024)
    private let shape: ModelShape
    private let model = Digest(Bytes32(Array(repeating: 1, count: 32)))
    private var requestCount: UInt64 = 0

    init(_ shape: ModelShape, _ pieces: [WeightBytes], stageCount: Int) throws {
        self.shape = shape
        let perStage = shape.layerCount / stageCount
        // Build the stages in reverse, because each needs a reference to the next.
        for index in (0..<stageCount).reversed() {
            let layers = LayerRange(index * perStage, (index + 1) * perStage)
            let engine = StageEngine(
                kernels: Kernels(level: .detected), pool: try ThreadPool(threadCount: 1),
                cacheByteLimit: 1 << 32, keepTime: .zero)
            _ = try engine.load(
                model, shape: shape, layers: layers, pieces: Array(pieces[layers.range]))
            let stage: BenchStage
            if let next = stages.first {
                stage = try BenchStage(engine, isLast: false) { next.take($0) }
            } else {
                let done = done
                stage = try BenchStage(engine, isLast: true) { done.post($0.request) }
            }
            stages.insert(stage, at: 0)
        }
    }

    func finish() { for stage in stages { stage.finish() } }

    private func open(_ count: Int) throws -> [RequestID] {
        let perStage = shape.layerCount / stages.count
        return try (0..<count).map { _ in
            requestCount += 1
            // Use a different entry for each request, so that no prefix cache is shared.
            let entry = NodeID(
                Bytes32((0..<32).map { UInt8(truncatingIfNeeded: requestCount >> $0) }))
            let id = RequestID(entry: entry, number: requestCount)
            for (index, stage) in stages.enumerated() {
                try stage.engine.open(
                    id, model: model, layers: LayerRange(index * perStage, (index + 1) * perStage),
                    hiddenSize: shape.hiddenSize, positionLimit: 1_024)
            }
            return id
        }
    }

    private func close(_ ids: [RequestID]) {
        for id in ids { for stage in stages { stage.engine.close(id) } }
    }

    private func send(_ id: RequestID, _ position: Int, _ rowCount: Int) {
        let rows = [UInt8](repeating: 0x3C, count: rowCount * shape.hiddenSize * 4)
        stages[0].take(
            Step(
                request: id, index: 0, position: position, rowCount: rowCount, resultCount: 1,
                rows: rows))
    }

    private func wait() -> RequestID {
        while true {
            if let id = done.next() { return id }
            usleep(20)
        }
    }

    /// Returns the prefill speed in tokens per second, with the prompt split into steps as a client
    /// would split it.
    func prefill(rowCount: Int) throws -> Double {
        let ids = try open(1)
        var settings = GenerationSettings(prefillRowCount: Limits.promptStepRowCount)
        settings.lastStepRowCount = Limits.promptLastStepRowCount
        let time = seconds {
            var (position, stepCount) = (0, 0)
            while position < rowCount {
                let count = settings.rowCount(left: rowCount - position)
                send(ids[0], position, count)
                position += count
                stepCount += 1
            }
            for _ in 0..<stepCount { _ = wait() }
        }
        close(ids)
        return Double(rowCount) / time
    }

    /// Returns the combined decode speed of several concurrent requests, in tokens per second.
    func decode(requestCount: Int, stepCount: Int) throws -> Double {
        let ids = try open(requestCount)
        var positions: [RequestID: Int] = [:]
        let time = seconds {
            for id in ids { send(id, 0, 1) }
            for _ in 0..<requestCount * stepCount {
                let id = wait()
                positions[id, default: 0] += 1
                if let position = positions[id], position < stepCount { send(id, position, 1) }
            }
        }
        close(ids)
        return Double(requestCount * stepCount) / time
    }
}
