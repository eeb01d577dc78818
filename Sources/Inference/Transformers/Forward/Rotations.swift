import Checkpoints
import Primitives
import Tensors

/// A model's RoPE tables. Most models need only one. Additional tables cover sliding-window layers
/// with their own base, and long requests, which use LongRoPE's long factors.
struct Rotations: Sendable {
    private let plain: RotaryTable?
    private let local: RotaryTable?
    private let long: RotaryTable?
    private let windowedLayers: [Bool]
    private let unrotatedLayers: [Bool]

    /// - Parameter first: the position that each table's first entry is for.
    init(_ shape: ModelShape, first: Int = 0, positionCount: Int) {
        let rotation = shape.rotation
        // Sliding-window layers may have smaller heads, in which case RoPE covers the whole head.
        let localSize = shape.attention.windowedHeads?.size ?? shape.rotatedSize
        func table(_ frequencies: [Double], scale: Float) -> RotaryTable {
            RotaryTable(
                frequencies: frequencies, first: first, positions: positionCount,
                style: rotation.style,
                scale: Double(scale))
        }
        plain =
            shape.rotatedSize == 0
            ? nil : table(Self.frequencies(shape, rotation.divisors), scale: rotation.scale)
        long =
            rotation.longDivisors.isEmpty
            ? nil : table(Self.frequencies(shape, rotation.longDivisors), scale: rotation.scale)
        local = rotation.localBase.map { base in
            table(
                RotaryTable.frequencies(headSize: localSize, base: Double(base)),
                scale: 1)
        }
        windowedLayers =
            shape.attention.compressed?.groupSizes.map { $0 == 0 } ?? shape.attention.windowedLayers
        unrotatedLayers = shape.attention.unrotatedLayers
    }

    /// Returns the RoPE frequency of each dimension pair i, in radians per position: base^(-2i /
    /// rotatedSize), divided by the pair's scaling divisor.
    private static func frequencies(_ shape: ModelShape, _ divisors: [Float]) -> [Double] {
        let plain = RotaryTable.frequencies(
            headSize: shape.rotatedSize, base: Double(shape.rotation.base))
        guard !divisors.isEmpty else { return plain }
        return plain.indices.map { plain[$0] / Double(divisors[$0]) }
    }

    /// Returns a layer's RoPE table, or nil if the layer has no RoPE. `isLong` means that the
    /// request may exceed the context length before RoPE scaling.
    func table(layer: Int, isLong: Bool) -> RotaryTable? {
        if !unrotatedLayers.isEmpty, unrotatedLayers[layer] { return nil }
        if let local, !windowedLayers.isEmpty, windowedLayers[layer] { return local }
        if let long, isLong { return long }
        return plain
    }
}

/// The attention mask, scale and soft cap of each layer.
struct AttentionRules: Sendable {
    private let plain: AttentionRule
    private let windowed: AttentionRule
    private let windowedLayers: [Bool]

    init(_ shape: ModelShape) {
        let attention = shape.attention
        // Rounded once from Float64.
        let usual = Float(1 / Double(attention.headSize).squareRoot())
        plain = AttentionRule(
            scale: attention.scale ?? usual, cap: attention.softCap, seesAll: shape.isEncoder)
        var windowed = plain
        windowed.window = attention.window
        self.windowed = windowed
        windowedLayers = attention.windowedLayers
    }

    func rule(layer: Int) -> AttentionRule {
        !windowedLayers.isEmpty && windowedLayers[layer] ? windowed : plain
    }
}

extension ModelShape.Attention.Growth {
    /// Returns the factor that scales the attention query at `position`. It grows logarithmically
    /// with the position.
    func factor(at position: Int) -> Float {
        let step = position / period
        guard step > 0 else { return 1 }
        return Float(1 + Double(weight) * ExactMath.logarithm(Double(1 + step)))
    }
}
