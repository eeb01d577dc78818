/// The smallest amount of a currency that a bank transfers.
struct Coin {
    /// The currencies whose smallest coin is a whole unit (ISO 4217). Others are paid in
    /// hundredths.
    private static let wholeCurrencies: Set = [
        "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "VND", "VUV",
        "XAF", "XOF", "XPF",
    ]

    private let isWhole: Bool

    init(of currency: String) { isWhole = Self.wholeCurrencies.contains(currency) }

    /// The coin's value in millionths of the currency.
    var micros: Int128 { isWhole ? 1_000_000 : 10_000 }

    /// Formats millionths as the nearest number of coins, such as `12.50`. Halves round outward.
    func text(_ amount: Int128) -> String {
        let rounded = (amount + amount.signum() * micros / 2) / micros * micros
        return String(Figures.money(rounded).dropLast(isWhole ? 7 : 4))
    }
}
