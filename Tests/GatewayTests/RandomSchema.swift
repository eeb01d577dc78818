import JSON
import Primitives

/// A JSON value whose numbers keep their digits, as a model would write it in a tool call.
indirect enum SpelledValue: Sendable {
    /// A JSON number, Boolean or null, as its exact text.
    case word(String)
    case string(String)
    case array([SpelledValue])
    case object([(name: String, value: SpelledValue)])

    var members: [(name: String, value: SpelledValue)] {
        if case .object(let members) = self { members } else { [] }
    }

    var json: String { text() }

    /// Writes a value in a JSON-like notation, given how that notation spells its parts.
    func text(
        comma: String = ", ", word: (String) -> String = { $0 },
        string: (String) -> String = JSONText.quoted,
        key: (String) -> String = { JSONText.quoted($0) + ": " }
    ) -> String {
        func text(_ value: SpelledValue) -> String {
            value.text(comma: comma, word: word, string: string, key: key)
        }
        return switch self {
        case .word(let spelling): word(spelling)
        case .string(let value): string(value)
        case .array(let values): "[" + values.map(text).joined(separator: comma) + "]"
        case .object(let members):
            "{" + members.map { key($0.name) + text($0.value) }.joined(separator: comma) + "}"
        }
    }

    /// Parses JSON with each number turned into a string of its digits, so that equal results have
    /// equal digits.
    static func exactly(_ json: String) throws -> JSONValue {
        var bytes: [UInt8] = []
        var (isInString, isEscaped, isInNumber) = (false, false, false)
        for byte in json.utf8 {
            let isNumber =
                !isInString && (isInNumber ? "0123456789+-.eE" : "0123456789-").utf8.contains(byte)
            if isNumber != isInNumber { bytes += (isNumber ? "\"#" : "\"").utf8 }
            isInNumber = isNumber
            if byte == UInt8(ascii: "\""), !isEscaped { isInString.toggle() }
            isEscaped = byte == UInt8(ascii: "\\") && !isEscaped
            bytes.append(byte)
        }
        return try JSONValue(parsing: bytes, refusesRepeatedNames: true)
    }
}

/// A random JSON Schema, and a generator of random values that are valid for it.
struct RandomSchema {
    var text: String
    var value: (inout SeededRandom) -> SpelledValue
    /// The names of an object schema's listed properties, and of the required ones.
    var names: [String] = []
    var required: [String] = []

    /// The definitions that the references in a random JSON Schema point to.
    private static let definitions =
        #""$defs": {"text": {"type": "string"}, "id": {"type": "integer"}}, "#

    private static let fragments = [
        "a", "two words", " ", "  ", "\n", "\n\n", "\r\n", "\t", "\"", "'", "'''", "\\", "\\n", ",",
        ":", "=", ")", "{", "}", "[", "]", "<", ">", "&amp;", "é", "e\u{301}", "日本", "\u{1F600}",
        "\u{2028}", "\u{1}", "12", "null", "True", "\", b=\"", "```", "<b>", "</job>",
    ]

    /// A random JSON Schema for a tool's arguments, whose strings contain `delimiters`.
    static func arguments(_ random: inout SeededRandom, delimiters: [String]) -> RandomSchema {
        var schema = object(&random, depth: 0, delimiters)
        schema.text = "{" + definitions + schema.text.dropFirst()
        return schema
    }

    private static func object(
        _ random: inout SeededRandom, depth: Int, _ delimiters: [String]
    ) -> RandomSchema {
        let all = ["a", "ab", "abc", "name", "arguments", "file-path", "größe", "two words", "x_1"]
        let names = Array(random.shuffled(all).prefix(1 + random.below(depth == 0 ? 6 : 3)))
        let schemas = names.map { _ in any(&random, depth: depth + 1, delimiters) }
        let required = names.filter { _ in random.below(2) == 0 }
        let other = random.below(4) == 0 ? any(&random, depth: 2, delimiters) : nil
        let properties = zip(names, schemas).map { "\"\($0)\": \($1.text)" }
        let text = """
            {"type": "object", "properties": {\(properties.joined(separator: ", "))}, \
            "required": \(required), "additionalProperties": \(other?.text ?? "false")}
            """
        var schema = RandomSchema(text: text) { random in
            var members: [(name: String, value: SpelledValue)] = []
            for (name, schema) in zip(names, schemas)
            where required.contains(name) || random.below(3) > 0 {
                members.append((name, schema.value(&random)))
            }
            for name in ["abcd", "nam", "é.x-y"] where random.below(2) == 0 {
                if let other { members.append((name, other.value(&random))) }
            }
            return .object(random.shuffled(members))
        }
        (schema.names, schema.required) = (names, required)
        return schema
    }

    private static func any(
        _ random: inout SeededRandom, depth: Int, _ delimiters: [String]
    ) -> RandomSchema {
        switch random.below(depth < 3 ? 12 : 9) {
        case 0..<4: return string(&random, delimiters)
        case 4..<7: return number(&random)
        case 7: return choice(&random)
        case 8: return union(string(&random, delimiters), number(&random), &random)
        case 9: return object(&random, depth: depth, delimiters)
        case 10:
            return union(
                string(&random, delimiters), object(&random, depth: 2, delimiters), &random)
        default:
            let item = any(&random, depth: depth + 1, delimiters)
            return RandomSchema(text: #"{"type": "array", "items": \#(item.text)}"#) { random in
                .array((0..<random.below(4)).map { _ in item.value(&random) })
            }
        }
    }

    /// A random union of a string schema, another schema and null. Its strings start with a letter,
    /// because text between tags that spells another allowed value is read as that value.
    private static func union(
        _ string: RandomSchema, _ other: RandomSchema, _ random: inout SeededRandom
    ) -> RandomSchema {
        let listed = #"{"anyOf": [\#(string.text), \#(other.text), {"type": "null"}]}"#
        return RandomSchema(text: random.below(6) == 0 ? "{}" : listed) { random in
            guard random.below(2) == 0, case .string(let text) = string.value(&random) else {
                return random.below(3) == 0 ? .word("null") : other.value(&random)
            }
            return .string("a" + text)
        }
    }

    private static func string(_ random: inout SeededRandom, _ delimiters: [String]) -> RandomSchema
    {
        func text(_ random: inout SeededRandom) -> String {
            (0..<random.below(6)).map { _ in
                random.pick(random.below(3) == 0 ? delimiters : fragments)
            }.joined()
        }
        switch random.below(12) {
        case 0:
            return RandomSchema(text: #"{"type": "string", "minLength": 1, "maxLength": 300}"#) {
                .string(text(&$0).replacing("\u{1}", with: "") + "z")
            }
        case 1:
            return RandomSchema(text: #"{"type": "string", "pattern": "^[a-z]*\\d+$"}"#) {
                .string($0.digits(30))
            }
        default:
            let schema = random.pick([#"{"type": "string"}"#, ##"{"$ref": "#/$defs/text"}"##])
            return RandomSchema(text: schema) { .string(text(&$0)) }
        }
    }

    private static func number(_ random: inout SeededRandom) -> RandomSchema {
        let kinds: [(schema: String, values: (inout SeededRandom) -> [String])] = [
            (#"{"type": "integer"}"#, { [$0.digits(78), "-" + $0.digits(25), "0"] }),
            (##"{"$ref": "#/$defs/id"}"##, { [$0.digits(25), "18446744073709551615"] }),
            (
                #"{"type": "integer", "minimum": 1, "maximum": 9223372036854775807}"#,
                { [$0.digits(18), "9223372036854775807"] }
            ),
            (#"{"type": "integer", "multipleOf": 5}"#, { [$0.digits(30) + "5"] }),
            (
                #"{"type": "number"}"#,
                { [$0.digits(25) + "." + $0.digits(40), "-0.0", "1.50", "2.5E+120", "5e-324"] }
            ),
            (
                #"{"type": "number", "exclusiveMinimum": 0, "maximum": 1}"#,
                { ["0.00" + $0.digits(40), "1.0", "5e-05", "2.\($0.digits(20))e-7"] }
            ),
        ]
        let kind = random.pick(kinds)
        return RandomSchema(text: kind.schema) { random in
            let values = kind.values(&random)
            return .word(random.pick(values))
        }
    }

    private static func choice(_ random: inout SeededRandom) -> RandomSchema {
        let pair: [(name: String, value: SpelledValue)] = [("x", .word("1")), ("y", .string("2"))]
        let kinds: [(schema: String, values: [SpelledValue])] = [
            (#"{"type": ["boolean", "null"]}"#, [.word("true"), .word("false"), .word("null")]),
            (
                #"{"enum": ["1", "true", " a\n"]}"#,
                [.string("1"), .string("true"), .string(" a\n")]
            ),
            (#"{"enum": ["1", 2, null]}"#, [.string("1"), .word("2"), .word("null")]),
            (#"{"const": {"x": 1, "y": "2"}}"#, [.object(pair), .object(pair.reversed())]),
            (#"{"type": "string", "nullable": true}"#, [.string("\"a\""), .word("null")]),
        ]
        let kind = random.pick(kinds)
        return RandomSchema(text: kind.schema) { $0.pick(kind.values) }
    }
}

extension SeededRandom {
    mutating func pick<Element>(_ elements: [Element]) -> Element {
        elements[below(elements.count)]
    }

    fileprivate mutating func shuffled<Element>(_ elements: [Element]) -> [Element] {
        var rest = elements
        return elements.map { _ in rest.remove(at: below(rest.count)) }
    }

    /// A random positive integer of up to `count` digits, as text.
    fileprivate mutating func digits(_ count: Int) -> String {
        "\(1 + below(9))" + (0..<below(count)).map { _ in "\(below(10))" }.joined()
    }
}
