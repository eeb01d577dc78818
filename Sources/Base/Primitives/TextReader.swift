/// An incremental decoder for text files. It accepts UTF-8 or UTF-16, with or without a byte order
/// mark (BOM), and produces UTF-8 without a BOM.
public struct TextReader: Sendable {
    /// How many bytes at the start of a text without a byte order mark decide its encoding.
    private static let sampleByteCount = 32

    /// The text's encoding; nil until it is detected from the first bytes.
    private var encoding: TextEncoding?
    /// The bytes of an incomplete character or byte order mark at the end of the last input chunk,
    /// which the next chunk will complete.
    private var pending: [UInt8] = []

    public init() {}

    /// Whether the text being decoded was detected as UTF-16.
    public var isUTF16: Bool { if case .utf16? = encoding { true } else { false } }

    public mutating func read(_ part: [UInt8]) -> [UInt8] { take(part, isAtEnd: false) }

    /// Ends the decoding of a text file, and returns as UTF-8 any bytes that were held back as
    /// incomplete.
    public mutating func finish() -> [UInt8] { take([], isAtEnd: true) }

    private mutating func take(_ part: [UInt8], isAtEnd: Bool) -> [UInt8] {
        var bytes = pending.isEmpty ? part : pending + part
        pending = []
        if encoding == nil {
            guard isAtEnd || !Self.isTooShortToTell(bytes) else {
                pending = bytes
                return []
            }
            let found = TextEncoding.detect(in: bytes, sampleByteCount: Self.sampleByteCount)
            encoding = found.encoding
            bytes.removeFirst(found.markByteCount)
        }
        guard let encoding, case .utf16(let isHighFirst) = encoding else { return bytes }
        var end = bytes.count - bytes.count % 2
        if !isAtEnd {
            // The second half of a surrogate pair may arrive in the next chunk.
            if end > 0, UTF16.isLeadSurrogate(UInt16(bytes[isHighFirst ? end - 2 : end - 1]) << 8) {
                end -= 2
            }
            pending = Array(bytes[end...])
        }
        return encoding.convertToUTF8(bytes[..<end], replacement: Array("\u{FFFD}".utf8))
    }

    /// Whether the first bytes of a text leave its encoding open: they are part of a byte order
    /// mark, or a few characters that look like UTF-16.
    private static func isTooShortToTell(_ bytes: [UInt8]) -> Bool {
        TextEncoding.all.contains { bytes.count < $0.mark.count && $0.mark.starts(with: bytes) }
            || (2..<sampleByteCount).contains(bytes.count)
                && TextEncoding.hasAlternatingZeros(bytes[...])
    }
}
