public import Primitives

/// A list of token IDs on the wire: their number, and then each as a varint.
extension ByteReader {
    public mutating func readTokens(limit: Int) throws(WireError) -> [Int] {
        var tokens: [Int] = []
        for _ in 0..<(try readCount(limit: limit)) {
            tokens.append(try readCount(limit: Limits.vocabularyCount - 1))
        }
        return tokens
    }
}

extension ByteWriter {
    public mutating func write(tokens: [Int]) {
        writeVarint(tokens.count)
        for token in tokens { writeVarint(token) }
    }
}

/// Limits on the settings with which a node generates tokens for another.
extension Limits {
    /// The maximum number of stop tokens.
    public static let stopTokenCount = 128
    /// The maximum size of the sampling settings.
    public static let samplingByteCount = 8_192
    /// The maximum size of the stop strings and the grammar.
    public static let constraintByteCount = 128 * 1_024
}
