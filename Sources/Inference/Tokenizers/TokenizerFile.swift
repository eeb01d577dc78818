public import Checkpoints
import JSON
import Primitives

/// A parsed `tokenizer.json`, the serialized form of the tokenizers library's `Tokenizer`.
struct TokenizerFile {
    static let name = "tokenizer.json"

    /// A token that a Hugging Face tokenizer adds on top of its base vocabulary, such as a special
    /// token.
    struct AddedToken {
        var id: Int
        var text: String
        var isSpecial: Bool
        var traits: TokenizerModel.TokenTraits
    }

    /// The tokenizer algorithms that are supported as `model.type` in `tokenizer.json`.
    enum ModelType: String, CaseIterable {
        case bytePairs = "BPE"
        case wordPiece = "WordPiece"
        case unigram = "Unigram"
    }

    /// A token's text and ID, from the vocabulary (`model.vocab`) in `tokenizer.json`.
    struct Token {
        var text: String
        var id: Int
        /// A token's score, which is its log probability. Only unigram tokenizers have one.
        var score = 0.0
    }

    let json: JSONValue
    let model: JSONValue
    let modelType: ModelType
    let added: [AddedToken]

    /// Reads the algorithm and the added tokens of a Hugging Face `tokenizer.json`.
    ///
    /// - Parameter configuration: `tokenizer_config.json`. Its `added_tokens_decoder` can add
    ///   tokens, and overrides which tokens are special and which strip whitespace.
    init(_ json: JSONValue, configuration: JSONValue?) throws(CheckpointError) {
        self.json = json
        model = json["model"] ?? .null
        var added = try Self.addedTokens(json["added_tokens"])
        Self.merge(configuration?["added_tokens_decoder"]?.object, into: &added, model["vocab"])
        self.added = added
        let type = model["type"]?.string ?? Self.unnamedType(of: model)?.rawValue
        guard let known = type.flatMap({ ModelType(rawValue: $0) }) else {
            throw .unsupported(
                file: Self.name, what: "tokenizer type", found: type ?? "none",
                supported: ModelType.allCases.map(\.rawValue))
        }
        modelType = known
    }

    /// Wraps a legacy tokenizer (`vocab.json` or `vocab.txt`) that was converted to
    /// `tokenizer.json` form.
    init(_ json: JSONValue, _ modelType: ModelType, _ added: [AddedToken]) {
        self.json = json
        model = json["model"] ?? .null
        self.modelType = modelType
        self.added = added
    }

    /// Infers a tokenizer's algorithm from the keys in `tokenizer.json` when the file omits
    /// `model.type`, as older BERT files do.
    private static func unnamedType(of model: JSONValue) -> ModelType? {
        if model["merges"] != nil { return .bytePairs }
        if model["continuing_subword_prefix"] != nil || model["max_input_chars_per_word"] != nil {
            return .wordPiece
        }
        return model["vocab"]?.array == nil ? nil : .unigram
    }

    private static func addedTokens(_ list: JSONValue?) throws(CheckpointError) -> [AddedToken] {
        var added: [AddedToken] = []
        for token in list?.array ?? [] {
            guard let id = token["id"]?.integer, (0..<Limits.vocabularyCount).contains(id),
                let text = token["content"]?.string
            else {
                throw wrong("added_tokens", "an id and a content field", token.kind)
            }
            added.append(addedToken(token, id: id, text: text))
        }
        return added
    }

    static func addedToken(_ token: JSONValue, id: Int, text: String) -> AddedToken {
        let isSpecial = token["special"]?.bool ?? false
        var traits: TokenizerModel.TokenTraits = []
        if token["lstrip"]?.bool ?? false { traits.insert(.stripsLeft) }
        if token["rstrip"]?.bool ?? false { traits.insert(.stripsRight) }
        if token["single_word"]?.bool ?? false { traits.insert(.isWord) }
        if token["normalized"]?.bool ?? !isSpecial { traits.insert(.isNormalized) }
        return AddedToken(id: id, text: text, isSpecial: isSpecial, traits: traits)
    }

    /// Merges the `added_tokens_decoder` of `tokenizer_config.json` into a tokenizer's added
    /// tokens. Existing tokens take on its flags. A new token is skipped unless it has the next
    /// free ID, because transformers would renumber it.
    static func merge(
        _ tokens: JSONObject?, into added: inout [AddedToken], _ vocabulary: JSONValue?
    ) {
        let known = vocabulary?.object
        let count = known?.keys.count ?? vocabulary?.array?.count ?? 0
        let sorted = zip(tokens?.keys ?? [], tokens?.values ?? []).compactMap { key, value in
            Int(key).map { ($0, value) }
        }.sorted { $0.0 < $1.0 }
        var places: [[UInt8]: Int] = [:]
        for (index, token) in added.enumerated() { places[Array(token.text.utf8)] = index }
        var next = max(count, (added.map(\.id).max() ?? -1) + 1)
        for (id, value) in sorted where (0..<Limits.vocabularyCount).contains(id) {
            guard let text = value["content"]?.string, !text.isEmpty else { continue }
            let token = addedToken(value, id: id, text: text)
            if let index = places[Array(text.utf8)] {
                if added[index].id == id { added[index] = token }
            } else if known?[text]?.integer ?? next == id {
                places[Array(text.utf8)] = added.count
                added.append(token)
                next = max(next, id + 1)
            }
        }
    }

    static func wrong(_ key: String, _ expected: String, _ found: String) -> CheckpointError {
        .metadata(file: name, key: key, expected: expected, found: found)
    }

    static func unsupported(_ what: String, _ step: JSONValue?, _ supported: [String])
        -> CheckpointError
    {
        .unsupported(
            file: name, what: what, found: step?["type"]?.string ?? step?.kind ?? "nothing",
            supported: supported)
    }

    /// Flattens a `tokenizer.json` processing step, such as a normalizer, or arbitrarily nested
    /// sequences of steps, into a list.
    static func flat(_ step: JSONValue?, _ list: String) -> [JSONValue] {
        guard let step, step != .null else { return [] }
        guard let steps = step[list]?.array else { return [step] }
        return steps.flatMap { flat($0, list) }
    }

    /// The token IDs, such as BOS and EOS, that the post-processor in `tokenizer.json` adds before
    /// and after every text.
    func surroundings() throws(CheckpointError) -> (prefix: [Int], suffix: [Int]) {
        var prefix: [Int] = []
        var suffix: [Int] = []
        for step in Self.flat(json["post_processor"], "processors") {
            switch step["type"]?.string {
            case "TemplateProcessing":
                var isBehind = false
                for part in step["single"]?.array ?? [] {
                    if part["Sequence"] != nil { isBehind = true }
                    guard let name = part["SpecialToken"]?["id"]?.string else { continue }
                    let ids =
                        step["special_tokens"]?[name]?["ids"]?.array?.compactMap(\.integer) ?? []
                    if isBehind { suffix += ids } else { prefix += ids }
                }
            case "BertProcessing", "RobertaProcessing":
                prefix += [step["cls"]?.array?.last?.integer].compactMap { $0 }
                suffix += [step["sep"]?.array?.last?.integer].compactMap { $0 }
            case "ByteLevel", nil: break
            default:
                throw Self.unsupported(
                    "post-processor", step,
                    ["TemplateProcessing", "BertProcessing", "RobertaProcessing", "ByteLevel"])
            }
        }
        return (prefix, suffix)
    }

    /// Whether the decoder in `tokenizer.json` removes the leading space from decoded text.
    func dropsFirstSpace() -> Bool {
        Self.flat(json["decoder"], "decoders").contains { step in
            switch step["type"]?.string {
            case "Strip": step["content"]?.string == " " && (step["start"]?.integer ?? 0) > 0
            case "Metaspace":
                (step["prepend_scheme"]?.string ?? "always") != "never"
                    && (step["add_prefix_space"]?.bool ?? true)
            case "WordPiece": true
            default: false
            }
        }
    }

    /// Reads the vocabulary in `tokenizer.json`, without added tokens. The file has either an
    /// object that maps text to IDs, or a list of texts with scores.
    func vocabulary() throws(CheckpointError) -> [Token] {
        if modelType == .unigram { return try scoredTokens() }
        guard let vocabulary = model["vocab"]?.object else {
            throw Self.wrong("model.vocab", "an object", model["vocab"]?.kind ?? "no such key")
        }
        var tokens: [Token] = []
        tokens.reserveCapacity(vocabulary.keys.count)
        for (text, value) in zip(vocabulary.keys, vocabulary.values) {
            guard let id = value.integer, (0..<Limits.vocabularyCount).contains(id) else {
                throw Self.wrong(
                    "model.vocab", "IDs from 0 to \(Limits.vocabularyCount - 1)",
                    "\(value.kind) for '\(text.prefix(80))'")
            }
            tokens.append(Token(text: text, id: id))
        }
        return tokens
    }

    private func scoredTokens() throws(CheckpointError) -> [Token] {
        guard let list = model["vocab"]?.array, list.count <= Limits.vocabularyCount else {
            throw Self.wrong(
                "model.vocab", "an array of up to \(Limits.vocabularyCount) tokens",
                model["vocab"]?.kind ?? "no such key")
        }
        var tokens: [Token] = []
        tokens.reserveCapacity(list.count)
        for (id, token) in list.enumerated() {
            guard let parts = token.array, parts.count == 2, let text = parts[0].string,
                let score = parts[1].number
            else {
                throw Self.wrong("model.vocab", "pairs of a token and a score", token.kind)
            }
            tokens.append(Token(text: text, id: id, score: score))
        }
        return tokens
    }

    /// Reads the BPE merges in `tokenizer.json`, in either form: "a b" or ["a", "b"].
    func mergePairs() throws(CheckpointError) -> [MergePair] {
        guard let merges = model["merges"]?.array else {
            throw Self.wrong("model.merges", "an array", model["merges"]?.kind ?? "no such key")
        }
        var pairs: [MergePair] = []
        pairs.reserveCapacity(merges.count)
        for merge in merges {
            let parts = merge.array?.compactMap(\.string) ?? []
            let pair =
                parts.count == 2
                ? MergePair(parts[0].utf8, parts[1].utf8)
                : merge.string.flatMap { MergePair(line: $0) }
            guard let pair else { throw Self.wrong("model.merges", "two tokens", merge.kind) }
            pairs.append(pair)
        }
        return pairs
    }
}

extension TokenizerFile {
    private var preTokenizers: [JSONValue] { Self.flat(json["pre_tokenizer"], "pretokenizers") }

    /// Whether a `tokenizer.json` is byte-level, with a vocabulary written in GPT-2's printable
    /// characters for bytes.
    var isByteLevel: Bool {
        (preTokenizers + Self.flat(json["normalizer"], "normalizers")).contains {
            $0["type"]?.string == "ByteLevel"
        }
    }

    func normalizations() throws(CheckpointError) -> [Normalization] {
        var steps: [Normalization] = []
        for step in Self.flat(json["normalizer"], "normalizers") {
            switch step["type"]?.string {
            case "NFC": steps.append(.composed)
            case "NFD": steps.append(.decomposed)
            case "NFKC": steps.append(.compatiblyComposed)
            case "NFKD": steps.append(.compatiblyDecomposed)
            case "Lowercase": steps.append(.lowercased)
            case "StripAccents": steps.append(.withoutMarks)
            case "Strip":
                steps.append(
                    .trimmed(
                        left: step["strip_left"]?.bool ?? true,
                        right: step["strip_right"]?.bool ?? true))
            case "Prepend": steps.append(.prefixed(step["prepend"]?.string ?? ""))
            case "Replace":
                let content = step["content"]?.string ?? ""
                if let text = step["pattern"]?["String"]?.string {
                    steps.append(.replaced(text, by: content))
                } else {
                    let text = step["pattern"]?["Regex"]?.string ?? ""
                    steps.append(.replacedMatches(try Self.translated(text), by: content))
                }
            case "Precompiled":
                let text = step["precompiled_charsmap"]?.string
                guard let table = Base64.bytes(ofCanonical: text ?? "") else {
                    throw Self.wrong(
                        "normalizer.precompiled_charsmap", "base64", "'\((text ?? "").prefix(80))'")
                }
                if !table.isEmpty { steps.append(.replacedByTable(table, .clusters)) }
            case "BertNormalizer": steps += bertSteps(step)
            case "ByteLevel":
                // A pre-tokenizer after it would see the characters of `ByteToUnicode`.
                guard preTokenizers.isEmpty else {
                    throw Self.unsupported(
                        "normalizer before a pre-tokenizer", step,
                        ["ByteLevel as the last pre-tokenizer"])
                }
            default:
                throw Self.unsupported(
                    "normalizer", step,
                    [
                        "NFC", "NFD", "NFKC", "NFKD", "Lowercase", "StripAccents", "Strip",
                        "Prepend", "Replace", "Precompiled", "BertNormalizer", "ByteLevel",
                    ])
            }
        }
        return steps
    }

    private func bertSteps(_ step: JSONValue) -> [Normalization] {
        let lowercases = step["lowercase"]?.bool ?? true
        var steps: [Normalization] = []
        if step["clean_text"]?.bool ?? true { steps.append(.cleaned) }
        if step["handle_chinese_chars"]?.bool ?? true { steps.append(.spacedIdeographs) }
        if step["strip_accents"]?.bool ?? lowercases { steps += [.decomposed, .withoutAccents] }
        if lowercases { steps.append(.lowercased) }
        return steps
    }

    func splittings() throws(CheckpointError) -> [Splitting] {
        var steps: [Splitting] = []
        var seesBytes = false
        for step in preTokenizers {
            // Steps after ByteLevel see its characters.
            if seesBytes { steps.append(.byteToUnicode) }
            seesBytes = false
            switch step["type"]?.string {
            case "Split": steps.append(try split(step))
            case "Digits":
                let isSingle = step["individual_digits"]?.bool ?? false
                steps.append(.isolating(isSingle ? #"\p{N}"# : #"\p{N}+"#))
            case "Punctuation":
                let behavior = try behavior(of: step, standard: .isolated)
                steps.append(.pattern(Self.punctuation, behavior, isInverted: false))
            case "ByteLevel":
                seesBytes = true
                if step["add_prefix_space"]?.bool ?? true { steps.append(.spacePrefix) }
                if step["use_regex"]?.bool ?? true {
                    steps.append(.isolating(PreTokenizerPatterns.gpt2))
                }
            case "BertPreTokenizer":
                steps.append(.pattern(Self.whitespace, .removed, isInverted: false))
                steps.append(.isolating(Self.punctuation))
            case "Whitespace":
                let word = PatternDialect.rustWord
                let pattern = "[\(word)]+|[^\(word)\(PatternDialect.space)]+"
                steps.append(.pattern(pattern, .removed, isInverted: true))
            case "WhitespaceSplit":
                steps.append(.pattern(Self.whitespace, .removed, isInverted: false))
            case "CharDelimiterSplit":
                let delimiter = PatternDialect.quoted(step["delimiter"]?.string ?? " ")
                steps.append(.pattern(delimiter, .removed, isInverted: false))
            case "Metaspace": steps.append(try spaceMarks(step))
            default:
                throw Self.unsupported(
                    "pre-tokenizer", step,
                    [
                        "Split", "Digits", "Punctuation", "ByteLevel", "BertPreTokenizer",
                        "Whitespace", "WhitespaceSplit", "CharDelimiterSplit", "Metaspace",
                    ])
            }
        }
        return steps
    }

    private static let whitespace = "[\(PatternDialect.space)]"
    /// A regular expression for punctuation: Unicode category P and the ASCII symbols.
    private static let punctuation = #"[\p{P}$+<=>^`|~]"#

    private static func translated(_ pattern: String) throws(CheckpointError) -> String {
        guard let translated = PatternDialect.translated(pattern) else {
            throw .unsupported(
                file: name, what: "regular expression", found: String(pattern.prefix(80)),
                supported: ["Oniguruma patterns that PCRE2 can express"])
        }
        return translated
    }

    private func split(_ step: JSONValue) throws(CheckpointError) -> Splitting {
        let pattern: String
        if let text = step["pattern"]?["String"]?.string {
            pattern = PatternDialect.quoted(text)
        } else if let text = step["pattern"]?["Regex"]?.string {
            pattern = try Self.translated(text)
        } else {
            throw Self.wrong("pre_tokenizer.pattern", "a String or a Regex", step.kind)
        }
        return .pattern(
            pattern, try behavior(of: step, standard: .isolated),
            isInverted: step["invert"]?.bool ?? false)
    }

    private func behavior(of step: JSONValue, standard: Splitting.Behavior) throws(CheckpointError)
        -> Splitting.Behavior
    {
        switch step["behavior"]?.string {
        case nil: return standard
        case "Isolated": return .isolated
        case "Removed": return .removed
        case "MergedWithPrevious": return .mergedWithPrevious
        case "MergedWithNext": return .mergedWithNext
        case "Contiguous": return .contiguous
        case .some(let other):
            throw .unsupported(
                file: Self.name, what: "split behavior", found: other,
                supported: [
                    "Isolated", "Removed", "MergedWithPrevious", "MergedWithNext", "Contiguous",
                ])
        }
    }

    private func spaceMarks(_ step: JSONValue) throws(CheckpointError) -> Splitting {
        guard step["replacement"]?.string ?? "▁" == "▁" else {
            throw .unsupported(
                file: Self.name, what: "whitespace marker",
                found: step["replacement"]?.string ?? "", supported: ["U+2581"])
        }
        let splits = step["split"]?.bool ?? true
        switch step["prepend_scheme"]?.string {
        case "never": return .spaceMarks(.never, splits: splits)
        case "first": return .spaceMarks(.first, splits: splits)
        default:
            let isWanted = step["add_prefix_space"]?.bool ?? true
            return .spaceMarks(isWanted ? .always : .never, splits: splits)
        }
    }
}

extension TokenizerModel {
    /// Loads the tokenizer of a Hugging Face model directory from `tokenizer.json`, falling back to
    /// `tokenizer.model`, then `tekken.json`, then `vocab.json` or `vocab.txt`, then a tiktoken
    /// vocabulary.
    init(huggingFace checkpoint: Checkpoint) throws(CheckpointError) {
        let configuration = try checkpoint.json(named: "tokenizer_config.json")
        if let json = try checkpoint.json(named: TokenizerFile.name) {
            let file = try TokenizerFile(json, configuration: configuration)
            try self.init(file, checkpoint.metadata)
        } else if let region = try checkpoint.content(ofFile: SentencePieceFile.name) {
            if TiktokenFile.isFormat(of: region) {
                try self.init(tiktoken: region, named: SentencePieceFile.name, checkpoint)
            } else {
                try self.init(sentencePiece: region, checkpoint)
            }
        } else if let json = try checkpoint.json(named: TekkenFile.name) {
            try self.init(tekken: TekkenFile(json), checkpoint.metadata)
        } else if LegacyVocabulary.family(of: checkpoint, configuration) == nil,
            let name = TiktokenFile.name(in: checkpoint),
            let region = try checkpoint.content(ofFile: name)
        {
            try self.init(tiktoken: region, named: name, checkpoint)
        } else if let older = try LegacyVocabulary(checkpoint, configuration) {
            try self.init(older.file(checkpoint, configuration), checkpoint.metadata)
        } else {
            throw .missingFile(name: TokenizerFile.name, wantedBy: "a Hugging Face model")
        }
    }

    /// Whether a model directory has no usable tokenizer files.
    public static func isAbsent(in checkpoint: Checkpoint) throws(CheckpointError) -> Bool {
        guard checkpoint.format == .safetensors, checkpoint.file(named: TokenizerFile.name) == nil,
            checkpoint.file(named: SentencePieceFile.name) == nil,
            checkpoint.file(named: TekkenFile.name) == nil
        else { return false }
        if let name = TiktokenFile.name(in: checkpoint),
            (try? TiktokenFamily(of: checkpoint, file: name, tokenCount: nil)) != nil
        {
            return false
        }
        let configuration = try checkpoint.json(named: "tokenizer_config.json")
        return LegacyVocabulary.family(of: checkpoint, configuration) == nil
    }

    /// Creates a vocabulary of empty tokens, for models without a tokenizer.
    public init(withoutTexts count: Int, eosIDs: [Int]) {
        self.init(
            kind: .bytePairs, tokens: Array(repeating: [], count: count),
            types: Array(repeating: .unused, count: count))
        self.eosIDs = eosIDs
    }

    private init(_ file: TokenizerFile, _ metadata: Metadata) throws(CheckpointError) {
        let kind: Kind =
            switch file.modelType {
            case .wordPiece: .wordPiece
            case .unigram: .unigram
            case .bytePairs: file.isByteLevel ? .bytePairs : .characterPairs
            }
        self.init(kind: kind, tokens: [], types: [])
        let texts = try setVocabulary(file)
        normalizations = try file.normalizations()
        splittings = try file.splittings()
        dropsFirstSpace = file.dropsFirstSpace()
        switch kind {
        case .wordPiece: try setWordPieceTokens(texts, file)
        case .unigram: tokens = texts.map { Array($0.utf8) }
        default: try setPairs(texts, file)
        }
        if kind == .unigram {
            try setUnknown(file)
        } else if let unknown = file.model["unk_token"]?.string {
            unknownID = texts.firstIndex { Array($0.utf8) == Array(unknown.utf8) }
        }
        try setSurroundings(file, metadata)
        chatTemplate = try metadata.string("tokenizer.chat_template")
    }

    private mutating func setPairs(_ texts: [String], _ file: TokenizerFile) throws(CheckpointError)
    {
        for key in ["continuing_subword_prefix", "end_of_word_suffix"] {
            if let mark = file.model[key]?.string, !mark.isEmpty {
                throw .unsupported(
                    file: TokenizerFile.name, what: "\(key) of a BPE model", found: mark,
                    supported: ["none"])
            }
        }
        if kind == .bytePairs {
            let traits = traits
            setTokens(fromUnicode: texts)
            self.traits = traits
        } else {
            tokens = texts.map { Array($0.utf8) }
            fusesUnknown = file.model["fuse_unk"]?.bool ?? false
        }
        setMerges(try file.mergePairs(), of: texts)
        ignoresMerges = file.model["ignore_merges"]?.bool ?? false
    }

    /// Sets a unigram tokenizer's unknown token from `unk_id` in `tokenizer.json`.
    private mutating func setUnknown(_ file: TokenizerFile) throws(CheckpointError) {
        guard let value = file.model["unk_id"], value != .null else { return }
        guard let id = value.integer, tokens.indices.contains(id) else {
            throw TokenizerFile.wrong("model.unk_id", "a token ID", value.kind)
        }
        unknownID = id
        if types[id] == .normal { types[id] = .unknown }
    }

    private mutating func setWordPieceTokens(
        _ texts: [String], _ file: TokenizerFile
    ) throws(CheckpointError) {
        let mark = Array((file.model["continuing_subword_prefix"]?.string ?? "##").utf8)
        tokens = texts.map { Array($0.utf8) }
        for id in tokens.indices where types[id] == .normal && tokens[id].starts(with: mark) {
            guard tokens[id].count > mark.count, !mark.isEmpty else { continue }
            tokens[id].removeFirst(mark.count)
            traits[id].insert(.continuesWord)
        }
        let limit = file.model["max_input_chars_per_word"]?.integer ?? 100
        guard (1...Limits.tokenByteCount).contains(limit) else {
            throw TokenizerFile.wrong(
                "model.max_input_chars_per_word", "1 to \(Limits.tokenByteCount)",
                "\(limit)")
        }
        wordCharacterCount = limit
    }

    private mutating func setSurroundings(
        _ file: TokenizerFile, _ metadata: Metadata
    ) throws(CheckpointError) {
        let configured = try metadata.integers("tokenizer.ggml.bos_token_id")?.first.map { Int($0) }
        eosIDs = try metadata.integers("tokenizer.ggml.eos_token_id")?.map { Int($0) } ?? []
        // Use only the post-processor, since transformers ignores `add_bos_token` with this file.
        (prefixIDs, suffixIDs) = try file.surroundings()
        try keepEnds(metadata)
        bosID = prefixIDs.first ?? configured.flatMap { tokens.indices.contains($0) ? $0 : nil }
    }

    /// Drops EOS IDs that the model can't produce. If the remaining ones lie beyond the tokenizer's
    /// vocabulary, it is padded with unused tokens.
    mutating func keepEnds(_ metadata: Metadata) throws(CheckpointError) {
        let architecture = try metadata.string("general.architecture") ?? ""
        let count = try metadata.integer(architecture + ".vocab_size") ?? 0
        eosIDs.removeAll { $0 < 0 || $0 >= max(tokens.count, min(count, Limits.vocabularyCount)) }
        guard let highest = eosIDs.max(), highest >= tokens.count else { return }
        let more = highest + 1 - tokens.count
        tokens += Array(repeating: [], count: more)
        types += Array(repeating: .unused, count: more)
        traits += Array(repeating: [], count: more)
        if !scores.isEmpty { scores += Array(repeating: -.infinity, count: more) }
    }

    /// Reads the vocabulary of a `tokenizer.json`: sets each token's type, and returns the token
    /// texts indexed by ID.
    private mutating func setVocabulary(_ file: TokenizerFile) throws(CheckpointError) -> [String] {
        let vocabulary = try file.vocabulary()
        let highest = (vocabulary.map(\.id) + file.added.map(\.id)).max() ?? -1
        // IDs may have a few gaps, but a huge ID in a small file is invalid.
        guard highest < 2 * (vocabulary.count + file.added.count) + 1_024 else {
            throw TokenizerFile.wrong(
                "model.vocab", "IDs without large gaps", "the ID \(highest)")
        }
        var texts = Array(repeating: "", count: highest + 1)
        types = Array(repeating: .unused, count: highest + 1)
        traits = Array(repeating: [], count: highest + 1)
        if kind == .unigram {
            // Added tokens are not part of the unigram model.
            scores = Array(repeating: -.infinity, count: highest + 1)
        }
        let fallsBackToBytes =
            file.model["byte_fallback"]?.bool ?? false
            && (kind == .characterPairs || kind == .unigram)
        for token in vocabulary {
            texts[token.id] = token.text
            if kind == .unigram { scores[token.id] = token.score }
            let isByte = fallsBackToBytes && byteValue(ofToken: Array(token.text.utf8)) != nil
            types[token.id] = isByte ? .byte : .normal
        }
        for token in file.added {
            texts[token.id] = token.text
            types[token.id] = token.isSpecial ? .control : .userDefined
            traits[token.id] = token.traits
        }
        return texts
    }
}
