/// Formats and parses amounts of work and money exactly, without floating-point arithmetic.
public enum Figures {
    /// Formats work that is counted in thousandths of a unit as units, such as `12.500`.
    public static func units(_ milliunits: Int128) -> String { text(milliunits, scale: 1_000) }

    /// Formats money that is counted in millionths of its currency, such as `-0.250000`.
    public static func money(_ micros: Int128) -> String { text(micros, scale: 1_000_000) }

    /// Parses an amount such as `0.02` into millionths. Returns nil rather than round it.
    public static func micros(of text: String) -> UInt64? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let fraction = (parts.count == 2 ? parts[1] : "") + "000000"
        guard parts.count <= 2, text.contains(where: \.isNumber),
            parts.joined().allSatisfy(\.isNumber), fraction.dropFirst(6).allSatisfy({ $0 == "0" })
        else { return nil }
        return UInt64(parts[0] + fraction.prefix(6))
    }

    private static func text(_ value: Int128, scale: UInt128) -> String {
        let (whole, rest) = value.magnitude.quotientAndRemainder(dividingBy: scale)
        return (value < 0 ? "-" : "") + "\(whole)." + String(scale + rest).dropFirst()
    }
}
