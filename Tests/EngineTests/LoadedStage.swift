import Engine
import Pipelines
import Platform
import Primitives
import Tensors
import Testing
import Transformers

/// A test fixture: an engine loaded with a small model, and steps of random activations for it.
struct Stage {
    let shape: ModelShape
    let model = Digest(Bytes32(Array(repeating: 7, count: 32)))
    let engine: StageEngine
    let clock = TestClock()
    let layers: LayerRange
    let cacheByteLimit: Int
    /// The size of a page: 32 positions, 4 layers, 2 heads, and 16 + 32 Float16 values.
    static let pageByteCount = 32 * 4 * 2 * 48 * 2

    init(
        layers: LayerRange? = nil, cacheByteLimit: Int = 1 << 24, threadCount: Int = 1,
        keepTime: Interval = .zero, originalContextLength: Int = 0, contextLength: Int = 512,
        isRecurrent: Bool = false, group: (any TensorGroup)? = nil
    ) throws {
        var rotation = ModelShape.Rotation(base: 10_000)
        rotation.originalContextLength = originalContextLength
        if originalContextLength > 0 {
            rotation.longDivisors = [2, 2, 3, 3, 4, 4, 5, 5]
            rotation.divisors = rotation.longDivisors.map { _ in 1 }
        }
        var unchecked = UncheckedShape(
            architecture: .llama, layerCount: 4, hiddenSize: 64, vocabularySize: 100,
            contextLength: contextLength, norms: .init(epsilon: 1e-5),
            attention: .init(headCount: 4, keyValueHeadCount: 2, headSize: 16),
            rotation: rotation, feedForward: .init(size: 96))
        if isRecurrent {
            unchecked.recurrence = .init(
                rowCount: 4, layers: [true, false, true, true],
                deltaNet: .init(
                    keyHeadCount: 2, valueHeadCount: 4, headSize: 16, takesKeysInTurn: false))
        }
        let shape = try ModelShape(unchecked)
        self.shape = shape
        self.layers = layers ?? shape.layers
        self.cacheByteLimit = cacheByteLimit
        var kernels = Kernels(level: .detected)
        kernels.group = group
        engine = StageEngine(
            kernels: kernels, pool: try ThreadPool(threadCount: threadCount),
            cacheByteLimit: cacheByteLimit, keepTime: keepTime, clock: clock.now)
        let pieces = shape.layers.range.map { layer in
            WeightBytes(copying: RandomModel.piece(layer + 1, shape: shape, seed: 3))
        }
        let time = try engine.load(model, shape: shape, layers: shape.layers, pieces: pieces)
        #expect(time > 0)
    }

    /// Opens a request and returns whether its entry has cached pages. Memory up to
    /// `resumePosition` is reserved immediately.
    @discardableResult
    func open(
        _ id: RequestID, positionLimit: Int = 200, resumePosition: Int = 0,
        allowsPrefixCache: Bool = true
    ) throws -> Bool {
        try engine.open(
            id, model: model, layers: layers, hiddenSize: shape.hiddenSize,
            positionLimit: positionLimit, resumePosition: resumePosition,
            allowsPrefixCache: allowsPrefixCache)
    }

    /// A step for the positions in `range`, with the activations of `source` or the request's own.
    func step(_ id: RequestID, rowsOf source: RequestID? = nil, _ range: Range<Int>) -> Step {
        step(id, range) { _ in source ?? id }
    }

    /// A step whose activations come from the request that `source` names for each position.
    func step(_ id: RequestID, _ range: Range<Int>, rowsOf source: (Int) -> RequestID) -> Step {
        var rows = FloatBuffer(count: range.count * shape.hiddenSize)
        for (row, position) in range.enumerated() {
            var random = SeededRandom(seed: source(position).number << 32 | UInt64(position))
            for column in 0..<shape.hiddenSize {
                rows[row * shape.hiddenSize + column] = Float(random.below(1_000)) / 500 - 1
            }
        }
        return Step(
            request: id, index: 0, position: range.lowerBound, rowCount: range.count,
            rows: rows.littleEndianBytes(numberCount: rows.count))
    }

    func run(_ id: RequestID, _ range: Range<Int>) throws -> [UInt8] {
        try #require(engine.run(step(id, range))?.output)
    }
}

/// A request ID for the given entry.
func request(_ number: UInt64, entry: UInt8 = 1) -> RequestID {
    RequestID(entry: NodeID(Bytes32(Array(repeating: entry, count: 32))), number: number)
}
