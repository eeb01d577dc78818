public import Pipelines
public import Platform
public import Primitives
public import Store
public import Tensors
public import Transformers
public import Wire

/// A range of a model's layers that runs in this process for one sequence, exactly as a stage of a
/// chain would run it.
public struct LocalStage: Sendable {
    private let engine: StageEngine
    private let model: ModelManifest
    private let layers: LayerRange
    private let imageValueCount: Int

    /// Loads a range of a model's layers from the store to run in this process. Throws if one of
    /// them is missing.
    public init(
        _ layers: LayerRange, of model: ModelManifest, in store: ModelStore, kernels: Kernels,
        pool: ThreadPool, cacheByteLimit: Int = Int(clamping: MachineMemory.byteCount / 2)
    ) throws {
        (self.model, self.layers) = (model, layers)
        engine = StageEngine(kernels: kernels, pool: pool, cacheByteLimit: cacheByteLimit)
        let pieces = try layers.range.map { try store.readPiece(model.piece(ofLayer: $0)) }
        let shape = try ModelShape(decoding: model.shape)
        imageValueCount = shape.imageValueCount
        _ = try engine.load(model.digest, shape: shape, layers: layers, pieces: pieces)
    }

    /// Allocates the KV cache of a new token sequence, discarding an earlier one with that number.
    ///
    /// - Parameter first: the sequence's first step, which shows whether it has image values.
    public func begin(
        _ sequence: UInt64 = 0, first: Step?, positionLimit: Int, precision: Precision,
        customer: CustomerID = .owner
    ) throws(StageRefusal) {
        end(sequence)
        let isWide = first.map { $0.rows.count > $0.rowCount * model.hiddenSize * 4 } ?? false
        try engine.open(
            request(sequence), model: model.digest, layers: layers,
            hiddenSize: model.hiddenSize + (isWide ? imageValueCount : 0),
            positionLimit: positionLimit, allowsPrefixCache: false, precision: precision,
            customer: customer)
    }

    /// Runs a step through the layers and returns its activations; nil if the step does not
    /// continue its token sequence or does not fit in memory.
    public func run(_ step: Step, in sequence: UInt64 = 0) -> [UInt8]? {
        var step = step
        step.request = request(sequence)
        return engine.run(step)?.output
    }

    /// Calls `body` with a token sequence's KV cache between steps; false if it has none.
    public func lendCache(of sequence: UInt64, to body: (RequestKVCache) -> Bool) -> Bool {
        engine.lendCache(of: request(sequence), to: body)
    }

    /// Frees the KV cache of a token sequence.
    public func end(_ sequence: UInt64) { engine.close(request(sequence)) }

    private func request(_ sequence: UInt64) -> RequestID {
        RequestID(entry: NodeID(.zero), number: sequence)
    }
}
