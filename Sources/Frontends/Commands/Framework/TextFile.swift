import Glibc
import JSON
import Platform
import Primitives

/// An incremental decoder for text files. It accepts UTF-8 or UTF-16, with or without a byte order
/// mark (BOM), and produces UTF-8 without a BOM.
struct TextReader {
    /// The text encodings that can be detected in a user's input file: UTF-8, and UTF-16 in either
    /// byte order.
    private enum Encoding: Sendable {
        case utf8
        case utf16(isHighFirst: Bool)
    }

    /// The input file's text encoding; nil until it is detected from the first bytes.
    private var encoding: Encoding?
    /// The bytes of an incomplete character or byte order mark at the end of the last input chunk,
    /// which the next chunk will complete.
    private var pending: [UInt8] = []

    /// Whether the text being decoded was detected as UTF-16.
    var isUTF16: Bool { if case .utf16? = encoding { true } else { false } }

    mutating func read(_ part: [UInt8]) -> [UInt8] { take(part, isAtEnd: false) }

    /// Ends the decoding of a text file, and returns as UTF-8 any bytes that were held back as
    /// incomplete.
    mutating func finish() -> [UInt8] { take([], isAtEnd: true) }

    private mutating func take(_ part: [UInt8], isAtEnd: Bool) -> [UInt8] {
        var bytes = pending.isEmpty ? part : pending + part
        pending = []
        if encoding == nil {
            guard isAtEnd || !Self.isTooShortToTell(bytes) else {
                pending = bytes
                return []
            }
            let mark = Self.marks.first { bytes.starts(with: $0.bytes) }
            encoding = mark?.encoding ?? Self.unmarkedEncoding(of: bytes)
            bytes.removeFirst(mark?.bytes.count ?? 0)
        }
        guard case .utf16(let isHighFirst)? = encoding else { return bytes }
        var units = stride(from: 0, to: bytes.count - 1, by: 2).map { index in
            let (first, second) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
            return isHighFirst ? first << 8 | second : second << 8 | first
        }
        // The second half of a surrogate pair may arrive in the next chunk.
        let isHalf = units.last.map { UTF16.isLeadSurrogate($0) } ?? false
        if isHalf, !isAtEnd { units.removeLast() }
        if !isAtEnd { pending = Array(bytes[(2 * units.count)...]) }
        return Array(String(decoding: units, as: UTF16.self).utf8)
    }

    /// How many bytes at the start of a text without a byte order mark decide its encoding.
    private static let sampleByteCount = 32

    /// Whether the first bytes of a text leave its encoding open: they are part of a byte order
    /// mark, or a few characters that look like UTF-16.
    private static func isTooShortToTell(_ bytes: [UInt8]) -> Bool {
        marks.contains { bytes.count < $0.bytes.count && $0.bytes.starts(with: bytes) }
            || (2..<sampleByteCount).contains(bytes.count) && hasAlternatingZeros(bytes[...])
    }

    /// Whether exactly every second byte is zero, as in ASCII text that was saved as UTF-16.
    private static func hasAlternatingZeros(_ bytes: ArraySlice<UInt8>) -> Bool {
        zip(bytes, bytes.dropFirst()).allSatisfy { ($0 == 0) != ($1 == 0) }
    }

    /// Guesses the encoding of text that has no byte order mark. Almost all text starts with an
    /// ASCII character, which has one zero byte in UTF-16. UTF-8 can contain a zero byte too, so
    /// the zeros must go on alternating, or the start must be unreadable as UTF-8.
    private static func unmarkedEncoding(of bytes: [UInt8]) -> Encoding {
        guard bytes.count > 1, (bytes[0] == 0) != (bytes[1] == 0) else { return .utf8 }
        let sample = bytes.prefix(sampleByteCount)
        // The sample may end in the middle of a character.
        let scalars = String(decoding: sample, as: UTF8.self).unicodeScalars
        let isUnreadable =
            scalars.dropLast().contains("\u{FFFD}")
            || sample.contains { (1...8).contains($0) || (0x0E...0x1A).contains($0) }
        let isUTF16 = isUnreadable || hasAlternatingZeros(sample) && sample.count % 2 == 0
        return isUTF16 ? .utf16(isHighFirst: bytes[0] == 0) : .utf8
    }

    private static let marks: [(bytes: [UInt8], encoding: Encoding)] = [
        ([0xEF, 0xBB, 0xBF], .utf8), ([0xFF, 0xFE], .utf16(isHighFirst: false)),
        ([0xFE, 0xFF], .utf16(isHighFirst: true)),
    ]
}

/// Reads the user's text and JSON files. Errors say where the problem is and how to fix it.
enum TextFile {
    /// Reads a text file; `-` means standard input.
    static func read(_ path: String) throws -> String {
        let limit = Limits.textFileByteCount
        guard path == "-" else { return try text(FileBytes.read(path, limit: limit), of: path) }
        guard let bytes = Console.readBytes(limit: limit) else {
            throw CommandError("Standard input exceeds the limit of 64 MiB.")
        }
        return try text(bytes, of: "Standard input")
    }

    /// Reads a JSON file; `-` means standard input.
    static func json(_ path: String) throws -> JSONValue {
        try json(Array(read(path).utf8), of: path == "-" ? "Standard input" : path)
    }

    /// Decodes a file's bytes as UTF-8 or UTF-16 text. Throws a message for the user if they are
    /// not valid text.
    ///
    /// - Parameter name: The subject that starts an error message.
    static func text(_ bytes: [UInt8], of name: String) throws(CommandError) -> String {
        var reader = TextReader()
        let bytes = reader.read(bytes) + reader.finish()
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw CommandError(
                "\(name) is not valid UTF-8 (line \(wrongLine(of: bytes))). Save it as UTF-8.")
        }
        // Many zero bytes indicate another wide encoding or a binary file.
        guard 4 * bytes.count(where: { $0 == 0 }) <= bytes.count else {
            throw CommandError("\(name) does not look like text. Save it as UTF-8.")
        }
        return text
    }

    /// Decodes a file's bytes as UTF-8 or UTF-16 and parses them as JSON. A syntax error names its
    /// line and column.
    static func json(_ bytes: [UInt8], of name: String) throws(CommandError) -> JSONValue {
        let text = Array(try text(bytes, of: name).utf8)
        do throws(JSONError) { return try JSONValue(parsing: text) } catch {
            let before = text[..<min(error.offset, text.count)]
            let start = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
            let line = before.count { $0 == UInt8(ascii: "\n") } + 1
            let column = String(decoding: before[start...], as: UTF8.self).count + 1
            throw CommandError(
                "\(name) is not valid JSON. Line \(line), column \(column): "
                    + reason(for: error, in: text) + ".")
        }
    }

    /// Explains a JSON syntax error as a clause, with specific hints for common mistakes.
    static func reason(for error: JSONError, in text: [UInt8]) -> String {
        let rest = text.dropFirst(error.offset)
        let before = text.prefix(error.offset).last { ![0x20, 0x09, 0x0A, 0x0D].contains($0) }
        if text.allSatisfy({ [0x20, 0x09, 0x0A, 0x0D].contains($0) }) { return "it is empty" }
        if rest.isEmpty { return "unexpected end of input" }
        if ["//", "/*", "#"].contains(where: { rest.starts(with: $0.utf8) }) {
            return "JSON does not allow comments"
        }
        if before == UInt8(ascii: ","), ["]", "}"].contains(where: { rest.starts(with: $0.utf8) }) {
            return "JSON does not allow trailing commas"
        }
        if ["'", "\u{201C}", "\u{201D}", "\u{201E}", "\u{2018}", "\u{2019}"].contains(where: {
            rest.starts(with: $0.utf8)
        }) {
            return "strings and keys need straight double quotes, \"like this\""
        }
        if error.expected == "'\"'" { return "keys need double quotes" }
        if rest.first == UInt8(ascii: "\n"), error.expected.contains("control character") {
            return "unterminated string (write a newline inside a string as \\n)"
        }
        return "expected \(error.expected), found \(error.found)"
    }

    /// The 1-based line number of the first invalid UTF-8 byte.
    static func wrongLine(of bytes: [UInt8]) -> Int {
        var (rest, decoder, line) = (bytes.makeIterator(), UTF8(), 1)
        while case .scalarValue(let scalar) = decoder.decode(&rest) {
            if scalar == "\n" { line += 1 }
        }
        return line
    }
}
