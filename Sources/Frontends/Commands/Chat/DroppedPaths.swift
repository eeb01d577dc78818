/// Reads file paths as terminals insert them when files are dropped or pasted.
public enum DroppedPaths {
    /// Splits text into paths at unquoted whitespace. Quotes and backslashes are removed as a shell
    /// would, and `file://` URLs are decoded.
    public static func paths(in text: String) -> [String] {
        var (words, word): ([String], String) = ([], "")
        var quote: Character?
        var rest = text[...]
        while let character = rest.popFirst() {
            if character == quote {
                quote = nil
            } else if character == "\\", quote != "'", let next = rest.popFirst() {
                word.append(next)
            } else if quote == nil, character == "'" || character == "\"" {
                quote = character
            } else if quote == nil, character.isASCII, character.isWhitespace {
                words.append(exchange(&word, with: ""))
            } else {
                word.append(character)
            }
        }
        return (words + [word]).filter { !$0.isEmpty }.map(withoutScheme)
    }

    private static func withoutScheme(_ word: String) -> String {
        guard word.hasPrefix("file://") else { return word }
        // The path starts after the host name, which is usually empty.
        var rest = Array(word.utf8.dropFirst(7)).drop { $0 != UInt8(ascii: "/") }
        var bytes: [UInt8] = []
        while let byte = rest.popFirst() {
            let code = String(decoding: rest.prefix(2), as: UTF8.self)
            let escaped = byte == UInt8(ascii: "%") ? UInt8(code, radix: 16) : nil
            if escaped != nil { rest = rest.dropFirst(2) }
            bytes.append(escaped ?? byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
