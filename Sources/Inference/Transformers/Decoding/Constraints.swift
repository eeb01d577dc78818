package import Grammars
import Primitives
package import Tokenizers

/// The stop strings and the grammar of a response that this computer generates for another. See
/// "Constraints" in Protocol.md.
package struct Constraints: Sendable {
    fileprivate var stops: StopStrings
    /// The matcher at the start of the grammar, if there is one.
    package fileprivate(set) var matcher: GrammarMatcher?
    fileprivate let vocabulary: GrammarVocabulary

    /// Encodes constraints, which is nothing if there are none. Returns nil if the grammar can't
    /// be encoded.
    package static func encode(stopStrings: [String], grammar: Grammar?) -> [UInt8]? {
        let encoded = grammar == nil ? [] : grammar?.encoded
        return encoded.map { encode(stopStrings: stopStrings, encodedGrammar: $0) }
    }

    package static func encode(stopStrings: [String], encodedGrammar: [UInt8]) -> [UInt8] {
        guard !stopStrings.isEmpty || !encodedGrammar.isEmpty else { return [] }
        var writer = ByteWriter()
        writer.writeVarint(stopStrings.count)
        for text in stopStrings { writer.writeString(text) }
        return writer.bytes + encodedGrammar
    }

    /// Takes over the token masks of an earlier response with the same grammar.
    package mutating func reuseMasks(of cache: MatcherCache) {
        matcher = matcher.map { cache.matcher(for: $0.grammar, vocabulary) ?? $0 }
    }

    /// Reads a response's next token. Returns false once a stop string has ended the response.
    package mutating func read(_ id: Int) -> Bool {
        stops.append(bytes: vocabulary.bytes(of: id))
        return !stops.isFound
    }
}

/// Turns encoded constraints into those of one model, and remembers the latest grammars.
package struct ConstraintCompiler: Sendable {
    private let vocabulary: GrammarVocabulary
    /// See `GrammarMatcher.effortLimit`.
    package var effortLimit = Limits.maskEffortCount
    private var known: [(bytes: [UInt8], matcher: GrammarMatcher)] = []

    package init(_ vocabulary: GrammarVocabulary) { self.vocabulary = vocabulary }

    /// Throws if the bytes are malformed, or their grammar is one that this release can't follow.
    package mutating func compile(_ bytes: [UInt8]) throws -> Constraints {
        var (reader, texts) = (ByteReader(bytes), [String]())
        for _ in 0..<(try reader.readCount(limit: Limits.stopStringCount)) {
            texts.append(try reader.readString(limit: Limits.stopStringByteCount))
        }
        guard !texts.contains("") else { throw WireError.invalid }
        var matcher = reader.isAtEnd ? nil : try self.matcher(for: reader.readRemaining())
        matcher?.effortLimit = effortLimit
        return Constraints(stops: StopStrings(texts), matcher: matcher, vocabulary: vocabulary)
    }

    private mutating func matcher(for bytes: [UInt8]) throws -> GrammarMatcher {
        let entry: (bytes: [UInt8], matcher: GrammarMatcher) =
            try known.firstIndex { $0.bytes == bytes }.map { known.remove(at: $0) }
            ?? (bytes, GrammarMatcher(Grammar(decoding: bytes), vocabulary))
        known = known.suffix(Limits.keptGrammarCount - 1) + [entry]
        return entry.matcher
    }
}

extension EmbeddingAndHead {
    /// Indexes the model's vocabulary for constraints. Throws if its tokenizer is malformed.
    package func makeVocabulary() throws -> GrammarVocabulary {
        GrammarVocabulary(try makeTokenizer())
    }
}

extension GrammarVocabulary {
    package convenience init(_ tokenizer: Tokenizer) {
        self.init(
            tokens: tokenizer.model.tokens.indices.map {
                tokenizer.bytes(of: $0, skipSpecial: true)
            },
            endIDs: tokenizer.model.eosIDs)
    }
}
