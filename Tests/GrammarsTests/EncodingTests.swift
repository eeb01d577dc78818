import Grammars
import Identity
import JSON
import Primitives
import Testing

@Suite struct `a grammar that travels to another computer` {
    private let grammars: [Grammar]

    init() throws {
        grammars = try SchemaVectors.load().cases.map {
            try Grammar(schema: try JSONValue(parsing: Array($0.schema.utf8)))
        }
    }

    @Test func `arrives unchanged`() throws {
        for grammar in grammars {
            #expect(try Grammar(decoding: try #require(grammar.encoded)) == grammar)
        }
    }

    @Test func `gets no masks of a schema that only looks the same`() throws {
        let (composed, decomposed) = (
            try Grammar(schema: JSONValue(parsing: Array(#"{"const":"\u00e9"}"#.utf8))),
            try Grammar(schema: JSONValue(parsing: Array(#"{"const":"e\u0301"}"#.utf8)))
        )
        var cache = MatcherCache()
        cache.keep(GrammarMatcher(composed, SmallVocabulary.vocabulary))
        #expect(cache.matcher(for: composed, SmallVocabulary.vocabulary) != nil)
        #expect(cache.matcher(for: decomposed, SmallVocabulary.vocabulary) == nil)
    }

    /// If this fails, raise `Grammar.revision` and Protocol.md's along with the digest. New cases
    /// at the end of schemas.json change nothing.
    @Test func `allows what its revision has always allowed`() throws {
        var (writer, random) = (ByteWriter(), SeededRandom(seed: 1))
        for grammar in [.json, .jsonObject] + grammars.prefix(201) {
            var matcher = GrammarMatcher(grammar, SmallVocabulary.vocabulary)
            for _ in 0..<24 where !matcher.isComplete {
                let allowed = matcher.allowedIDs()
                for word in allowed.words { writer.write(word) }
                let ids = SmallVocabulary.tokens.indices.filter(allowed.contains)
                matcher.accept(ids[random.below(ids.count)])
            }
        }
        let digest = Digest.of(writer.bytes, for: .token).description
        #expect("\(Grammar.revision) \(digest.prefix(8))" == "1 7a41afa8")
    }

    @Test func `is refused in another revision, or if it is too deep or too large`() throws {
        let deep = (0..<32).reduce(Grammar.json) { inner, _ in .sequence([inner]) }
        let largest = try #require(grammars.max { $0.nodeCount < $1.nodeCount })
        let large = Grammar.choice(
            Array(repeating: largest, count: 2 * Limits.grammarNodeCount / largest.nodeCount + 2))
        let later = [Grammar.revision + 1] + (try #require(Grammar.json.encoded)).dropFirst()
        for bytes in [try #require(deep.encoded), try #require(large.encoded), later] {
            #expect(throws: WireError.invalid) { try Grammar(decoding: bytes) }
        }
    }

    @Test func `gives up a mask with very many states or parses, but none of a real schema`() {
        let letters = Array(UInt8(ascii: "a")...UInt8(ascii: "z"))
        let words = letters.flatMap { a in letters.flatMap { b in letters.map { [a, b, $0] } } }
        let vocabulary = GrammarVocabulary(tokens: SmallVocabulary.tokens + words, endIDs: [])
        let slow = Grammar.choice(
            (0..<520).map { .text(without: String(Unicode.Scalar(letters[$0 % 26]))) })
        let ambiguous = Grammar.choice(Array(repeating: "a", count: Limits.grammarPlaceCount))
        let verdicts = (grammars + [slow, ambiguous]).map { grammar in
            var matcher = GrammarMatcher(grammar, vocabulary)
            matcher.effortLimit = Limits.maskEffortCount
            for _ in 0..<8 { matcher.accept(matcher.allowedIDs().first ?? 0) }
            return matcher.isExhausted
        }
        #expect(verdicts == grammars.map { _ in false } + [true, true])
    }

    @Test func `is refused or can be followed, whatever is damaged`() throws {
        var tags = TagNotation()
        (tags.nameStart, tags.nameEnd, tags.closingTag, tags.valueEnd) = ("<", ">", "/", "\n/")
        let schema = #"{"properties":{"a":{"type":"string","maxLength":3}},"required":["a"]}"#
        let call = try Grammar(schema: try JSONValue(parsing: Array(schema.utf8)), tags: tags)
        let nothing = Grammar.repetition(of: .repetition(of: "", minimum: 99), minimum: 99)
        let bytes = try #require(
            Grammar.choice([call, nothing, .text(holding: .json, behind: "ab")]).encoded)
        var (random, followedCount) = (SeededRandom(seed: 2), 0)
        for _ in 0..<400 {
            var damaged = bytes
            damaged[random.below(bytes.count)] = UInt8(random.below(random.below(2) * 246 + 10))
            guard let grammar = try? Grammar(decoding: damaged) else { continue }
            var matcher = GrammarMatcher(grammar, SmallVocabulary.vocabulary)
            for _ in 0..<8 {
                let ids = SmallVocabulary.tokens.indices.filter(matcher.allowedIDs().contains)
                guard !ids.isEmpty else { break }
                let isAccepted = matcher.accept(ids[random.below(ids.count)])
                #expect(isAccepted)
            }
            followedCount += 1
        }
        #expect((20..<380).contains(followedCount))
    }
}
