import JSON
import Primitives

/// Builders of the grammar nodes that match JSON as models write it, either on one line or
/// indented.
extension GrammarProgram {
    /// Adds grammar nodes that match optional JSON whitespace: a space, or a newline with
    /// indentation.
    mutating func space(next: Int) -> Int {
        let blank = add(
            .step([
                Edge(UInt8(ascii: " ")...UInt8(ascii: " "), Self.end),
                Edge(UInt8(ascii: "\t")...UInt8(ascii: "\t"), Self.end),
            ]))
        let indentation = add(
            .loop(body: blank, minimum: 0, maximum: Limits.indentationByteCount, next: next))
        let some = add(
            .step([
                Edge(UInt8(ascii: " ")...UInt8(ascii: " "), next),
                Edge(UInt8(ascii: "\n")...UInt8(ascii: "\n"), indentation),
            ]))
        return add(.fork([next, some]))
    }

    /// Builds a grammar rule for a comma followed by `element`, as in a JSON array or object.
    mutating func commaAnd(_ element: Int) -> Int {
        let call = add(.call(element, next: Self.end))
        return byte(",", next: space(next: call))
    }

    /// Adds grammar nodes that match a JSON string of `minimum` to `maximum` characters.
    mutating func string(minimum: Int = 0, maximum: Int? = nil, next: Int) -> Int {
        let close = byte("\"", next: next)
        let characters = add(
            .loop(body: Self.character, minimum: minimum, maximum: maximum, next: close))
        return byte("\"", next: characters)
    }

    /// Adds grammar nodes that match a JSON array or object: `minimum` to `maximum` comma-separated
    /// elements between brackets.
    mutating func list(
        _ open: Unicode.Scalar, _ close: Unicode.Scalar, of element: Int, minimum: Int = 0,
        maximum: Int? = nil, next: Int
    ) -> Int {
        let bracket = byte(close, next: next)
        var ways = minimum == 0 ? [bracket] : []
        if maximum != 0 {
            let comma = commaAnd(element)
            let closing = space(next: bracket)
            let more = add(
                .loop(
                    body: comma, minimum: max(0, minimum - 1), maximum: maximum.map { $0 - 1 },
                    next: closing))
            ways.append(add(.call(element, next: more)))
        }
        let inside = add(.fork(ways))
        return byte(open, next: space(next: inside))
    }

    /// Builds a grammar rule for a JSON object member: a key, a colon and a value. `name` and
    /// `value` are the rules for the quoted key and the value.
    mutating func member(name: Int, value: Int) -> Int {
        let call = add(.call(value, next: Self.end))
        return add(.call(name, next: colon(next: call)))
    }

    /// Adds grammar nodes that match the colon after a JSON key, and an optional space.
    mutating func colon(next: Int) -> Int {
        let blank = byte(" ", next: next)
        return byte(":", next: add(.fork([blank, next])))
    }

    /// Returns the grammar rules for any JSON value and any JSON object, with a limited nesting
    /// depth.
    mutating func anyValue() -> (value: Int, object: Int) {
        if let anyRules { return anyRules }
        let name = string(next: Self.end)
        let number = self.number(NumberForm(), next: Self.end)
        let words = ["true", "false", "null"].map { Array($0.utf8) }
        let simple = [name, number, self.words(words, next: Self.end)]
        var value = add(.fork(simple))
        var object = value
        for _ in 0..<Limits.anyValueDepth {
            let member = self.member(name: name, value: value)
            object = list("{", "}", of: member, next: Self.end)
            let array = list("[", "]", of: value, next: Self.end)
            value = add(.fork(simple + [object, array]))
        }
        anyRules = (value, object)
        return (value, object)
    }

    /// Adds grammar nodes that match exactly one of these JSON values, as for a schema's `enum`.
    mutating func values(_ values: [JSONValue], next: Int) -> Int {
        var simple: [[UInt8]] = []
        var ways: [Int] = []
        for value in values {
            if let text = value.simpleText {
                simple.append(text)
            } else {
                ways.append(self.value(value, next: next))
            }
        }
        if !simple.isEmpty { ways.append(words(simple, next: next)) }
        return fork(ways)
    }

    /// Adds grammar nodes that match one specific JSON value, with any allowed whitespace and
    /// its members in any order.
    private mutating func value(_ value: JSONValue, next: Int) -> Int {
        switch value {
        case .array(let elements):
            var start = byte("]", next: next)
            if !elements.isEmpty { start = space(next: start) }
            for (index, element) in elements.enumerated().reversed() {
                start = self.value(element, next: start)
                start = index == 0 ? start : byte(",", next: space(next: start))
            }
            return byte("[", next: elements.isEmpty ? start : space(next: start))
        case .object(let object):
            let named = zip(object.keys, object.values).map { key, value in
                MemberList.Named(
                    key: Array(JSONText.quoted(key).utf8),
                    rest: colon(next: self.value(value, next: Self.end)), isRequired: true)
            }
            return self.object(named, next: next)
        default: return literal(value.simpleText ?? [], next: next)
        }
    }

    /// Builds the grammar node for the first byte of a JSON string character, and the nodes for the
    /// bytes that follow it. Multibyte UTF-8 sequences follow RFC 3629.
    mutating func characterNode() -> Node {
        let last = [Edge(0x80...0xBF, Self.end)]
        let third = add(.step(last))
        let second = add(.step([Edge(0x80...0xBF, third)]))
        func edge(_ lead: ClosedRange<UInt8>, _ next: Int) -> Edge { Edge(lead, next) }
        var edges = [
            edge(0x20...0x21, Self.end), edge(0x23...0x5B, Self.end), edge(0x5D...0x7F, Self.end),
            edge(0xC2...0xDF, third), edge(0xE1...0xEC, second), edge(0xEE...0xEF, second),
        ]
        edges.append(edge(0xE0...0xE0, add(.step([Edge(0xA0...0xBF, third)]))))
        edges.append(edge(0xED...0xED, add(.step([Edge(0x80...0x9F, third)]))))
        edges.append(edge(0xF0...0xF0, add(.step([Edge(0x90...0xBF, second)]))))
        edges.append(edge(0xF1...0xF3, add(.step([Edge(0x80...0xBF, second)]))))
        edges.append(edge(0xF4...0xF4, add(.step([Edge(0x80...0x8F, second)]))))
        edges.append(edge(UInt8(ascii: "\\")...UInt8(ascii: "\\"), escape()))
        return .step(edges)
    }

    /// Adds grammar nodes that match the part of a JSON string escape after the backslash.
    private mutating func escape() -> Int {
        func digits(_ texts: String) -> [ClosedRange<UInt8>] { texts.utf8.map { $0...$0 } }
        let any = [0x30...0x39, 0x41...0x46, 0x61...0x66] as [ClosedRange<UInt8>]
        func step(_ ranges: [ClosedRange<UInt8>], _ next: Int) -> Int {
            add(.step(ranges.map { Edge($0, next) }))
        }
        let last = step(any, Self.end)
        let two = step(any, last)
        let three = step(any, two)
        // The second half of a surrogate pair.
        var low = step(digits("CDEFcdef"), two)
        low = byte("\\", next: byte("u", next: step(digits("Dd"), low)))
        let high = step(digits("89ABab"), step(any, step(any, low)))
        let plain = step([0x30...0x37], two)
        let first = add(
            .step(
                ([0x30...0x39, 0x41...0x43, 0x45...0x46, 0x61...0x63, 0x65...0x66]).map {
                    Edge($0, three)
                } + digits("Dd").flatMap { [Edge($0, plain), Edge($0, high)] }))
        return add(
            .step(
                digits("\"\\/bfnrt").map { Edge($0, Self.end) }
                    + digits("u").map { Edge($0, first) }))
    }
}

extension JSONValue {
    /// The canonical JSON text of a string, number, boolean or null. Nil for arrays and objects.
    var simpleText: [UInt8]? {
        switch self {
        case .array, .object: nil
        case .null, .bool, .integer, .number, .string: Array(JSONText.of(self).utf8)
        }
    }
}
