/// The encodings that are detected in text: UTF-8, and UTF-16 in either byte order.
public enum TextEncoding: Hashable, Sendable {
    case utf8
    case utf16(isHighFirst: Bool)

    /// The byte order mark (BOM) with which a text in this encoding may start.
    public var mark: [UInt8] {
        switch self {
        case .utf8: [0xEF, 0xBB, 0xBF]
        case .utf16(isHighFirst: true): [0xFE, 0xFF]
        case .utf16(isHighFirst: false): [0xFF, 0xFE]
        }
    }

    static let all: [TextEncoding] = [.utf8, .utf16(isHighFirst: false), .utf16(isHighFirst: true)]

    /// Detects a text's encoding, and returns it with the length of the byte order mark, if any.
    ///
    /// Almost all text starts with an ASCII character, which has one zero byte in UTF-16. UTF-8 can
    /// contain a zero byte too, so the zeros must go on alternating, or the start must be
    /// unreadable as UTF-8.
    ///
    /// - Parameter sampleByteCount: how many bytes decide if there is no mark. Fewer suit a format
    ///   in which zero bytes are unlikely, and more suit arbitrary text.
    public static func detect(in bytes: [UInt8], sampleByteCount: Int)
        -> (encoding: TextEncoding, markByteCount: Int)
    {
        if let marked = all.first(where: { bytes.starts(with: $0.mark) }) {
            return (marked, marked.mark.count)
        }
        guard bytes.count > 1, (bytes[0] == 0) != (bytes[1] == 0) else { return (.utf8, 0) }
        let sample = bytes.prefix(sampleByteCount)
        // The sample may end in the middle of a character.
        let scalars = String(decoding: sample, as: UTF8.self).unicodeScalars
        let isUnreadable =
            scalars.dropLast().contains("\u{FFFD}")
            || sample.contains { (1...8).contains($0) || (0x0E...0x1A).contains($0) }
        let isUTF16 = isUnreadable || hasAlternatingZeros(sample) && sample.count % 2 == 0
        return (isUTF16 ? .utf16(isHighFirst: bytes[0] == 0) : .utf8, 0)
    }

    /// Whether exactly every second byte is zero, as in ASCII text that was saved as UTF-16.
    static func hasAlternatingZeros(_ bytes: ArraySlice<UInt8>) -> Bool {
        zip(bytes, bytes.dropFirst()).allSatisfy { ($0 == 0) != ($1 == 0) }
    }

    /// Converts text in this encoding to UTF-8. Text that already is UTF-8 is not validated.
    ///
    /// - Parameter replacement: stands for an unpaired surrogate or an odd last byte. The default
    ///   is invalid UTF-8, so that invalid text stays invalid.
    public func convertToUTF8(_ bytes: ArraySlice<UInt8>, replacement: [UInt8] = [0xFF]) -> [UInt8]
    {
        guard case .utf16(let isHighFirst) = self else { return Array(bytes) }
        var units = stride(from: bytes.startIndex, to: bytes.endIndex - 1, by: 2).lazy.map {
            index in
            let (first, second) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
            return isHighFirst ? first << 8 | second : second << 8 | first
        }.makeIterator()
        var (decoder, text) = (UTF16(), [UInt8]())
        text.reserveCapacity(bytes.count / 2)
        while true {
            switch decoder.decode(&units) {
            case .scalarValue(let scalar): UTF8.encode(scalar) { text.append($0) }
            case .error: text += replacement
            case .emptyInput: return bytes.count % 2 == 0 ? text : text + replacement
            }
        }
    }
}
