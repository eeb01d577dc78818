public import Pipelines
public import Platform
public import Primitives
public import Store
public import Tensors
import Transformers
public import Wire

/// A range of a model's layers that runs in this process for one sequence, exactly as a stage of a
/// chain would run it.
public struct LocalStage: Sendable {
    private static let request = RequestID(entry: NodeID(.zero), number: 0)

    private let engine: StageEngine
    private let model: ModelManifest
    private let layers: LayerRange

    /// Loads a range of a model's layers from the store to run in this process. Throws if one of
    /// them is missing.
    public init(
        _ layers: LayerRange, of model: ModelManifest, in store: ModelStore, kernels: Kernels,
        pool: ThreadPool
    ) throws {
        (self.model, self.layers) = (model, layers)
        engine = StageEngine(
            kernels: kernels, pool: pool, cacheByteLimit: Int(clamping: MachineMemory.byteCount / 2)
        )
        let pieces = try layers.range.map { try store.readPiece(model.piece(ofLayer: $0)) }
        _ = try engine.load(
            model.digest, shape: try ModelShape(decoding: model.shape), layers: layers,
            pieces: pieces)
    }

    /// Starts a new token sequence on locally run layers, discarding the previous sequence's KV
    /// cache.
    public func begin(positionLimit: Int, activations: ActivationFormat) throws(StageRefusal) {
        engine.close(Self.request)
        try engine.open(
            Self.request, model: model.digest, layers: layers, hiddenSize: model.hiddenSize,
            positionLimit: positionLimit, allowsPrefixCache: false, activations: activations)
    }

    /// Runs one step's tokens through the locally loaded layers and returns the output activations;
    /// nil if the step does not continue the sequence or does not fit in memory.
    public func run(_ step: Step) -> [UInt8]? {
        var step = step
        step.request = Self.request
        return engine.run(step)?.output
    }
}
