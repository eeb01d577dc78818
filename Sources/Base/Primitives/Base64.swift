/// Converts between bytes and base64 text (RFC 4648).
public enum Base64 {
    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let (ignored, invalid): (UInt8, UInt8) = (64, 65)

    /// The value of each byte as a digit of standard or URL-safe base64.
    private static let digits: [UInt8] = {
        var digits = [UInt8](repeating: invalid, count: 256)
        for (value, byte) in alphabet.enumerated() { digits[Int(byte)] = UInt8(value) }
        for (value, byte) in zip(62..., "-_".utf8) { digits[Int(byte)] = UInt8(value) }
        for byte in "= \t\r\n".utf8 { digits[Int(byte)] = ignored }
        return digits
    }()

    /// Encodes bytes in the standard alphabet, with padding.
    public static func text(of bytes: [UInt8]) -> String {
        String(decoding: encoded(bytes), as: UTF8.self)
    }

    private static func encoded(_ bytes: [UInt8]) -> [UInt8] {
        var text: [UInt8] = []
        text.reserveCapacity(bytes.count / 3 * 4 + 4)
        for start in stride(from: 0, to: bytes.count, by: 3) {
            let part = bytes[start..<min(start + 3, bytes.count)]
            let word = part.reduce(0) { $0 << 8 | Int($1) } << (8 * (3 - part.count))
            for place in 0..<4 {
                text.append(place <= part.count ? alphabet[word >> (18 - 6 * place) & 63] : 0x3D)
            }
        }
        return text
    }

    /// Decodes base64 only in the form that `text(of:)` writes. Returns nil for anything else.
    public static func bytes(ofCanonical text: String) -> [UInt8]? {
        let text = Array(text.utf8)
        guard let bytes = bytes(of: text[...]), encoded(bytes) == text else { return nil }
        return bytes
    }

    /// Decodes base64 as clients send it: in either alphabet, with or without padding, line breaks
    /// and percent-encoding. Returns nil if it contains any other character.
    public static func bytes(of text: ArraySlice<UInt8>) -> [UInt8]? {
        let digits = digits
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count / 4 * 3 + 2)
        var (word, bitCount, index) = (0, 0, text.startIndex)
        while index < text.endIndex {
            var byte = text[index]
            index += 1
            if byte == UInt8(ascii: "%") {
                let code = String(decoding: text[index...].prefix(2), as: UTF8.self)
                guard let escaped = UInt8(code, radix: 16) else { return nil }
                (byte, index) = (escaped, index + 2)
            }
            let digit = digits[Int(byte)]
            guard digit < ignored else {
                guard digit == ignored else { return nil }
                // Some clients encode a file in chunks, and pad each of them.
                if byte == UInt8(ascii: "=") { bitCount = 0 }
                continue
            }
            (word, bitCount) = (word << 6 | Int(digit), bitCount + 6)
            guard bitCount >= 8 else { continue }
            bitCount -= 8
            bytes.append(UInt8(truncatingIfNeeded: word >> bitCount))
        }
        return bytes
    }
}
