import Grammars
import JSON
import Primitives
import Testing

@Suite struct `a string's form` {
    private func matcher(_ schema: String) throws -> GrammarMatcher {
        let grammar = try Grammar(schema: JSONValue(parsing: Array(schema.utf8)))
        return GrammarMatcher(grammar, SmallVocabulary.vocabulary)
    }

    private func check(_ matcher: GrammarMatcher, takes text: String, _ isRight: Bool = true) {
        var matcher = matcher
        let isTaken = matcher.takes(text)
        #expect(isTaken == isRight, "\(text)")
    }

    /// JSON Schema 2020-12, Validation, 7.2.1: a format is an annotation.
    @Test(arguments: [
        #"{"format": "time", "pattern": "^([01][0-9]|2[0-3]):[0-5][0-9]$"}"#,
        #"{"allOf": [{"format": "time"}, {"pattern": "^([01][0-9]|2[0-3]):[0-5][0-9]$"}]}"#,
        #"{"type": "string", "format": "time", "enum": ["14:31", "00:00"]}"#,
        #"{"type": "string", "format": "time", "const": "14:31"}"#,
        #"{"format": "regex", "pattern": "^([01][0-9]|2[0-3]):[0-5][0-9]$"}"#,
        #"{"format": "date-time", "maxLength": 5}"#,
        #"{"allOf": [{"format": "date"}, {"format": "time"}, {"maxLength": 5}]}"#,
    ])
    func `has a format where the rest leaves one`(schema: String) throws {
        let matcher = try matcher(schema)
        check(matcher, takes: #""14:31""#)
        check(matcher, takes: #""14:31:00""#, false)
    }

    @Test func `keeps a format that goes together with a pattern`() throws {
        let matcher = try matcher(#"{"format": "date", "pattern": "^2024"}"#)
        check(matcher, takes: #""2024-02-29""#)
        check(matcher, takes: #""2024-02-30""#, false)
        check(matcher, takes: #""2025-01-01""#, false)
        check(matcher, takes: #""2024""#, false)
    }

    /// This is the schema that pydantic generates for a URL.
    @Test(arguments: [2_083, 1_000_000]) func `may be long`(maximum: Int) throws {
        let matcher = try matcher(
            #"{"type": "string", "format": "uri", "minLength": 1, "maxLength": \#(maximum)}"#)
        let start = "https://example.org/"
        let longest = start + String(repeating: "a", count: 2_083 - start.utf8.count)
        check(matcher, takes: "\"\(longest)\"")
        check(matcher, takes: "\"\(longest)a\"", maximum > 2_083)
        check(matcher, takes: #""https://""#, false)
    }

    /// Checks the grammar against every sequence of two words. It must never lead into a dead end.
    @Test(arguments: [(0, 5), (3, 7), (4, 4), (5, 6), (7, 12), (2, 2), (6, nil), (0, nil)])
    func `is held to its length whatever its pattern`(minimum: Int, maximum: Int?) throws {
        let limit = maximum.map { #", "maxLength": \#($0)"# } ?? ""
        var matcher = try matcher(
            #"{"pattern": "^(é\"|cde)*$", "minLength": \#(minimum)\#(limit)}"#)
        var texts: [(text: String, count: Int)] = [("", 0)]
        var index = 0
        while index < texts.count {
            let (text, count) = texts[index]
            index += 1
            let isRight = count >= minimum && count <= maximum ?? .max
            check(matcher, takes: "\"\(text)\"", isRight)
            guard count < 10 else { continue }
            texts += [(text + "é\\\"", count + 2), (text + "cde", count + 3)]
        }
        var random = SeededRandom(seed: 11)
        for _ in 0..<20 {
            let text = matcher.walk(&random)
            #expect(text != nil)
        }
    }

    @Test func `has no text where none has the right length`() throws {
        #expect(throws: GrammarError.self) {
            try matcher(#"{"pattern": "^(abc)*$", "minLength": 4, "maxLength": 5}"#)
        }
    }
}
