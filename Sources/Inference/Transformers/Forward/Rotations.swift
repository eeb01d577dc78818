import Checkpoints
import Primitives
import Tensors

/// The rotary tables of a model: one for most, more where layers with a window turn by another base
/// or requests beyond the original context by other divisors.
struct Rotations: Sendable {
    private let plain: RotaryTable
    private let local: RotaryTable?
    private let long: RotaryTable?
    private let windowedLayers: [Bool]
    private let unrotatedLayers: [Bool]

    init(_ shape: ModelShape, positionCount: Int) {
        let rotation = shape.rotation
        // Heads in layers with a window may be narrower, and are rotated as a whole then.
        let localSize = shape.attention.windowedHeads?.size ?? shape.rotatedSize
        func table(_ frequencies: [Double], scale: Float) -> RotaryTable {
            RotaryTable(
                frequencies: frequencies, positions: positionCount, style: rotation.style,
                scale: Double(scale))
        }
        plain = table(Self.frequencies(shape, rotation.divisors), scale: rotation.scale)
        long =
            rotation.longDivisors.isEmpty
            ? nil : table(Self.frequencies(shape, rotation.longDivisors), scale: rotation.scale)
        local = rotation.localBase.map { base in
            table(
                RotaryTable.frequencies(headSize: localSize, base: Double(base)),
                scale: 1)
        }
        windowedLayers = shape.attention.windowedLayers
        unrotatedLayers = shape.attention.unrotatedLayers
    }

    /// Radians per position of each pair: base^(-2i / rotatedSize), divided by the pair's divisor.
    private static func frequencies(_ shape: ModelShape, _ divisors: [Float]) -> [Double] {
        let plain = RotaryTable.frequencies(
            headSize: shape.rotatedSize, base: Double(shape.rotation.base))
        guard !divisors.isEmpty else { return plain }
        return plain.indices.map { plain[$0] / Double(divisors[$0]) }
    }

    /// The table for a layer; nil where nothing turns. `isLong`: the request may go beyond the
    /// original context.
    func table(layer: Int, isLong: Bool) -> RotaryTable? {
        if !unrotatedLayers.isEmpty, unrotatedLayers[layer] { return nil }
        if let local, windowedLayers[layer] { return local }
        if let long, isLong { return long }
        return plain
    }
}

/// Which positions see each other, for each layer.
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
    /// What the query at a position is multiplied by.
    func factor(at position: Int) -> Float {
        let step = position / period
        guard step > 0 else { return 1 }
        return Float(1 + Double(weight) * ExactMath.logarithm(Double(1 + step)))
    }
}
