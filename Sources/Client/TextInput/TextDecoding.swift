import Glibc
import JSON
import Platform
import Primitives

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
