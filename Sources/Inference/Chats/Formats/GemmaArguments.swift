import JSON

/// A streaming converter from Gemma's tool arguments, such as `{city:<|"|>Rome<|"|>,days:3}`, to
/// JSON. Input that is already JSON passes through.
struct GemmaArguments: Hashable, Sendable {
    /// The state of the lexer for Gemma's tool arguments: outside a string, or inside one of two
    /// kinds.
    private enum Place: Hashable, Sendable {
        case outside
        /// The lexer is inside a string delimited by Gemma's quote token, `<|"|>`.
        case text
        /// The lexer is inside a JSON string. `isEscaped` is true directly after a backslash.
        case string(isEscaped: Bool)
    }

    private static let mark = Array("<|\"|>".utf8)

    private var place = Place.outside
    /// The stack of unclosed brackets in the Gemma tool arguments being parsed.
    private var open: [UInt8] = []
    /// Whether an object's key comes next in the Gemma tool arguments being parsed.
    private var needsKey = false
    private(set) var isWhole = false

    /// Converts streamed tool call arguments from Gemma's notation to JSON. Consumes as much of
    /// `buffer` as is unambiguous, up to the end of the arguments.
    mutating func read(_ buffer: inout [UInt8]) -> String {
        var json = ""
        while !isWhole, !buffer.isEmpty {
            let count = buffer.count
            json += step(&buffer)
            guard buffer.count < count else { break }
        }
        return json
    }

    private mutating func step(_ buffer: inout [UInt8]) -> String {
        switch place {
        case .text: return readText(&buffer)
        case .string(let isEscaped):
            let byte = buffer[0]
            let isEnd = byte == UInt8(ascii: "\"") && !isEscaped
            let isBackslash = byte == UInt8(ascii: "\\") && !isEscaped
            place = isEnd ? .outside : .string(isEscaped: isBackslash)
            return take(scalarByteCount(of: byte), &buffer)
        case .outside: break
        }
        if buffer[0] == UInt8(ascii: "\"") {
            place = .string(isEscaped: false)
            return take(1, &buffer)
        }
        if buffer.starts(with: Self.mark) {
            place = .text
            buffer.removeFirst(Self.mark.count)
            return "\""
        }
        guard !Self.mark.starts(with: buffer) else { return "" }
        switch buffer[0] {
        case UInt8(ascii: "{"), UInt8(ascii: "["):
            open.append(buffer[0])
            needsKey = buffer[0] == UInt8(ascii: "{")
        case UInt8(ascii: "}"), UInt8(ascii: "]"): _ = open.popLast()
        case UInt8(ascii: ","): needsKey = open.last == UInt8(ascii: "{")
        case UInt8(ascii: ":"): needsKey = false
        case 0x20, 0x0A, 0x0D, 0x09: break
        default: return readWord(&buffer)
        }
        isWhole = open.isEmpty
        return take(1, &buffer)
    }

    /// Converts a string in Gemma's tool arguments to JSON, up to its closing quote token. A
    /// partially received token stays in `buffer`.
    private mutating func readText(_ buffer: inout [UInt8]) -> String {
        guard let end = buffer.firstRange(of: Self.mark) else {
            let count = buffer.count - buffer.heldCount(of: Self.mark)
            return ToolParameter.escaped(take(count, &buffer))
        }
        place = .outside
        let text = ToolParameter.escaped(take(end.lowerBound, &buffer))
        buffer.removeFirst(Self.mark.count)
        return text + "\""
    }

    /// Converts an unquoted word in Gemma's tool arguments to JSON: a key, a number or a string.
    private func readWord(_ buffer: inout [UInt8]) -> String {
        let ends = needsKey ? ":}" : ",:{}[]"
        guard let end = buffer.firstIndex(where: ends.utf8.contains) else { return "" }
        let isName = buffer[end] == UInt8(ascii: ":")
        let word = take(end, &buffer).trimmed
        let value = word.withJSONWords
        return isName || JSONValue(strictly: value) == nil ? JSONText.quoted(word) : value
    }

    private func scalarByteCount(of byte: UInt8) -> Int {
        byte < 0xC0 ? 1 : byte < 0xE0 ? 2 : byte < 0xF0 ? 3 : 4
    }

    private func take(_ count: Int, _ buffer: inout [UInt8]) -> String {
        defer { buffer.removeFirst(min(count, buffer.count)) }
        return String(decoding: buffer.prefix(count), as: UTF8.self)
    }
}
