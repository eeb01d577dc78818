import JSON

/// Turns the arguments of Gemma's calls into JSON, as they come:
/// `{city:<|"|>Rome<|"|>,days:3}`. What is JSON already stays as it is.
struct GemmaArguments: Hashable, Sendable {
    private enum Place: Hashable, Sendable {
        case outside
        /// In a text between Gemma's marks.
        case text
        /// In a text of JSON, perhaps behind a backslash.
        case string(isEscaped: Bool)
    }

    private static let mark = Array("<|\"|>".utf8)

    private var place = Place.outside
    private var depth = 0
    private(set) var isWhole = false

    /// Takes what can be told from the buffer, up to the end of the arguments.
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
        if buffer[0] == UInt8(ascii: "<") {
            guard buffer.count >= Self.mark.count else { return "" }
            place = .text
            buffer.removeFirst(Self.mark.count)
            return "\""
        }
        switch buffer[0] {
        case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
        case UInt8(ascii: "}"), UInt8(ascii: "]"): depth -= 1
        case UInt8(ascii: ","), UInt8(ascii: ":"), 0x20, 0x0A, 0x0D, 0x09: break
        default: return readWord(&buffer)
        }
        isWhole = depth == 0
        return take(1, &buffer)
    }

    /// Up to the mark that ends it, or as far as it can't be part of that.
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

    /// A name, a number, or a text without marks.
    private func readWord(_ buffer: inout [UInt8]) -> String {
        guard let end = buffer.firstIndex(where: { ",:{}[]".utf8.contains($0) }) else { return "" }
        let isName = buffer[end] == UInt8(ascii: ":")
        let word = take(end, &buffer).trimmed
        let isValue = !isName && (try? JSONValue(parsing: Array(word.utf8))) != nil
        return isValue ? word : JSONText.quoted(word)
    }

    private func scalarByteCount(of byte: UInt8) -> Int {
        byte < 0xC0 ? 1 : byte < 0xE0 ? 2 : byte < 0xF0 ? 3 : 4
    }

    private func take(_ count: Int, _ buffer: inout [UInt8]) -> String {
        defer { buffer.removeFirst(min(count, buffer.count)) }
        return String(decoding: buffer.prefix(count), as: UTF8.self)
    }
}
