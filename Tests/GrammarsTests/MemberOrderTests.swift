import Grammars
import JSON
import Primitives
import TestFigures
import Testing

private func matcher(_ schema: String) throws -> GrammarMatcher {
    let grammar = try Grammar(schema: JSONValue(parsing: Array(schema.utf8)))
    return GrammarMatcher(grammar, SmallVocabulary.vocabulary)
}

@Suite struct `members in any order` {
    /// Compares the grammar with the schema's rules on every sequence of up to four names.
    @Test(arguments: [(0, 9), (2, 9), (0, 1), (2, 2), (3, 3)], [true, false])
    func `are held to required names and counts`(bounds: (Int, Int), isOpen: Bool) throws {
        var matcher = try matcher(
            """
            {"properties": {"a": {"const": 1}, "ab": {"const": 1}, "b": {"const": 1}, "ac": false},
            "required": ["ab"], "minProperties": \(bounds.0), "maxProperties": \(bounds.1),
            "additionalProperties": \(isOpen ? #"{"const": 1}"# : "false")}
            """)
        var sequences: [[String]] = [[]]
        while let names = sequences.popLast() {
            if names.count < 4 { sequences += ["a", "ab", "ac", "b", "z"].map { names + [$0] } }
            let listed = names.filter { $0 != "z" }
            let isValid =
                Set(listed).count == listed.count && listed.contains("ab") && !listed.contains("ac")
                && (isOpen || listed == names) && (bounds.0...bounds.1).contains(names.count)
            let isTaken = matcher.takes(
                "{" + names.map { "\"\($0)\": 1" }.joined(separator: ", ") + "}")
            #expect(isTaken == isValid, "\(names)")
        }
        var random = SeededRandom(seed: 46)
        for _ in 0..<5 {
            let text = matcher.walk(&random)
            #expect(text != nil, "a dead end")
        }
    }

    @Test func `can't put off a required one forever`() throws {
        var matcher = try matcher(#"{"required": ["a"], "additionalProperties": true}"#)
        let others = String(repeating: #""z": 1, "#, count: Limits.earlyMemberCount)
        let texts = [#""a": 1, "z": 1}"#, #""z": 1, "a": 1}"#]
        let verdicts = texts.map { matcher.takes("{" + others + $0) }
        #expect(verdicts == [true, false])
    }

    /// The object has more properties than the matcher tracks positions, and passing through them
    /// makes the matcher discard its cached states.
    @Test(.slow) func `may number thousands`() throws {
        let names = (0..<Limits.grammarPlaceCount + 100).map { "\"\($0 * 7_919 % 10_007)\"" }
        var matcher = try matcher(
            """
            {"$defs": {"n": {"type": "null"}}, "required": [\(names[0])], "properties": {
            \(names.map { $0 + ##": {"$ref": "#/$defs/n"}"## }.joined(separator: ","))}}
            """)
        let members = names.suffix(2_000).reversed().map { $0 + ":null," }.joined()
        let isBegun = ("{" + members).utf8.allSatisfy { matcher.accept(Int($0) + 1) }
        #expect(isBegun)
        let verdicts = [names[0], names[1], names[names.count - 1]].map { name in
            var copy = matcher
            return (name + ":null}").utf8.allSatisfy { copy.accept(Int($0) + 1) }
        }
        #expect(verdicts == [true, false, false])
    }
}

@Suite struct `long numbers` {
    @Test(arguments: [
        (#"{"type": "integer"}"#, ["-18446744073709551615"], [String(repeating: "9", count: 81)]),
        (
            #"{"type": "integer", "maximum": 9223372036854775807}"#, ["9223372036854775807"],
            ["9223372036854775808"]
        ),
        (
            #"{"type": "integer", "multipleOf": 1000}"#, ["1700000000000000000"],
            ["1700000000000001"]
        ),
        ("{}", ["0.30000000000000004", "1.7976931348623157e308", "-0.0"], ["1e309", "1e", "1."]),
        (
            #"{"minimum": 0.00001, "exclusiveMaximum": 100}"#,
            ["1e-5", "9.99E+01", "99.9999999999999"],
            ["9e-6", "1e2", "0e0", "-1e0", "100.0"]
        ),
        (#"{"exclusiveMinimum": 0.001}"#, ["1e-2", "6.02e23", "0.0010001"], ["1e-3", "0.00100"]),
    ])
    func `keep their digits within the schema's bounds`(
        schema: String, valid: [String], invalid: [String]
    ) throws {
        var matcher = try matcher(schema)
        let taken = (valid + invalid).filter { matcher.takes($0) }
        #expect(taken == valid)
    }
}
