import Grammars
import JSON
import Primitives
import TestFigures
import Testing

/// A synthetic vocabulary with the token lengths and kinds of large models.
private struct LargeVocabulary {
    static let shared = LargeVocabulary()

    let tokens: [[UInt8]]
    let vocabulary: GrammarVocabulary
    private(set) var ids: [[UInt8]: Int] = [:]

    private init() {
        var random = SeededRandom(seed: 4)
        var tokens = (0...255).map { [UInt8($0)] }
        let marks = Array("\"\\{}[]:,.()<>=/_-\n ".utf8)
        let wide = Array("é日本語です".utf8)
        while tokens.count < 20_000 {
            var token: [UInt8] = random.below(2) == 0 ? [0x20] : []
            for _ in 0...random.below(10) { token.append(UInt8(97 + random.below(26))) }
            if random.below(6) == 0 { token.append(marks[random.below(marks.count)]) }
            if random.below(3) == 0 { token += wide.prefix(2 + 3 * random.below(6)) }
            tokens.append(token)
        }
        self.tokens = tokens + [[]]
        let start = ContinuousClock.now
        vocabulary = GrammarVocabulary(tokens: self.tokens, endIDs: [tokens.count])
        show("vocabulary of", tokens.count, ContinuousClock.now - start)
        for (id, token) in tokens.enumerated() { ids[token] = id }
    }
}

/// Reports the cost of token masks if `BORED_FIGURES` is set. It does not assert on timing.
@Suite struct `masks of a large vocabulary` {
    private let tokens = LargeVocabulary.shared.tokens
    private let vocabulary = LargeVocabulary.shared.vocabulary
    private let ids = LargeVocabulary.shared.ids

    @Test(
        .slow,
        arguments: [
            "pydantic: person", "pydantic: event", "tool: edit a file", "string of 0 to 2000",
            "type object", "pattern ^\\S+@\\S+\\.\\S+$", "openai: interface", "many members",
        ])
    func `allow what the bytes of each token allow`(name: String) throws {
        let example = try #require(SchemaVectors.load().cases.first { $0.name == name })
        let start = ContinuousClock.now
        let schema = try JSONValue(parsing: Array(example.schema.utf8))
        let grammar = try Grammar(schema: schema)
        let compileTime = ContinuousClock.now - start
        var matcher = GrammarMatcher(grammar, vocabulary)
        var times: [Duration] = []
        for text in example.accepted {
            matcher.restart()
            try follow(Array(text.utf8), &matcher, &times)
        }
        report(name, times)
        show(name, "compiled in", compileTime)
    }

    @Test func `allow free text around calls`() throws {
        let call = Grammar.sequence(["\n", .jsonObject, "\n</tool_call>"])
        var matcher = GrammarMatcher(.text(holding: call, behind: "<tool_call>"), vocabulary)
        var times: [Duration] = []
        let text = "I look it up. <tool_call>\n{\"name\": \"f\"}\n</tool_call> It <b>is</b>."
        try follow(Array(text.utf8), &matcher, &times)
        report("free text", times)
        #expect(matcher.mayEnd && !matcher.isComplete)
    }

    /// Walks through a text by longest token, and checks a sample of each mask.
    private func follow(
        _ text: [UInt8], _ matcher: inout GrammarMatcher, _ times: inout [Duration]
    ) throws {
        var random = SeededRandom(seed: 5)
        var rest = text[...]
        while !rest.isEmpty {
            let length = (1...min(16, rest.count)).last { ids[Array(rest.prefix($0))] != nil } ?? 1
            let id = try #require(ids[Array(rest.prefix(length))])
            let start = ContinuousClock.now
            let allowed = matcher.allowedIDs()
            let before = matcher
            let isAccepted = matcher.accept(id)
            times.append(ContinuousClock.now - start)
            #expect(isAccepted && allowed.contains(id))
            for _ in 0..<4 {
                let other = random.below(tokens.count - 1)
                var copy = before
                let isTaken = copy.accept(other)
                #expect(isTaken == allowed.contains(other), "\(tokens[other])")
            }
            rest = rest.dropFirst(length)
        }
    }

    private func report(_ name: String, _ times: [Duration]) {
        let sorted = times.sorted()
        show(
            name, "tokens", times.count, "mean", times.reduce(.zero, +) / times.count, "median",
            sorted[sorted.count / 2], "most", sorted[sorted.count - 1])
    }
}
