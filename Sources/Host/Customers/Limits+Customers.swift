public import Primitives

/// Limits on the customers of an API server.
extension Limits {
    /// The maximum number of customers in one data directory, including revoked ones.
    public static let customerCount = 10_000
    /// The maximum length of a customer's name in UTF-8.
    public static let customerNameByteCount = 128
    /// The maximum number of models that an API key can be restricted to.
    public static let keyModelCount = 64
    /// The most totals in one file of a usage journal. The next one starts another file.
    static let journalRowCount = 100_000
}
