/// The format of a request's cached keys and values. arithmetic.md specifies both.
public enum CacheFormat: UInt8, Sendable, CaseIterable {
    case f16 = 0
    /// 8-bit integers with Float16 scales, which attention multiplies as integers.
    case q8 = 1

    /// The format's name in command-line options and JSON.
    public var name: String { self == .f16 ? "f16" : "q8" }

    public init?(name: String) {
        guard let format = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = format
    }
}

/// The roundings that a request chooses. They change its output, so every stage applies the same
/// ones, and everything that vouches for a result or reuses one names them.
public struct Precision: RawRepresentable, Hashable, Sendable {
    public var activations: ActivationFormat
    public var cache: CacheFormat

    public static let full = Precision()

    public init(activations: ActivationFormat = .f32, cache: CacheFormat = .f16) {
        (self.activations, self.cache) = (activations, cache)
    }

    public init?(rawValue: UInt8) {
        guard let activations = ActivationFormat(rawValue: rawValue & 3),
            let cache = CacheFormat(rawValue: rawValue >> 2)
        else { return nil }
        self.init(activations: activations, cache: cache)
    }

    /// The precision byte of the protocol.
    public var rawValue: UInt8 { activations.rawValue | cache.rawValue << 2 }
}
