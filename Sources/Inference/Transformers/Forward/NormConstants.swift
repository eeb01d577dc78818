import Tensors

/// Weights for norms that have learnt none, and what a delta net's heads are read with.
struct NormConstants: Sendable {
    /// Queries and keys of a delta net get length 1, queries then 1 / sqrt(headSize) of it: a root
    /// mean square norm with these weights.
    let queries: NormWeights?
    let keys: NormWeights?
    let lengthEpsilon: Float
    private let ones: [Int: NormWeights]
    private let heads: Kernels.DeltaHeads?

    init(_ shape: ModelShape) {
        let net = shape.recurrence?.deltaNet
        let size = net?.headSize ?? 1
        queries = net.map { _ in Self.weights(1 / Float(size), count: size) }
        keys = net.map { _ in Self.weights(1 / Float(size).squareRoot(), count: size) }
        lengthEpsilon = 1e-6 / Float(size)
        heads = net.map { net in
            Kernels.DeltaHeads(
                keyHeads: (0..<net.valueHeadCount).map { net.keyHead(ofValueHead: $0) },
                keyHeadCount: net.keyHeadCount, headSize: net.headSize)
        }
        let sizes =
            shape.attention.normsValues
            ? [shape.attention.headSize, shape.attention.windowedHeads?.size ?? 1] : []
        var ones: [Int: NormWeights] = [:]
        for size in sizes { ones[size] = Self.weights(1, count: size) }
        self.ones = ones
    }

    /// Leaves numbers as the norm makes them.
    func ones(_ count: Int) -> NormWeights? { ones[count] }

    func deltaHeads(_ net: ModelShape.Recurrence.DeltaNet) -> Kernels.DeltaHeads {
        guard let heads else { preconditionFailure("made with the shape") }
        return heads
    }

    static func weights(_ number: Float, count: Int) -> NormWeights {
        let bytes = (0..<count).flatMap { _ in
            (0..<4).map { UInt8(truncatingIfNeeded: number.bitPattern >> (8 * $0)) }
        }
        return NormWeights(
            weight: FloatVector(bytes: WeightBytes(copying: bytes), byteOffset: 0, count: count),
            bias: nil)
    }
}
