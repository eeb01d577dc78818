import Tensors

/// Precomputed constants: weights for norms that have no learned ones, and Gated DeltaNet's head
/// mapping.
struct NormConstants: Sendable {
    /// Gated DeltaNet L2-normalizes its queries and keys, then scales the queries by 1 /
    /// sqrt(headSize). An RMSNorm with these weights does both.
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
            var heads = Kernels.DeltaHeads(
                keyHeads: (0..<net.valueHeadCount).map { net.keyHead(ofValueHead: $0) },
                keyHeadCount: net.keyHeadCount, headSize: net.headSize)
            heads.decaysByChannel = net.decayBound != nil
            return heads
        }
        let sizes =
            shape.attention.normsValues || shape.attention.compressed != nil
                || shape.attention.relative != nil
            ? [shape.attention.headSize, shape.attention.windowedHeads?.size ?? 1] : []
        var ones: [Int: NormWeights] = [:]
        for size in sizes { ones[size] = Self.weights(1, count: size) }
        self.ones = ones
    }

    /// Returns all-ones weights, for a norm without a learned scale.
    func ones(_ count: Int) -> NormWeights? { ones[count] }

    func deltaHeads(_ net: ModelShape.Recurrence.DeltaNet) -> Kernels.DeltaHeads {
        guard let heads else { preconditionFailure("the model has no Gated DeltaNet layers") }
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
