/// A cursor over the bytes of a tool call that may still be incomplete.
struct ToolScanner {
    /// The reason why parsing a tool call in a model's streaming output can't continue.
    enum Stop: Error {
        /// The tool call may be valid, but more model output is needed to parse it.
        case incomplete
        /// The model's output at this position is not a tool call.
        case mismatch
    }

    let bytes: [UInt8]
    var index = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    var next: UInt8 {
        get throws(Stop) {
            guard index < bytes.count else { throw .incomplete }
            return bytes[index]
        }
    }

    mutating func skipSpace() {
        while index < bytes.count, bytes[index].isSpace { index += 1 }
    }

    /// Advances the scanner past `text` if that comes next, and returns whether it did. Throws if
    /// the input ends before that is known.
    mutating func skip(_ text: String) throws(Stop) -> Bool {
        var place = index
        for byte in text.utf8 {
            guard place < bytes.count else { throw .incomplete }
            guard bytes[place] == byte else { return false }
            place += 1
        }
        index = place
        return true
    }

    mutating func expect(_ text: String) throws(Stop) {
        guard try skip(text) else { throw .mismatch }
    }

    /// Advances the scanner past the delimiter `end` and returns the text before it. Reports a
    /// mismatch if `end` is still missing after `limit` bytes.
    mutating func text(upTo end: String, limit: Int = .max) throws(Stop) -> String {
        let rest = bytes[index...]
        guard let range = rest.firstRange(of: Array(end.utf8)) else {
            throw rest.count > limit ? .mismatch : .incomplete
        }
        defer { index = range.upperBound }
        return String(decoding: bytes[index..<range.lowerBound], as: UTF8.self)
    }

    /// Consumes one JSON value and returns its raw bytes.
    mutating func value() throws(Stop) -> [UInt8] {
        let start = index
        var span = JSONSpan()
        while !span.isWhole {
            span.advance(try next)
            index += 1
        }
        return Array(bytes[start..<index])
    }
}

/// Finds the end of a JSON object, array or string, byte by byte.
struct JSONSpan: Hashable, Sendable {
    private var depth = 0
    private(set) var isInString = false
    private var isEscaped = false
    private(set) var isWhole = false

    /// Starts a scan for the end of a JSON value.
    ///
    /// - Parameter depth: the number of objects and arrays that are already open.
    init(depth: Int = 0) { self.depth = depth }

    /// Whether `bytes`, read as the start of a JSON value, end inside a string.
    static func endsInString(_ bytes: some Sequence<UInt8>) -> Bool {
        bytes.reduce(into: JSONSpan()) { $0.advance($1) }.isInString
    }

    mutating func advance(_ byte: UInt8) {
        if isInString {
            if isEscaped {
                isEscaped = false
            } else if byte == UInt8(ascii: "\\") {
                isEscaped = true
            } else if byte == UInt8(ascii: "\"") {
                isInString = false
            }
        } else {
            switch byte {
            case UInt8(ascii: "\""): isInString = true
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case UInt8(ascii: "}"), UInt8(ascii: "]"): depth -= 1
            default: break
            }
        }
        isWhole = depth <= 0 && !isInString
    }
}

extension UInt8 {
    /// Whether the byte is JSON whitespace.
    var isSpace: Bool { self == 0x20 || self == 0x0A || self == 0x0D || self == 0x09 }

    /// Whether the byte is an ASCII letter or digit.
    var isLetterOrDigit: Bool {
        (0x30...0x39).contains(self) || (0x41...0x5A).contains(self) || (0x61...0x7A).contains(self)
    }
}
