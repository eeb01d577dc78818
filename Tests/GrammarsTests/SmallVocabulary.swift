import Foundation
import Grammars
import Primitives
import Testing

/// A vocabulary of every byte plus some typical longer tokens. ID 0 is a control token, and the
/// last ID is EOS.
enum SmallVocabulary {
    static let tokens: [[UInt8]] = {
        let bytes = (0...255).map { [UInt8($0)] }
        let longer = [
            "{\"", "\": ", "\":", "\": \"", "\", \"", "\",\n", "\"}", "\"]", "}}", "{}", "[]", ", ",
            "\n  ", "\n    ", "    ", "tr", "ue", "true", "false", "null", "name", "na", "me\"",
            "12",
            "100", "19", "20", "-0", ".5", "00", "type", "kind", "é", "日本", "\u{1F600}", "\\n",
            "\\\"",
            "\\u00", "ab", "abc", "a b", "\"a", "x-", "://", "@", "example.org", " a", "value",
            "next",
        ]
        return [[]] + bytes + longer.map { Array($0.utf8) } + [[]]
    }()
    static let end = tokens.count - 1
    static let vocabulary = GrammarVocabulary(tokens: tokens, endIDs: [end])
}

extension GrammarMatcher {
    /// Whether the grammar allows this text, byte by byte.
    mutating func takes(_ text: String) -> Bool {
        restart()
        for byte in text.utf8 where !accept(Int(byte) + 1) { return false }
        return mayEnd
    }

    /// Generates a random text that the grammar allows. Returns nil if it does not end in time.
    mutating func walk(_ random: inout SeededRandom) -> String? {
        restart()
        // After a while, prefer closing tokens and the word that the tests' patterns require.
        let word = SmallVocabulary.tokens.firstIndex(of: Array("abc".utf8))
        let closing = "\"}]0Z/@.abcz:1-".utf8.map { Int($0) + 1 } + [word ?? 0]
        var text: [UInt8] = []
        for step in 0..<2_000 {
            let allowed = allowedIDs()
            let isLate = step > 40
            let ids = SmallVocabulary.tokens.indices.dropLast().filter(allowed.contains)
            let mayStop = isLate || ids.isEmpty || random.below(4) == 0
            if allowed.contains(SmallVocabulary.end), mayStop { break }
            guard !ids.isEmpty else { return nil }
            let close = closing.filter(allowed.contains)
            var id = ids[random.below(ids.count)]
            if let first = close.first, isLate, random.below(4) > 0 || step > 400 {
                // Patterns may need a different token.
                id = random.below(3) > 0 ? first : close[random.below(close.count)]
            } else if !close.isEmpty, random.below(3) == 0 {
                id = close[random.below(close.count)]
            }
            guard accept(id) else { return nil }
            text += SmallVocabulary.tokens[id]
        }
        return mayEnd ? String(validating: text, as: UTF8.self) : nil
    }
}

/// Schemas and documents, labeled by another implementation (Tests/Vectors/schemas.py).
struct SchemaVectors: Decodable {
    struct Case: Decodable, Sendable, CustomTestStringConvertible {
        var name: String
        var schema: String
        /// Valid documents in the layout that grammars generate.
        var accepted: [String]
        var valid: [String]
        var invalid: [String]

        var testDescription: String { name }
    }

    struct Refusal: Decodable, Sendable {
        var schema: String
        var word: String
    }

    var cases: [Case]
    var refused: [Refusal]

    static func load() throws -> SchemaVectors {
        let file = URL(filePath: #filePath).deletingLastPathComponent()
            .deletingLastPathComponent().appending(path: "Vectors/schemas.json")
        return try JSONDecoder().decode(SchemaVectors.self, from: try Data(contentsOf: file))
    }
}
