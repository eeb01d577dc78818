import Primitives

/// Serializes strings, numbers and values as JSON.
public enum JSONText {
    /// Returns `text` as a quoted string with RFC 8259 escapes.
    public static func quoted(_ text: String) -> String { quoted(text, isOneLine: false) }

    /// Returns `text` as a quoted string. `isOneLine` also escapes Unicode line separators, which
    /// JSON allows but Python clients treat as line breaks in a stream.
    static func quoted(_ text: String, isOneLine: Bool) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case "\n": result += "\\n"
            case "\r": result += "\\r"
            case "\t": result += "\\t"
            case "\u{0}"..."\u{1F}", "\u{7F}":
                let digits = String(scalar.value, radix: 16)
                result += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            case "\u{85}" where isOneLine: result += "\\u0085"
            case "\u{2028}" where isOneLine: result += "\\u2028"
            case "\u{2029}" where isOneLine: result += "\\u2029"
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }

    /// Formats a number as the shortest JSON text that round-trips, or as `null` if it is not
    /// finite.
    public static func number(_ value: some BinaryFloatingPoint & CustomStringConvertible) -> String
    {
        value.isFinite ? value.description : "null"
    }

    /// Serializes a JSON value on one line. `isSpaced` adds a space after commas and colons, as
    /// Python does, because most JSON in models' training data looks like that.
    public static func of(_ value: JSONValue, isSpaced: Bool = false) -> String {
        let (comma, colon) = isSpaced ? (", ", ": ") : (",", ":")
        func text(_ value: JSONValue) -> String { of(value, isSpaced: isSpaced) }
        return switch value {
        case .null: "null"
        case .bool(let value): value ? "true" : "false"
        case .integer(let value): String(value)
        case .number(let value): number(value)
        case .string(let text): quoted(text)
        case .array(let values): "[" + values.map(text).joined(separator: comma) + "]"
        case .object(let object):
            "{"
                + zip(object.keys, object.values).map { quoted($0) + colon + text($1) }
                .joined(separator: comma) + "}"
        }
    }
}

/// Builds a single-line JSON object whose fields appear in insertion order.
public struct JSONLine {
    private var fields: [String] = []

    public init() {}

    public mutating func add(_ name: String, _ value: String) {
        add(name, raw: JSONText.quoted(value, isOneLine: true))
    }
    public mutating func add(_ name: String, _ value: Int) { add(name, raw: String(value)) }
    public mutating func add(_ name: String, _ value: Bool) {
        add(name, raw: value ? "true" : "false")
    }
    public mutating func add(_ name: String, _ value: Double) { add(name, raw: decimal(value, 3)) }
    public mutating func add(_ name: String, _ values: [Int]) {
        add(name, raw: "[" + values.map(String.init).joined(separator: ",") + "]")
    }
    public mutating func add(_ name: String, _ values: [String]) {
        add(
            name,
            raw: "[" + values.map { JSONText.quoted($0, isOneLine: true) }.joined(separator: ",")
                + "]")
    }
    public mutating func add(_ name: String, _ values: [Float]) {
        add(name, raw: "[" + values.map { JSONText.number($0) }.joined(separator: ",") + "]")
    }
    public mutating func add(_ name: String, _ objects: [JSONLine]) {
        add(name, raw: "[" + objects.map(\.text).joined(separator: ",") + "]")
    }
    public mutating func add(_ name: String, _ object: JSONLine) { add(name, raw: object.text) }
    public mutating func add(_ name: String, raw: String) {
        fields.append(JSONText.quoted(name) + ":" + raw)
    }

    public var text: String { "{" + fields.joined(separator: ",") + "}" }
}
