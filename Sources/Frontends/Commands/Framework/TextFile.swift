import Glibc
import JSON
import Primitives
import Runtime

/// Text as people save it, read part by part: UTF-8 or UTF-16, with or without a mark before it.
/// What comes out is UTF-8 without a mark.
struct TextReader {
    private enum Encoding: Sendable {
        case utf8
        case utf16(isHighFirst: Bool)
    }

    /// Nil until the first bytes have told it.
    private var encoding: Encoding?
    /// Bytes that the next part completes.
    private var pending: [UInt8] = []

    /// Whether what came was UTF-16.
    var isUTF16: Bool { if case .utf16? = encoding { true } else { false } }

    mutating func read(_ part: [UInt8]) -> [UInt8] { take(part, isAtEnd: false) }

    /// What was left over at the end.
    mutating func finish() -> [UInt8] { take([], isAtEnd: true) }

    private mutating func take(_ part: [UInt8], isAtEnd: Bool) -> [UInt8] {
        var bytes = pending.isEmpty ? part : pending + part
        pending = []
        if encoding == nil {
            guard
                isAtEnd
                    || !Self.marks.contains(where: { mark in
                        bytes.count < mark.bytes.count && mark.bytes.starts(with: bytes)
                    })
            else {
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
        // The second half of a character may come with the next part.
        let isHalf = units.last.map { UTF16.isLeadSurrogate($0) } ?? false
        if isHalf, !isAtEnd { units.removeLast() }
        if !isAtEnd { pending = Array(bytes[(2 * units.count)...]) }
        return Array(String(decoding: units, as: UTF16.self).utf8)
    }

    /// Nearly every text begins with a letter or sign of ASCII, whose other byte is zero in UTF-16.
    private static func unmarkedEncoding(of bytes: [UInt8]) -> Encoding {
        guard bytes.count > 1, (bytes[0] == 0) != (bytes[1] == 0) else { return .utf8 }
        return .utf16(isHighFirst: bytes[0] == 0)
    }

    private static let marks: [(bytes: [UInt8], encoding: Encoding)] = [
        ([0xEF, 0xBB, 0xBF], .utf8), ([0xFF, 0xFE], .utf16(isHighFirst: false)),
        ([0xFE, 0xFF], .utf16(isHighFirst: true)),
    ]
}

/// Whole texts that people bring. Where one can't be read, the error says what to mend, and where.
enum TextFile {
    /// The text of a file; `-` is the standard input.
    static func read(_ path: String) throws -> String {
        let limit = Limits.textFileByteCount
        guard path == "-" else { return try text(FileBytes.read(path, limit: limit), of: path) }
        guard let bytes = Console.readBytes(limit: limit) else {
            throw CommandError("The standard input has more than 64 MiB.")
        }
        return try text(bytes, of: "The standard input")
    }

    /// The JSON of a file; `-` is the standard input.
    static func json(_ path: String) throws -> JSONValue {
        try json(Array(read(path).utf8), of: path == "-" ? "The standard input" : path)
    }

    /// - Parameter name: begins the sentence of an error.
    static func text(_ bytes: [UInt8], of name: String) throws(CommandError) -> String {
        var reader = TextReader()
        let bytes = reader.read(bytes) + reader.finish()
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw CommandError(
                "\(name) is not in UTF-8 (line \(wrongLine(of: bytes))): save it in UTF-8.")
        }
        // Other encodings of wide characters, and programs.
        guard 4 * bytes.count(where: { $0 == 0 }) <= bytes.count else {
            throw CommandError("\(name) is no text: save it in UTF-8.")
        }
        return text
    }

    /// The same of JSON.
    static func json(_ bytes: [UInt8], of name: String) throws(CommandError) -> JSONValue {
        let text = Array(try text(bytes, of: name).utf8)
        do throws(JSONError) { return try JSONValue(parsing: text) } catch {
            let before = text[..<min(error.offset, text.count)]
            let start = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
            let line = before.count { $0 == UInt8(ascii: "\n") } + 1
            let column = String(decoding: before[start...], as: UTF8.self).count + 1
            throw CommandError(
                "\(name) is not JSON. Line \(line), character \(column): "
                    + reason(for: error, in: text) + ".")
        }
    }

    /// What is wrong with a text that is nearly JSON, as a clause.
    static func reason(for error: JSONError, in text: [UInt8]) -> String {
        let rest = text.dropFirst(error.offset)
        let before = text.prefix(error.offset).last { ![0x20, 0x09, 0x0A, 0x0D].contains($0) }
        if text.allSatisfy({ [0x20, 0x09, 0x0A, 0x0D].contains($0) }) { return "it is empty" }
        if rest.isEmpty { return "it ends before it is complete" }
        if ["//", "/*", "#"].contains(where: { rest.starts(with: $0.utf8) }) {
            return "JSON has no comments, so take this one out"
        }
        if before == UInt8(ascii: ","), ["]", "}"].contains(where: { rest.starts(with: $0.utf8) }) {
            return "the comma before it is one too many"
        }
        if ["'", "\u{201C}", "\u{201D}", "\u{201E}", "\u{2018}", "\u{2019}"].contains(where: {
            rest.starts(with: $0.utf8)
        }) {
            return "texts and names stand between straight double quotation marks: \"like this\""
        }
        if error.expected == "'\"'" { return "a name stands between double quotation marks" }
        if rest.first == UInt8(ascii: "\n"), error.expected.contains("control character") {
            return "a text has no end in this line (a line end within a text is written \\n)"
        }
        return "expected \(error.expected), found \(error.found)"
    }

    /// The line, counted from 1, of the first byte that is not UTF-8.
    static func wrongLine(of bytes: [UInt8]) -> Int {
        var (rest, decoder, line) = (bytes.makeIterator(), UTF8(), 1)
        while case .scalarValue(let scalar) = decoder.decode(&rest) {
            if scalar == "\n" { line += 1 }
        }
        return line
    }
}
