public import JSON
public import Platform
import Primitives

/// Decodes the user's text and JSON files. Errors say where the problem is and how to fix it.
public enum TextDecoding {
    /// Decodes a file's bytes as UTF-8 or UTF-16 text. Throws a message for the user if they are
    /// not valid text.
    ///
    /// - Parameter name: The subject that starts an error message.
    public static func text(_ bytes: [UInt8], of name: String) throws(DataError) -> String {
        var reader = TextReader()
        let bytes = reader.read(bytes) + reader.finish()
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw DataError(
                "\(name) is not valid UTF-8 (line \(wrongLine(of: bytes))). Save it as UTF-8.")
        }
        // Many zero bytes indicate another wide encoding or a binary file.
        guard 4 * bytes.count(where: { $0 == 0 }) <= bytes.count else {
            throw DataError("\(name) does not look like text. Save it as UTF-8.")
        }
        return text
    }

    /// Decodes a file's bytes as UTF-8 or UTF-16 and parses them as JSON. A syntax error names its
    /// line and column.
    public static func json(_ bytes: [UInt8], of name: String) throws(DataError) -> JSONValue {
        let text = Array(try text(bytes, of: name).utf8)
        do throws(JSONError) { return try JSONValue(parsing: text) } catch {
            let before = text[..<min(error.offset, text.count)]
            let start = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
            let line = before.count { $0 == UInt8(ascii: "\n") } + 1
            let column = String(decoding: before[start...], as: UTF8.self).count + 1
            throw DataError(
                "\(name) is not valid JSON. Line \(line), column \(column): "
                    + reason(for: error, in: text) + ".")
        }
    }

    /// Explains a JSON syntax error as a clause, with specific hints for common mistakes.
    public static func reason(for error: JSONError, in text: [UInt8]) -> String {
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
    private static func wrongLine(of bytes: [UInt8]) -> Int {
        var (rest, decoder, line) = (bytes.makeIterator(), UTF8(), 1)
        while case .scalarValue(let scalar) = decoder.decode(&rest) {
            if scalar == "\n" { line += 1 }
        }
        return line
    }
}
