import Primitives

/// A tokenizer's vocabulary and rules, without the lookup tables that `Tokenizer` builds from them.
///
/// It is distributed with a model's embedding matrix, in the format that model-format.md specifies.
public struct TokenizerModel: Hashable, Sendable {
    /// The algorithm that encodes a word as tokens.
    public enum Kind: UInt8, Hashable, Sendable {
        /// SentencePiece's BPE: merges by score, spaces as U+2581, unknown characters as bytes.
        case sentencePiece = 1
        /// GPT-2's BPE: merges by rank over the bytes of words.
        case bytePairs = 2
        /// BERT's WordPiece: greedy longest match within each word.
        case wordPiece = 3
        /// BPE over characters: merges by rank, unknown characters as bytes.
        case characterPairs = 4
        /// SentencePiece's unigram model: the most probable sequence of tokens.
        case unigram = 5
    }

    /// The type of a token, numbered as in SentencePiece and GGUF.
    public enum TokenType: UInt8, Hashable, Sendable {
        case normal = 1
        case unknown = 2
        /// A control token, such as BOS, EOS or a chat header. It is never produced from plain text
        /// or shown in decoded text.
        case control = 3
        /// A user-defined token, which the tokenizer matches as a whole in the input before any
        /// other processing.
        case userDefined = 4
        case unused = 5
        /// A byte fallback token, which stands for one raw byte and is written like `<0x0A>`.
        case byte = 6
    }

    /// Flags for how a special token is matched, and for whether a token continues a word.
    public struct TokenTraits: OptionSet, Hashable, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// A flag for a special token that absorbs the whitespace before it when it is matched in
        /// text.
        public static let stripsLeft = TokenTraits(rawValue: 1)
        /// A flag for a special token that absorbs the whitespace after it when it is matched in
        /// text.
        public static let stripsRight = TokenTraits(rawValue: 2)
        /// A flag for a special token that matches only as a whole word, with no letter or digit
        /// adjacent.
        public static let isWord = TokenTraits(rawValue: 4)
        /// A flag for a special token that is itself normalized, and matched in the normalized
        /// rather than the raw text.
        public static let isNormalized = TokenTraits(rawValue: 8)
        /// A WordPiece continuation such as `##ing`. The `##` is not part of the token's bytes.
        public static let continuesWord = TokenTraits(rawValue: 16)
    }

    /// A BPE rule that merges two adjacent tokens into one.
    public struct Merge: Hashable, Sendable {
        public var left: Int
        public var right: Int
        public var result: Int

        public init(left: Int, right: Int, result: Int) {
            self.left = left
            self.right = right
            self.result = result
        }
    }

    public var kind: Kind
    /// The tokenizer's vocabulary, indexed by token ID. In byte-level BPE, entries are raw bytes,
    /// or the text of a special token. Other algorithms store the token's text, with U+2581 for a
    /// space and `<0x0A>` for a byte.
    public var tokens: [[UInt8]]
    public var types: [TokenType]
    /// Each token's matching flags, such as whether it strips adjacent whitespace, indexed by token
    /// ID.
    public var traits: [TokenTraits]
    /// Each token's score, indexed by token ID. In SentencePiece BPE they have Float32 precision,
    /// and higher scores merge first. In a unigram model they are log probabilities, or minus
    /// infinity for tokens outside the model.
    public var scores: [Double] = []
    /// The BPE merges in rank order. Only tokenizers that merge by rank have them; SentencePiece
    /// BPE uses scores.
    public var merges: [Merge] = []
    /// The normalization steps for the text between special tokens.
    public var normalizations: [Normalization] = []
    /// The pre-tokenizer steps that split normalized text into words.
    public var splittings: [Splitting] = []
    /// Whether a word that is itself in the vocabulary becomes that token directly, skipping BPE
    /// merges, as in Llama 3.
    public var ignoresMerges = false
    /// Whether a run of newlines that is itself in the vocabulary becomes that token directly,
    /// skipping BPE merges, as in Gemma 4.
    public var takesLineFeedsWhole = false
    /// Whether the tokenizer removes the leading space when it decodes a text.
    public var dropsFirstSpace = false
    /// Whether adjacent unknown tokens are fused into one.
    public var fusesUnknown = false
    /// Whether special tokens are matched longest first across the whole text (llama.cpp), rather
    /// than leftmost-longest (the tokenizers library).
    public var cutsLongestFirst = false
    /// The longest word that WordPiece encodes, in characters, or 0 for no limit. A longer word
    /// becomes the unknown token.
    public var wordCharacterCount = 0
    /// The token IDs, such as BOS and EOS, that encoding adds before and after a text when special
    /// tokens are requested.
    public var prefixIDs: [Int] = []
    public var suffixIDs: [Int] = []
    public var bosID: Int?
    public var unknownID: Int?
    /// The IDs of the end-of-sequence tokens, which end a text or a chat turn.
    public var eosIDs: [Int] = []
    /// The model's Jinja chat template.
    public var chatTemplate: String?
    /// A separate chat template for chats with tools, or nil if the main template handles those
    /// too.
    public var toolTemplate: String?
    /// The special token strings that chat templates can use, such as `bos_token`, sorted by name.
    /// If nil, the texts of the BOS, EOS and unknown tokens are used.
    public var templateTexts: [TemplateText]?

    public init(kind: Kind, tokens: [[UInt8]], types: [TokenType]) {
        self.kind = kind
        self.tokens = tokens
        self.types = types
        traits = Array(repeating: [], count: tokens.count)
    }

    /// Returns the ID of the control or user-defined token with this text, or nil.
    public func specialID(_ text: String) -> Int? {
        let bytes = Array(text.utf8)
        return tokens.indices.first { isSpecial($0) && tokens[$0] == bytes }
    }

    /// The IDs of the control tokens that delimit reasoning and tool calls in a response, and so
    /// must stay in decoded text.
    var markIDs: Set<Int> {
        let named = tokens.indices.filter { types[$0] == .control && !eosIDs.contains($0) }
            .map { (id: $0, name: String(decoding: tokens[$0], as: UTF8.self)) }
        let names = Set(SpecialNames.marks(of: named.map(\.name)))
        return Set(named.filter { names.contains($0.name) }.map(\.id))
    }

    /// Whether encoding with special tokens adds the BOS token.
    public var addsBOS: Bool { bosID.map { prefixIDs.contains($0) } ?? false }

    func isSpecial(_ id: Int) -> Bool {
        types[id] == .control || types[id] == .userDefined || types[id] == .unknown
    }
}

extension TokenizerModel {
    /// A named string that is available to chat templates, such as `bos_token`.
    public struct TemplateText: Hashable, Sendable {
        public var name: String
        public var text: String

        public init(name: String, text: String) {
            self.name = name
            self.text = text
        }

        /// Orders chat template variables, such as `bos_token`, by the UTF-8 bytes of their names.
        func stands(before other: TemplateText) -> Bool {
            name.utf8.lexicographicallyPrecedes(other.name.utf8)
        }

        var isShort: Bool {
            let limit = Limits.tokenByteCount
            return name.utf8.count <= limit && text.utf8.count <= limit
        }
    }

    /// The texts of the BOS, EOS and unknown tokens, where they exist. Chat templates get these as
    /// `bos_token`, `eos_token` and `unk_token` by default.
    var textsOfIDs: [TemplateText] {
        let ids = [("bos_token", bosID), ("eos_token", eosIDs.first), ("unk_token", unknownID)]
        return ids.compactMap { name, id in
            id.map { TemplateText(name: name, text: String(decoding: tokens[$0], as: UTF8.self)) }
        }
    }

    /// The special token strings, such as `bos_token`, that chat templates receive as variables.
    var knownTexts: [TemplateText] { templateTexts ?? textsOfIDs }
}

// MARK: validation

extension TokenizerModel {
    /// Throws if the tokenizer's vocabulary and rules are inconsistent or exceed a limit.
    func check() throws(TokenizerError) {
        let count = tokens.count
        try require(
            (1...Limits.vocabularyCount).contains(count), "vocabulary",
            "1 to \(Limits.vocabularyCount) tokens", "\(count)")
        try require(
            types.count == count, "types", "one for each of \(count) tokens", "\(types.count)")
        for id in tokens.indices {
            try require(
                tokens[id].count <= Limits.tokenByteCount, "token \(id)",
                "at most \(Limits.tokenByteCount) bytes", "\(tokens[id].count)")
        }
        try require(
            traits.count == count, "traits", "one for each of \(count) tokens", "\(traits.count)")
        // A special token that is not valid UTF-8 could split a character.
        for id in tokens.indices where isSpecial(id) {
            try require(
                String(validating: tokens[id], as: UTF8.self) != nil, "special token \(id)",
                "UTF-8", "invalid UTF-8")
        }
        try checkScores()
        let mergeLimit = kind == .bytePairs || kind == .characterPairs ? Limits.vocabularyCount : 0
        try require(
            merges.count <= mergeLimit, "merges", "at most \(mergeLimit)", "\(merges.count)")
        for (index, merge) in merges.enumerated() {
            let (left, right, result) = (merge.left, merge.right, merge.result)
            try require(
                min(left, right, result) >= 0 && max(left, right, result) < count, "merge \(index)",
                "IDs below \(count)", "\([left, right, result])")
        }
        let stepCount = max(normalizations.count, splittings.count)
        try require(
            stepCount <= Limits.tokenizerStepCount, "steps",
            "at most \(Limits.tokenizerStepCount)", "\(stepCount)")
        try require(
            stepTexts.allSatisfy { $0.utf8.count <= Limits.tokenByteCount }, "patterns",
            "at most \(Limits.tokenByteCount) bytes each", "more")
        let hasRoom = normalizations.allSatisfy { step in
            guard case .replacedByTable(let table, _) = step else { return true }
            return table.count <= Limits.replacementTableByteCount
        }
        try require(
            hasRoom, "replacement table",
            "at most \(Limits.replacementTableByteCount) bytes", "more")
        for ids in [prefixIDs, suffixIDs] {
            try require(
                ids.count <= 8, "prefix and suffix IDs", "at most 8", "\(ids.count)")
        }
        try require(
            (0...Limits.tokenByteCount).contains(wordCharacterCount), "longest word",
            "0 to \(Limits.tokenByteCount) characters", "\(wordCharacterCount)")
        try require(eosIDs.count <= 64, "EOS IDs", "at most 64", "\(eosIDs.count)")
        for id in eosIDs + prefixIDs + suffixIDs + [bosID, unknownID].compactMap({ $0 }) {
            try require(
                (0..<count).contains(id), "special token IDs", "IDs below \(count)", "\(id)")
        }
        try checkChat()
    }

    private func checkChat() throws(TokenizerError) {
        for text in [chatTemplate, toolTemplate].compactMap({ $0 }) {
            try require(
                text.utf8.count <= Limits.chatTemplateByteCount, "chat template",
                "at most \(Limits.chatTemplateByteCount) bytes", "more")
        }
        let texts = templateTexts ?? []
        try require(
            chatTemplate != nil || toolTemplate == nil && templateTexts == nil, "chat template",
            "a default template", "only a tool template or named strings")
        try require(
            texts.count <= Limits.templateTextCount
                && zip(texts, texts.dropFirst()).allSatisfy { $0.stands(before: $1) }
                && texts.allSatisfy(\.isShort),
            "chat template strings", "at most \(Limits.templateTextCount), sorted by name",
            "\(texts.count)")
    }

    private func checkScores() throws(TokenizerError) {
        let count = kind == .sentencePiece || kind == .unigram ? tokens.count : 0
        guard scores.count == count else {
            throw .invalid(place: "scores", expected: "\(count)", found: "\(scores.count)")
        }
        let isRight = scores.allSatisfy {
            kind == .unigram ? $0 < .infinity : Double(Float($0)) == $0
        }
        guard isRight else {
            throw .invalid(
                place: "scores", expected: "Float32 values, or unigram scores below infinity",
                found: "other values")
        }
    }

    private var stepTexts: [String] {
        let normalizing = normalizations.flatMap { step -> [String] in
            switch step {
            case .prefixed(let text): [text]
            case .replaced(let old, let new), .replacedMatches(let old, let new): [old, new]
            default: []
            }
        }
        return normalizing
            + splittings.compactMap { step in
                if case .pattern(let text, _, _) = step { text } else { nil }
            }
    }
}

/// Throws an invalid-tokenizer error unless `isTrue`. This runs for every token and merge at
/// startup, so the message is built only on failure.
private func require(
    _ isTrue: Bool, _ place: @autoclosure () -> String, _ expected: @autoclosure () -> String,
    _ found: @autoclosure () -> String
) throws(TokenizerError) {
    guard isTrue else { throw .invalid(place: place(), expected: expected(), found: found()) }
}
