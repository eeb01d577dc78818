import JSON

/// A streaming converter from Python call arguments, such as `city="Rome", days=3, exact=True)`, to
/// JSON. It reads through the closing parenthesis.
struct PythonArguments: Hashable, Sendable {
    /// The called tool's parameter names, in order, used to give JSON keys to positional arguments.
    private let names: [String]
    /// The number of the tool call's arguments that the parser has encountered so far.
    private var count = 0
    /// The quote characters that opened the Python string being parsed. Empty outside strings.
    private var quote: [UInt8] = []
    /// The stack of unclosed brackets within the Python argument being parsed.
    private var open: [UInt8] = []
    private var needsName = true
    /// Whether the Python argument being parsed is a keyword argument. If so, the next one must be
    /// too.
    private var isNamed = false
    private var needsComma = false
    private(set) var isWhole = false

    init(names: [String]) { self.names = names }

    /// Converts streamed tool call arguments from Python syntax to JSON. Consumes as much of
    /// `buffer` as is unambiguous, up to the end of the arguments.
    mutating func read(_ buffer: inout [UInt8]) -> String {
        var json = ""
        while !isWhole, !buffer.isEmpty {
            let more = quote.isEmpty ? readOutside(&buffer) : readText(&buffer)
            guard let more else { break }
            json += more
        }
        return json
    }

    // MARK: outside strings (nil means that more input is needed)

    private mutating func readOutside(_ buffer: inout [UInt8]) -> String? {
        switch buffer[0] {
        case let byte where byte.isSpace: buffer.removeFirst()
        case UInt8(ascii: ","):
            buffer.removeFirst()
            needsComma = true
            needsName = open.isEmpty
        case UInt8(ascii: ":"):
            buffer.removeFirst()
            return ": "
        case UInt8(ascii: ")"), UInt8(ascii: "]"), UInt8(ascii: "}"):
            buffer.removeFirst()
            needsComma = false
            guard let bracket = open.popLast() else {
                isWhole = true
                return count == 0 ? "{}" : "}"
            }
            return bracket == UInt8(ascii: "{") ? "}" : "]"
        default:
            return open.isEmpty && needsName ? readName(&buffer) : readValue(&buffer)
        }
        return ""
    }

    private mutating func readName(_ buffer: inout [UInt8]) -> String? {
        var scanner = ToolScanner(buffer)
        guard let name = try? scanner.argumentName(among: names) else { return nil }
        isNamed = !name.isEmpty
        if isNamed { buffer.removeFirst(scanner.index) }
        defer { (count, needsName, needsComma) = (count + 1, false, false) }
        let known = count < names.count ? names[count] : "\(count)"
        return (count == 0 ? "{" : ", ") + JSONText.quoted(name.isEmpty ? known : name) + ": "
    }

    private mutating func readValue(_ buffer: inout [UInt8]) -> String? {
        let json: String
        switch buffer[0] {
        case UInt8(ascii: "\""), UInt8(ascii: "'"):
            // Three quotes open a long string, and two are an empty string.
            guard buffer.count > 2 || buffer.count == 2 && buffer[1] != buffer[0] else {
                return nil
            }
            let isLong = buffer.prefix(3).allSatisfy { $0 == buffer[0] }
            quote = Array(buffer.prefix(isLong ? 3 : 1))
            buffer.removeFirst(quote.count)
            json = "\""
        case UInt8(ascii: "("), UInt8(ascii: "["), UInt8(ascii: "{"):
            open.append(buffer.removeFirst())
            json = open.last == UInt8(ascii: "{") ? "{" : "["
        default:
            guard let end = buffer.firstIndex(where: { $0.isSpace || ",:)]}".utf8.contains($0) })
            else { return nil }
            let isName = buffer[end] == UInt8(ascii: ":")
            let word = String(decoding: buffer[..<end], as: UTF8.self)
            buffer.removeFirst(end)
            json = isName ? JSONText.quoted(word) : Self.json(word)
        }
        defer { needsComma = false }
        return (needsComma ? ", " : "") + json
    }

    private static func json(_ word: String) -> String {
        let value = word.withJSONWords
        return JSONValue(strictly: value) == nil ? JSONText.quoted(word) : value
    }

    // MARK: strings

    private mutating func readText(_ buffer: inout [UInt8]) -> String? {
        let backslash = UInt8(ascii: "\\")
        let end = buffer.firstIndex { $0 == quote[0] || $0 == backslash } ?? buffer.count
        if end > 0 { return ToolParameter.escaped(take(end, &buffer)) }
        if buffer[0] == backslash { return readEscape(&buffer) }
        guard let isEnd = endsText(buffer) else { return nil }
        guard isEnd else { return ToolParameter.escaped(take(1, &buffer)) }
        buffer.removeFirst(quote.count)
        quote = []
        return "\""
    }

    /// Whether the quote at the start of `buffer` closes a Python string in a tool call, or nil if
    /// more input is needed. Some models don't escape inner quotes, so this looks ahead.
    private func endsText(_ buffer: [UInt8]) -> Bool? {
        var scanner = ToolScanner(buffer)
        do throws(ToolScanner.Stop) {
            guard try scanner.skip(String(decoding: quote, as: UTF8.self)) else { return false }
            guard quote.count == 1 else { return true }
            scanner.skipSpace()
            let next = try scanner.next
            guard next == UInt8(ascii: ","), open.isEmpty, isNamed else {
                return ",:)]}".utf8.contains(next)
            }
            scanner.index += 1
            scanner.skipSpace()
            if try scanner.next == UInt8(ascii: ")") { return true }
            return try !scanner.argumentName(among: names).isEmpty
        } catch {
            return nil
        }
    }

    private func readEscape(_ buffer: inout [UInt8]) -> String? {
        let digitCounts: [UInt8: Int] = [
            UInt8(ascii: "x"): 2, UInt8(ascii: "u"): 4, UInt8(ascii: "U"): 8,
        ]
        guard buffer.count > 1 else { return nil }
        if let count = digitCounts[buffer[1]] {
            guard buffer.count >= 2 + count else { return nil }
            let digits = String(decoding: buffer[2..<2 + count], as: UTF8.self)
            if let value = UInt32(digits, radix: 16) {
                buffer.removeFirst(2 + count)
                // JSON has the same escape, including for surrogates.
                if count == 4 { return "\\u" + digits }
                return ToolParameter.escaped(Unicode.Scalar(value).map { String($0) } ?? "\u{FFFD}")
            }
        }
        let letters: [UInt8: String] = [
            UInt8(ascii: "n"): "\n", UInt8(ascii: "t"): "\t", UInt8(ascii: "r"): "\r",
            UInt8(ascii: "b"): "\u{8}", UInt8(ascii: "f"): "\u{C}", UInt8(ascii: "v"): "\u{B}",
            UInt8(ascii: "a"): "\u{7}", UInt8(ascii: "0"): "\0", UInt8(ascii: "\\"): "\\",
            UInt8(ascii: "\""): "\"", UInt8(ascii: "'"): "'", 0x0A: "",
        ]
        // Python keeps the backslash of an unknown escape.
        let text = letters[buffer[1]]
        buffer.removeFirst(text == nil ? 1 : 2)
        return ToolParameter.escaped(text ?? "\\")
    }

    private func take(_ count: Int, _ buffer: inout [UInt8]) -> String {
        defer { buffer.removeFirst(count) }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }
}

extension ToolScanner {
    /// Consumes the `name =` of a Python keyword argument and returns the name. Returns an empty
    /// string if the argument is positional. The names in `known` need not be identifiers.
    fileprivate mutating func argumentName(among known: [String]) throws(Stop) -> String {
        for name in known where !name.isEmpty {
            if try skip(name + "=") { return name }
        }
        let start = index
        while true {
            let byte = try next
            guard byte.isLetterOrDigit || byte >= 0x80 || "_-.$".utf8.contains(byte) else { break }
            index += 1
        }
        let name = String(decoding: bytes[start..<index], as: UTF8.self)
        skipSpace()
        guard try next == UInt8(ascii: "="), !name.isEmpty else {
            index = start
            return ""
        }
        index += 1
        return name
    }
}

extension JSONValue {
    /// This JSON value written as a Python literal, with `None`, `True` and `False`.
    var pythonText: String {
        switch self {
        case .null: "None"
        case .bool(let value): value ? "True" : "False"
        case .array(let values): "[" + values.map(\.pythonText).joined(separator: ", ") + "]"
        case .object(let object):
            "{"
                + zip(object.keys, object.values)
                .map { JSONText.quoted($0) + ": " + $1.pythonText }.joined(separator: ", ") + "}"
        case .integer, .number, .string: text
        }
    }
}
