import Grammars
import JSON
import Primitives
import TestFigures
import Testing

private func value(_ text: String) throws -> JSONValue {
    try JSONValue(parsing: Array(text.utf8))
}

/// Shortens a number for an unbounded `multipleOf` schema without changing whether it is a
/// multiple, because parsing rounds long numbers. Other documents are returned unchanged.
private func shortened(_ text: String, for schema: JSONValue) -> String {
    guard let step = schema["multipleOf"]?.number, schema.object?.keys == ["type", "multipleOf"]
    else { return text }
    let whole = text.prefix { $0 != "." }
    let digits = whole.compactMap(\.wholeNumberValue)
    return "\(digits.reduce(0) { (10 * $0 + $1) % Int(100 * step) })" + text[whole.endIndex...]
}

@Suite struct `the grammar of a schema` {
    private let vectors: SchemaVectors

    init() throws { vectors = try SchemaVectors.load() }

    @Test func `allows valid documents in its order and no invalid ones`() throws {
        for example in vectors.cases {
            let grammar = try Grammar(schema: try value(example.schema))
            var matcher = GrammarMatcher(grammar, SmallVocabulary.vocabulary)
            for text in example.accepted {
                let isTaken = matcher.takes(text)
                #expect(isTaken, "\(example.name): \(text)")
            }
            for text in example.invalid {
                let isTaken = matcher.takes(text)
                #expect(!isTaken, "\(example.name): \(text)")
            }
        }
    }

    @Test(.slow) func `gives only valid documents, whatever is chosen`() throws {
        var random = SeededRandom(seed: 27)
        for example in vectors.cases {
            let schema = try value(example.schema)
            var matcher = GrammarMatcher(try Grammar(schema: schema), SmallVocabulary.vocabulary)
            var validator = SchemaValidator(schema)
            for _ in 0..<4 {
                let walked = matcher.walk(&random)
                let text = try #require(walked, "\(example.name): no end")
                let isValid = try validator.accepts(try value(shortened(text, for: schema)))
                #expect(isValid, "\(example.name): \(text)")
            }
        }
    }

    @Test func `judges documents as another implementation does`() throws {
        for example in vectors.cases {
            var validator = SchemaValidator(try value(example.schema))
            for text in example.accepted + example.valid {
                let isValid = try validator.accepts(try value(text))
                #expect(isValid, "\(example.name): \(text)")
            }
            for text in example.invalid {
                let isValid = try validator.accepts(try value(text))
                #expect(!isValid, "\(example.name): \(text)")
            }
        }
    }

    @Test func `is refused where a part is not supported, which is named with its place`() throws {
        for refusal in vectors.refused {
            let schema = try value(refusal.schema)
            do throws(GrammarError) {
                _ = try Grammar(schema: schema)
                Issue.record("\(refusal.schema)")
            } catch {
                #expect(error.description.contains(refusal.word), "\(error)")
                #expect(error.description.contains(", at #"), "\(error)")
            }
        }
    }
}
