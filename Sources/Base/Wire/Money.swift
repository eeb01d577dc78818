/// An exact amount of money for work, in units of 10^-15 of a currency. Sums are rounded only once,
/// when they are shown or paid.
public struct Money: Hashable, Sendable, CustomStringConvertible {
    private(set) var femtos: UInt128 = 0

    public init() {}

    /// The amount for work in thousandths of a unit, at a price or payout of a fleet's rate.
    public init(milliunits: UInt64, rate: UInt64) { femtos = UInt128(milliunits) * UInt128(rate) }

    /// The amount for some tokens, at a price for a million.
    public init(tokenCount: Int, price: UInt64) {
        femtos = 1_000 * UInt128(tokenCount) * UInt128(price)
    }

    public init(micros: UInt64) { femtos = UInt128(micros) * 1_000_000_000 }

    /// An amount of money as a decimal number with six places, rounded like `micros`.
    public var description: String {
        "\(micros / 1_000_000)." + String(1_000_000 + micros % 1_000_000).dropFirst()
    }

    /// A price or payout in millionths, without the zeros after its second decimal place.
    public static func text(ofRate micros: UInt64) -> String {
        var text = Money(micros: micros).description
        for _ in 0..<4 where text.hasSuffix("0") { text.removeLast() }
        return text
    }

    public static func += (sum: inout Money, other: Money) {
        sum.femtos = min(sum.femtos, .max - other.femtos) + other.femtos
    }
}
