/// Formats amounts of work and money exactly, without floating-point arithmetic.
public enum Figures {
    /// Formats work that is counted in thousandths of a unit as units, such as `12.500`.
    public static func units(_ milliunits: Int128) -> String { text(milliunits, scale: 1_000) }

    /// Formats money that is counted in millionths of its currency, such as `-0.250000`.
    public static func money(_ micros: Int128) -> String { text(micros, scale: 1_000_000) }

    private static func text(_ value: Int128, scale: UInt128) -> String {
        let (whole, rest) = value.magnitude.quotientAndRemainder(dividingBy: scale)
        return (value < 0 ? "-" : "") + "\(whole)." + String(scale + rest).dropFirst()
    }
}
