/// The precision of a request's residual stream. arithmetic.md specifies the activation formats.
///
/// The stream is rounded after every layer, not only between stages, so the output does not depend
/// on how the layers are split. The raw value is what goes on the wire.
public enum ActivationFormat: UInt8, Sendable, CaseIterable {
    /// Activations stay in Float32, with no rounding between layers.
    case f32 = 0
    case bf16 = 1
    /// Activations are rounded to 8-bit integers in blocks of 32, each block with a bfloat16 scale.
    case q8 = 2

    /// The number of values that share one scale in the `q8` activation format.
    public static let blockSize = 32

    /// The activation format's name in command-line options and JSON.
    public var name: String {
        switch self {
        case .f32: "f32"
        case .bf16: "bf16"
        case .q8: "q8"
        }
    }

    public init?(name: String) {
        guard let format = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = format
    }

    /// The size in bytes of a hidden state of `numberCount` values when it is sent between stages.
    public func byteCount(of numberCount: Int) -> Int {
        switch self {
        case .f32: 4 * numberCount
        case .bf16: 2 * numberCount
        case .q8: numberCount + 2 * ((numberCount + Self.blockSize - 1) / Self.blockSize)
        }
    }
}
