import Primitives

/// A JSON syntax error and its position.
public struct JSONError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The offset of the first invalid byte in a JSON document.
    public var offset: Int
    public var expected: String
    public var found: String

    public var description: String { "expected \(expected) at byte \(offset), found \(found)." }
}

extension JSONValue {
    /// Parses a document that consists of exactly one value. Throws at the first byte that violates
    /// RFC 8259 or nests deeper than `Limits.nestingDepth`.
    ///
    /// The parser also accepts what editors and Python write: a byte order mark, UTF-16, and the
    /// numbers `NaN`, `Infinity` and `-Infinity`, which fail every range check. If a key occurs
    /// twice in an object, the last value wins, as in Python and JavaScript, unless
    /// `refusesRepeatedNames` is set.
    public init(parsing bytes: [UInt8], refusesRepeatedNames: Bool = false) throws(JSONError) {
        let (text, markByteCount) = try Self.utf8(bytes)
        var parser = JSONParser(
            bytes: text, offset: markByteCount, refusesRepeatedNames: refusesRepeatedNames)
        self = try parser.document()
    }

    /// Converts a JSON document to UTF-8 without a byte order mark, and also returns the length of
    /// the mark. Error offsets in a UTF-16 document refer to its UTF-8 form.
    private static func utf8(_ bytes: [UInt8]) throws(JSONError)
        -> (text: [UInt8], markByteCount: Int)
    {
        // A document starts with an ASCII character, and has no zero byte in UTF-8.
        let (encoding, markByteCount) = TextEncoding.detect(in: bytes, sampleByteCount: 2)
        let text = encoding.convertToUTF8(bytes[markByteCount...])
        if encoding == .utf8 { return (text, markByteCount) }
        guard String(validating: text, as: UTF8.self) != nil else {
            throw JSONError(
                offset: 0, expected: "a JSON text in UTF-8 or UTF-16",
                found: "another encoding")
        }
        return (text, 0)
    }
}

/// A recursive-descent parser for one JSON document.
private struct JSONParser {
    let bytes: [UInt8]
    /// The length of the byte order mark that was stripped from a JSON document, which is added to
    /// the positions in syntax errors.
    let offset: Int
    let refusesRepeatedNames: Bool
    var index = 0

    init(bytes: [UInt8], offset: Int, refusesRepeatedNames: Bool) {
        self.bytes = bytes
        self.offset = offset
        self.refusesRepeatedNames = refusesRepeatedNames
    }

    mutating func document() throws(JSONError) -> JSONValue {
        let value = try value(depth: 0)
        skipSpace()
        guard index == bytes.count else { throw wrong("the end of the JSON text") }
        return value
    }

    func wrong(_ expected: String, at place: Int? = nil) -> JSONError {
        let place = place ?? index
        var found = "the end of the text"
        if place < bytes.count {
            let byte = bytes[place]
            let isPrintable = byte > 32 && byte < 127
            found =
                isPrintable
                ? "'\(Character(Unicode.Scalar(byte)))'" : "the byte \(hexadecimal([byte]))"
        }
        return JSONError(offset: offset + place, expected: expected, found: found)
    }

    mutating func skipSpace() {
        while index < bytes.count {
            let byte = bytes[index]
            guard byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return }
            index += 1
        }
    }

    mutating func skip(_ byte: Unicode.Scalar) -> Bool {
        guard index < bytes.count, bytes[index] == UInt8(ascii: byte) else { return false }
        index += 1
        return true
    }

    mutating func value(depth: Int) throws(JSONError) -> JSONValue {
        skipSpace()
        guard depth < Limits.nestingDepth else {
            throw JSONError(
                offset: offset + index,
                expected: "at most \(Limits.nestingDepth) levels of nesting", found: "more")
        }
        guard index < bytes.count else { throw wrong("a JSON value") }
        switch bytes[index] {
        case UInt8(ascii: "{"): return .object(try object(depth: depth))
        case UInt8(ascii: "["): return .array(try array(depth: depth))
        case UInt8(ascii: "\""): return .string(try string())
        case UInt8(ascii: "t"): return try word("true", .bool(true))
        case UInt8(ascii: "f"): return try word("false", .bool(false))
        case UInt8(ascii: "n"): return try word("null", .null)
        case UInt8(ascii: "N"): return try word("NaN", .number(.nan))
        case UInt8(ascii: "I"): return try word("Infinity", .number(.infinity))
        default: return try number()
        }
    }

    mutating func word(_ text: String, _ value: JSONValue) throws(JSONError) -> JSONValue {
        for byte in text.utf8 {
            guard index < bytes.count, bytes[index] == byte else { throw wrong("'\(text)'") }
            index += 1
        }
        return value
    }

    mutating func object(depth: Int) throws(JSONError) -> JSONObject {
        var object = JSONObject()
        index += 1
        skipSpace()
        if skip("}") { return object }
        while true {
            skipSpace()
            let start = index
            let key = try string()
            guard !refusesRepeatedNames || object[key] == nil else {
                throw wrong("unique keys in an object", at: start)
            }
            skipSpace()
            guard skip(":") else { throw wrong("':'") }
            object.set(try value(depth: depth + 1), for: key)
            skipSpace()
            if skip("}") { return object }
            guard skip(",") else { throw wrong("',' or '}'") }
        }
    }

    mutating func array(depth: Int) throws(JSONError) -> [JSONValue] {
        var values: [JSONValue] = []
        index += 1
        skipSpace()
        if skip("]") { return values }
        while true {
            values.append(try value(depth: depth + 1))
            skipSpace()
            if skip("]") { return values }
            guard skip(",") else { throw wrong("',' or ']'") }
        }
    }

    mutating func string() throws(JSONError) -> String {
        let start = index
        guard skip("\"") else { throw wrong("'\"'") }
        // The decoded text up to the last escape. Most strings have no escapes.
        var before: [UInt8] = []
        while true {
            let first = index
            index = endOfPlainText(from: first)
            guard index < bytes.count else {
                throw wrong("the end of the string that starts at byte \(offset + start)")
            }
            let end = index
            if skip("\"") {
                guard !before.isEmpty else {
                    return try text(bytes.span.extracting(first..<end), from: start)
                }
                before += bytes[first..<end]
                return try text(before.span, from: start)
            }
            before += bytes[first..<end]
            guard skip("\\") else { throw wrong("control characters to be escaped") }
            try appendEscape(to: &before)
        }
    }

    /// Scans a JSON string literal, and returns the index of the next quotation mark, backslash or
    /// control character, or the end of the input.
    private func endOfPlainText(from start: Int) -> Int {
        let bytes = bytes.span
        var index = start
        while index < bytes.count, bytes[index] >= 0x20, bytes[index] != UInt8(ascii: "\""),
            bytes[index] != UInt8(ascii: "\\")
        {
            index += 1
        }
        return index
    }

    private func text(_ bytes: Span<UInt8>, from start: Int) throws(JSONError) -> String {
        guard let text = try? UTF8Span(validating: bytes) else {
            throw wrong("a string in UTF-8", at: start)
        }
        return String(copying: text)
    }

    mutating func appendEscape(to text: inout [UInt8]) throws(JSONError) {
        guard index < bytes.count else { throw wrong("an escape") }
        let byte = bytes[index]
        index += 1
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): text.append(byte)
        case UInt8(ascii: "b"): text.append(8)
        case UInt8(ascii: "f"): text.append(12)
        case UInt8(ascii: "n"): text.append(10)
        case UInt8(ascii: "r"): text.append(13)
        case UInt8(ascii: "t"): text.append(9)
        case UInt8(ascii: "u"):
            let start = index - 2
            var code = try fourDigits()
            if (0xD800..<0xDC00).contains(code), skip("\\"), skip("u") {
                let low = try fourDigits()
                guard (0xDC00..<0xE000).contains(low) else {
                    throw wrong("a complete surrogate pair", at: start)
                }
                code = 0x10000 + (code - 0xD800) << 10 + (low - 0xDC00)
            }
            guard let scalar = Unicode.Scalar(code) else {
                throw wrong("a complete surrogate pair", at: start)
            }
            if let bytes = UTF8.encode(scalar) { text += bytes }
        default: throw wrong("a valid JSON escape", at: index - 1)
        }
    }

    mutating func fourDigits() throws(JSONError) -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            let byte = index < bytes.count ? bytes[index] : 0
            switch byte {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): code = code << 4 | UInt32(byte & 15)
            case UInt8(ascii: "A")...UInt8(ascii: "F"), UInt8(ascii: "a")...UInt8(ascii: "f"):
                code = code << 4 | UInt32(byte & 15 + 9)
            default: throw wrong("a hexadecimal digit")
            }
            index += 1
        }
        return code
    }

    mutating func digits() throws(JSONError) {
        let start = index
        while index < bytes.count, (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(bytes[index]) {
            index += 1
        }
        guard index > start else { throw wrong(start == 0 ? "a JSON value" : "a digit") }
    }

    mutating func number() throws(JSONError) -> JSONValue {
        let start = index
        let isNegative = skip("-")
        let first = index
        if isNegative, first < bytes.count, bytes[first] == UInt8(ascii: "I") {
            return try word("Infinity", .number(-.infinity))
        }
        try digits()
        guard index == first + 1 || bytes[first] != UInt8(ascii: "0") else {
            throw wrong("a number without a leading zero", at: first)
        }
        var isWhole = true
        if skip(".") {
            isWhole = false
            try digits()
        }
        if skip("e") || skip("E") {
            isWhole = false
            if !skip("+") { _ = skip("-") }
            try digits()
        }
        // Up to 18 digits always fit in an Int64.
        if isWhole, index - first <= 18 {
            let value = bytes[first..<index].reduce(Int64(0)) { $0 * 10 + Int64($1 & 15) }
            return .integer(isNegative ? -value : value)
        }
        guard index - start <= 400 else { throw wrong("a number of at most 400 characters") }
        let text = String(decoding: bytes[start..<index], as: UTF8.self)
        if isWhole, let value = Int64(text) { return .integer(value) }
        guard let value = Double(text), value.isFinite else {
            throw wrong("a number within the range of Float64", at: start)
        }
        return .number(value)
    }
}
