import Foundation
import Primitives
import Tensors

/// The non-scalar SIMD targets that this CPU supports. `LevelTests` reports the others as skipped.
let fastLevels = KernelLevel.allCases.filter { $0 != .scalar && $0.isSupported }

let scalar = Kernels(level: .scalar)

extension SeededRandom {
    /// Returns a value between -1 and 1, or occasionally one 100 times as large.
    mutating func number() -> Float {
        below(50) == 0 ? even() * 100 : even()
    }

    /// Returns a uniform value between -1 and 1.
    mutating func even() -> Float { Float(below(2_000_001) - 1_000_000) / 1_000_000 }

    mutating func numbers(_ count: Int) -> [Float] { (0..<count).map { _ in number() } }

    /// Returns a Float32 with a random finite bit pattern.
    mutating func anyFinite() -> Float {
        while true {
            let value = Float(bitPattern: UInt32(truncatingIfNeeded: next()))
            if value.isFinite { return value }
        }
    }
}

func buffer(_ numbers: [Float]) -> FloatBuffer {
    var buffer = FloatBuffer(count: numbers.count)
    buffer.write(numbers)
    return buffer
}

func bits(_ numbers: [Float]) -> [UInt32] { numbers.map(\.bitPattern) }

func matrix(_ halves: [UInt16], outputs: Int, inputs: Int) -> PanelMatrix {
    let panels = PanelMatrix.pack(rows: halves, outputCount: outputs, inputCount: inputs)
    return PanelMatrix(
        bytes: WeightBytes(copying: panels), byteOffset: 0, outputCount: outputs,
        inputCount: inputs)
}

func product(
    _ kernels: Kernels, _ weights: PanelMatrix, _ x: [Float], rows: Int,
    isTwoTerm: Bool = false, pool: some ParallelFor = SerialFor()
) -> [Float] {
    let input = buffer(x)
    var output = FloatBuffer(count: rows * weights.outputCount)
    var scratch = ProductScratch(
        rowCount: rows, inputCount: weights.inputCount,
        twoTermOutputCount: isTwoTerm ? weights.outputCount : nil)
    kernels.multiply(
        weights, by: input, rowCount: rows, into: &output, scratch: &scratch, pool: pool)
    return output.array()
}

func vector(_ numbers: [Float]) -> FloatVector {
    let bytes = numbers.flatMap { number in
        (0..<4).map { UInt8(truncatingIfNeeded: number.bitPattern >> (8 * $0)) }
    }
    return FloatVector(bytes: WeightBytes(copying: bytes), byteOffset: 0, count: numbers.count)
}

/// An executor that reports several threads and runs the parts in reverse order, which must not
/// affect results.
struct BackwardFor: ParallelFor {
    let threadCount: Int

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in (0..<partCount).reversed() { part(index) }
    }
}

/// Returns the error of a result in ulp, relative to a Float64 reference.
func ulps(_ value: Float, _ reference: Double) -> Double {
    let nearest = Float(reference)
    let unit = nearest.magnitude < .leastNormalMagnitude ? Float.leastNonzeroMagnitude : nearest.ulp
    return (Double(value) - reference).magnitude / Double(unit)
}

/// Creates a single-layer cache with all its pages allocated.
func makeCache(
    headCount: Int, headSize: Int, valueSize: Int? = nil, capacity: Int,
    pagePositionCount: Int = 64, format: CacheFormat = .f16
) -> KeyValueCache {
    let heads = CachedHeads(
        count: headCount, keySize: headSize, valueSize: valueSize ?? headSize, format: format)
    let layout = KeyValueLayout(layers: [heads], pagePositionCount: pagePositionCount)
    var cache = KeyValueCache(layout, capacity: capacity)
    while cache.pagedCount < cache.capacity { cache.addPage() }
    return cache
}

extension KeyValueCache {
    /// Writes and commits positions in a single-layer cache.
    mutating func append(
        keys: borrowing FloatBuffer, keyLayout: RowLayout, values: borrowing FloatBuffer,
        valueLayout: RowLayout, rowCount: Int
    ) {
        write(
            layer: 0, keys: keys, keyLayout: keyLayout, values: values, valueLayout: valueLayout,
            rowCount: rowCount, kernels: Kernels(level: .detected))
        advance(by: rowCount)
    }
}
