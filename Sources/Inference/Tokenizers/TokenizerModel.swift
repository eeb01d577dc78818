import Primitives

/// A tokenizer's vocabulary and rules, without the tables that `Tokenizer` makes of them.
///
/// It is sent along with a model's embedding matrix, in the format of `Protocol.md`.
public struct TokenizerModel: Hashable, Sendable {
    public enum Kind: UInt8, Hashable, Sendable {
        /// SentencePiece's BPE: merges by score, spaces as U+2581, unknown characters as bytes.
        case sentencePiece = 1
        /// GPT-2's BPE: merges by rank over the bytes of words.
        case bytePairs = 2
        /// BERT's: the longest token from the left, within words.
        case wordPiece = 3
        /// BPE over characters: merges by rank, unknown characters as bytes.
        case characterPairs = 4
        /// SentencePiece's unigrams: the most probable sequence of tokens.
        case unigram = 5
    }

    /// The type of a token, numbered as in SentencePiece and GGUF.
    public enum TokenType: UInt8, Hashable, Sendable {
        case normal = 1
        case unknown = 2
        /// Never made from plain text, never shown: begin, end, headers of a chat.
        case control = 3
        /// Found in the text as a whole before anything else is done to it.
        case userDefined = 4
        case unused = 5
        /// One byte, written `<0x0A>`.
        case byte = 6
    }

    /// How a special token is found in a text, and whether a token continues a word.
    public struct TokenTraits: OptionSet, Hashable, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Removes whitespace before it.
        public static let stripsLeft = TokenTraits(rawValue: 1)
        /// Removes whitespace after it.
        public static let stripsRight = TokenTraits(rawValue: 2)
        /// Found only where no letter or digit is next to it.
        public static let isWord = TokenTraits(rawValue: 4)
        /// Looked for in the normalized text, by its normalized text.
        public static let isNormalized = TokenTraits(rawValue: 8)
        /// WordPiece: continues a word (`##ing`; the `##` is not part of its bytes).
        public static let continuesWord = TokenTraits(rawValue: 16)
    }

    /// Two neighbouring tokens that become one.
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
    /// By id. Byte pairs: the bytes that the token stands for; of special ones, its text. Others:
    /// the token's text, with U+2581 for a space and `<0x0A>` for a byte.
    public var tokens: [[UInt8]]
    public var types: [TokenType]
    /// By id.
    public var traits: [TokenTraits]
    /// By id. SentencePiece: the higher is merged first, of Float32's precision. Unigram: the
    /// logarithm of how probable a token is, minus infinity where it is no token of the model.
    public var scores: [Double] = []
    /// In the order of their ranks. Byte and character pairs only.
    public var merges: [Merge] = []
    /// What is done to the text between special tokens.
    public var normalizations: [Normalization] = []
    /// How that is split into words.
    public var splittings: [Splitting] = []
    /// Whether a word that is a token is taken whole, before any merge (Llama 3).
    public var ignoresMerges = false
    /// The same for words of nothing but line feeds (Gemma 4).
    public var takesLineFeedsWhole = false
    /// Whether the first space of a whole text vanishes when ids become text.
    public var dropsFirstSpace = false
    /// Whether neighbouring unknown tokens become one.
    public var fusesUnknown = false
    /// Whether longer special tokens are found before shorter ones anywhere (llama.cpp), and not
    /// the longest at each place from the left (the tokenizers library).
    public var cutsLongestFirst = false
    /// Characters of a word, at most, that WordPiece cuts; a longer one is unknown. 0 is no limit.
    public var wordCharacterCount = 0
    /// Ids put before and after a text where special tokens are wanted.
    public var prefixIDs: [Int] = []
    public var suffixIDs: [Int] = []
    public var bosID: Int?
    public var unknownID: Int?
    /// Ids that end a text or a turn.
    public var eosIDs: [Int] = []
    /// The model's Jinja template for chats.
    public var chatTemplate: String?
    /// Another one for chats with tools, beside the first; nil where that is for all.
    public var toolTemplate: String?
    /// Texts that the templates know by names, in the order of the names; nil where they are those
    /// of the ids.
    public var templateTexts: [TemplateText]?

    public init(kind: Kind, tokens: [[UInt8]], types: [TokenType]) {
        self.kind = kind
        self.tokens = tokens
        self.types = types
        traits = Array(repeating: [], count: tokens.count)
    }

    /// The id of a control or user-defined token by its text, or nil.
    public func specialID(_ text: String) -> Int? {
        let bytes = Array(text.utf8)
        return tokens.indices.first { isSpecial($0) && tokens[$0] == bytes }
    }

    /// Control tokens that part an answer (`SpecialNames.marks`).
    var markIDs: Set<Int> {
        let named = tokens.indices.filter { types[$0] == .control && !eosIDs.contains($0) }
            .map { (id: $0, name: String(decoding: tokens[$0], as: UTF8.self)) }
        let names = Set(SpecialNames.marks(of: named.map(\.name)))
        return Set(named.filter { names.contains($0.name) }.map(\.id))
    }

    /// Whether a text begins with the begin token where special tokens are wanted.
    public var addsBOS: Bool { bosID.map { prefixIDs.contains($0) } ?? false }

    func isSpecial(_ id: Int) -> Bool {
        types[id] == .control || types[id] == .userDefined || types[id] == .unknown
    }
}

extension TokenizerModel {
    /// A text that chat templates know by a name, such as `bos_token`.
    public struct TemplateText: Hashable, Sendable {
        public var name: String
        public var text: String

        public init(name: String, text: String) {
            self.name = name
            self.text = text
        }

        /// Names stand in the order of their bytes.
        func stands(before other: TemplateText) -> Bool {
            name.utf8.lexicographicallyPrecedes(other.name.utf8)
        }

        var isShort: Bool {
            let limit = Limits.tokenByteCount
            return name.utf8.count <= limit && text.utf8.count <= limit
        }
    }

    /// The texts of the tokens that begin and end a text and stand for what is unknown, as far as
    /// there are such: what templates know where no file says otherwise.
    var textsOfIDs: [TemplateText] {
        let ids = [("bos_token", bosID), ("eos_token", eosIDs.first), ("unk_token", unknownID)]
        return ids.compactMap { name, id in
            id.map { TemplateText(name: name, text: String(decoding: tokens[$0], as: UTF8.self)) }
        }
    }

    /// What a chat template knows by name.
    var knownTexts: [TemplateText] { templateTexts ?? textsOfIDs }
}

// MARK: validation

extension TokenizerModel {
    /// Throws where parts are inconsistent or exceed a limit.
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
        // Otherwise they could split a character.
        for id in tokens.indices where isSpecial(id) {
            try require(
                String(validating: tokens[id], as: UTF8.self) != nil, "special token \(id)",
                "UTF-8", "other bytes")
        }
        try checkScores()
        let mergeLimit = kind == .bytePairs || kind == .characterPairs ? Limits.vocabularyCount : 0
        try require(
            merges.count <= mergeLimit, "merges", "at most \(mergeLimit)", "\(merges.count)")
        for (index, merge) in merges.enumerated() {
            let (left, right, result) = (merge.left, merge.right, merge.result)
            try require(
                min(left, right, result) >= 0 && max(left, right, result) < count, "merge \(index)",
                "ids below \(count)", "\([left, right, result])")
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
            hasRoom, "table of replacements",
            "at most \(Limits.replacementTableByteCount) bytes", "more")
        for ids in [prefixIDs, suffixIDs] {
            try require(
                ids.count <= 8, "ids around a text", "at most 8", "\(ids.count)")
        }
        try require(
            (0...Limits.tokenByteCount).contains(wordCharacterCount), "longest word",
            "0 to \(Limits.tokenByteCount) characters", "\(wordCharacterCount)")
        try require(eosIDs.count <= 64, "end ids", "at most 64", "\(eosIDs.count)")
        for id in eosIDs + prefixIDs + suffixIDs + [bosID, unknownID].compactMap({ $0 }) {
            try require(
                (0..<count).contains(id), "special ids", "ids below \(count)", "\(id)")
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
            "one for all chats", "one for some, or texts for none")
        try require(
            texts.count <= Limits.templateTextCount
                && zip(texts, texts.dropFirst()).allSatisfy { $0.stands(before: $1) }
                && texts.allSatisfy(\.isShort),
            "texts of a chat template", "at most \(Limits.templateTextCount), by their names",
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
                place: "scores", expected: "numbers of Float32, or below infinity",
                found: "others")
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

/// Asked of each token and merge at each start, so its words are made only for a fault.
private func require(
    _ isTrue: Bool, _ place: @autoclosure () -> String, _ expected: @autoclosure () -> String,
    _ found: @autoclosure () -> String
) throws(TokenizerError) {
    guard isTrue else { throw .invalid(place: place(), expected: expected(), found: found()) }
}
