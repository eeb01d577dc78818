public import Platform
import Primitives
public import Store
public import Tensors
import Transformers

/// Measures this computer's speed for a model whose weights are not here, by timing all-zero Llama
/// layers of a similar width and the same weight format.
public final class SpeedProbe {
    private let kernels: Kernels
    private let pool: ThreadPool
    /// The speeds measured so far, because quantizations of one model share weight formats.
    private var speeds: [Sample: ComputeSpeed] = [:]

    /// The weight format and width of the layers that a speed probe times.
    private struct Sample: Hashable {
        var format: WeightFormat
        var hiddenSize: Int
    }

    /// The most weights that a speed probe allocates, which is more than a CPU cache holds. On
    /// a small computer it takes less, or the node there would make room and offer less memory.
    private static let byteLimit = min(256 << 20, Int(clamping: MachineMemory.byteCount / 16))

    public init(kernels: Kernels, pool: ThreadPool) {
        self.kernels = kernels
        self.pool = pool
    }

    /// Measures how fast this computer runs layers like a model's, in about a second.
    public func speed(for outline: ModelOutline) throws -> ComputeSpeed {
        DebugBuild.warn()
        var byteCounts: [WeightFormat: Int] = [:]
        for section in outline.layouts.dropFirst().flatMap(\.sections) {
            guard let format = section.format.weightFormat else { continue }
            byteCounts[format, default: 0] += section.byteCount
        }
        let format =
            WeightFormat.allCases.max { byteCounts[$0] ?? 0 < byteCounts[$1] ?? 0 } ?? .float16
        let block = max(64, format.blockInputCount)
        var width = min(2_048, (outline.shape.hiddenSize + block - 1) / block * block)
        // A layer has about 11 square matrices' worth of weights, of up to two bytes.
        while width > block, 22 * width * width > Self.byteLimit { width -= block }
        let sample = Sample(format: format, hiddenSize: width)
        if let known = speeds[sample] { return known }
        let speed = try measure(sample, byteCount: byteCounts.values.reduce(0, +))
        speeds[sample] = speed
        return speed
    }

    /// Measures how many 4-bit weights this computer multiplies one token with in a second.
    public func weightsPerSecond() throws -> UInt64 {
        let (layers, shape, _) = try model(
            like: Sample(format: .q4K, hiddenSize: 2_048), byteCount: Self.byteLimit)
        let weightCount = shape.layerWork.reduce(0) { $0 + $1.weightCount }
        // Other programs can only slow a round down, so the fastest one counts.
        let end = SystemClock.now() + .milliseconds(500)
        var least = Double.infinity
        repeat {
            least = min(least, seconds(layers, shape, rowCount: 1, runCount: 5))
        } while SystemClock.now() < end
        return UInt64(Double(weightCount) / least)
    }

    private func model(like sample: Sample, byteCount: Int) throws -> (
        layers: [LayerWeights], shape: ModelShape, byteCount: Int
    ) {
        func shape(layerCount: Int) throws -> ModelShape {
            try ModelShape(
                .init(
                    architecture: .llama, layerCount: layerCount, hiddenSize: sample.hiddenSize,
                    vocabularySize: 256, contextLength: 2_048, norms: .init(epsilon: 1e-5),
                    attention: .init(
                        headCount: sample.hiddenSize / 64, keyValueHeadCount: 1, headSize: 64),
                    rotation: .init(base: 10_000), feedForward: .init(size: 3 * sample.hiddenSize)))
        }
        let formats = WeightFormats(all: sample.format)
        let single = PieceLayout.layer(0, of: try shape(layerCount: 1), formats: formats)
        let total = min(byteCount, Self.byteLimit)
        let whole = try shape(layerCount: min(64, max(1, total / single.byteCount)))
        let layers = try (0..<whole.layerCount).map { index in
            let layout = PieceLayout.layer(index, of: whole, formats: formats)
            let bytes = WeightBytes(byteCount: layout.byteCount) { (span: inout MutableRawSpan) in
                // Pages that were never written would all map to the same zero page.
                for offset in stride(from: 0, to: span.byteCount, by: 4_096) {
                    span.write([0], at: offset)
                }
                span.write(layout.header, at: 0)
            }
            return try LayerWeights(bytes, layer: index, shape: whole)
        }
        return (layers, whole, single.byteCount * layers.count)
    }

    private func measure(_ sample: Sample, byteCount: Int) throws -> ComputeSpeed {
        let (layers, whole, byteCount) = try model(like: sample, byteCount: byteCount)
        let batchSize = Limits.promptStepRowCount
        let cost = layers[0].cost(shape: whole)
        let multiplyCount = (cost.mixingWork + cost.outputWork) * layers.count * batchSize
        return ComputeSpeed(
            bytesPerSecond: Double(byteCount)
                / seconds(layers, whole, rowCount: 1, runCount: 9),
            multipliesPerSecond: Double(multiplyCount)
                / seconds(layers, whole, rowCount: batchSize, runCount: 7))
    }

    /// The median time of a forward pass of `rowCount` tokens through the layers.
    private func seconds(
        _ layers: [LayerWeights], _ shape: ModelShape, rowCount: Int, runCount: Int
    ) -> Double {
        let forward = Forward(shape: shape, kernels: kernels, positionCountMaximum: rowCount)
        var hidden = FloatBuffer(count: rowCount * shape.rowSize)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCount)
        var times: [Double] = []
        for _ in 0..<runCount {
            let cache = RequestKVCache(shape: shape, layers: shape.layers, capacity: rowCount)
            let start = SystemClock.now()
            forward.run(
                layers, hidden: &hidden, startPosition: 0, rowCount: rowCount, cache: cache,
                scratch: &scratch, pool: pool)
            times.append(SystemClock.now().since(start).seconds)
        }
        return max(times.sorted()[runCount / 2], 1e-9)
    }
}
