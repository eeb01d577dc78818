import Checkpoints
import JSON
import Primitives

/// Reads the tokenizer formats that predate `tokenizer.json`: `vocab.json` with `merges.txt`, or
/// `vocab.txt`.
///
/// These files don't describe normalization, pre-tokenization or post-processing, so those are
/// inferred from the class in `tokenizer_config.json` or from the model's architecture (see
/// `models/*/tokenization_*.py` in transformers). The result is converted to `tokenizer.json` form.
struct LegacyVocabulary {
    static let mapName = "vocab.json"
    static let mergesName = "merges.txt"
    static let listName = "vocab.txt"

    /// A family of legacy tokenizers, such as GPT-2's or BERT's, that share their processing steps
    /// and default special tokens.
    enum Family {
        case gpt2, qwen2, roberta, bert

        /// Looks up the legacy tokenizer family for a Hugging Face class name, such as
        /// `GPT2Tokenizer`.
        init?(className: String) {
            switch className.hasSuffix("Fast") ? String(className.dropLast(4)) : className {
            case "GPT2Tokenizer", "CodeGenTokenizer": self = .gpt2
            case "Qwen2Tokenizer": self = .qwen2
            case "RobertaTokenizer": self = .roberta
            case "BertTokenizer", "DistilBertTokenizer": self = .bert
            default: return nil
            }
        }

        /// Infers the legacy tokenizer family from the model's GGUF or transformers architecture
        /// name, for checkpoints that name no tokenizer class.
        init?(architecture: String, isList: Bool) {
            switch architecture {
            case "qwen2", "qwen3", "qwen3moe", "qwen3_moe": self = .qwen2
            case "phi", "phi2": self = .gpt2
            case "bert", "roberta", "distilbert": self = isList ? .bert : .roberta
            default: return nil
            }
        }

        var specialTexts: [String: String] {
            let end = "<|endoftext|>"
            return switch self {
            case .gpt2: ["bos_token": end, "eos_token": end, "unk_token": end]
            case .qwen2: ["eos_token": end, "unk_token": end, "pad_token": end]
            case .roberta:
                [
                    "bos_token": "<s>", "eos_token": "</s>", "sep_token": "</s>",
                    "cls_token": "<s>", "unk_token": "<unk>", "pad_token": "<pad>",
                    "mask_token": "<mask>",
                ]
            case .bert:
                [
                    "unk_token": "[UNK]", "sep_token": "[SEP]", "pad_token": "[PAD]",
                    "cls_token": "[CLS]", "mask_token": "[MASK]",
                ]
            }
        }

        /// Whether this tokenizer family stores its vocabulary in `vocab.txt`, one token per line,
        /// rather than in `vocab.json`.
        var isList: Bool { self == .bert }
    }

    let family: Family
    /// A legacy tokenizer's vocabulary, which maps each token's text to its ID.
    let vocabulary: JSONObject
    let merges: [JSONValue]

    /// Reads a checkpoint's `vocab.json` and `merges.txt`, or its `vocab.txt`. Returns nil if it
    /// has no such vocabulary.
    init?(_ checkpoint: Checkpoint, _ configuration: JSONValue?) throws(CheckpointError) {
        guard let name = Self.name(in: checkpoint) else { return nil }
        guard let family = Self.family(of: checkpoint, configuration) else {
            throw .unsupported(
                file: name, what: "tokenizer_class of a directory without tokenizer.json",
                found: configuration?["tokenizer_class"]?.string ?? "none",
                supported: [
                    "GPT2Tokenizer", "CodeGenTokenizer", "Qwen2Tokenizer", "RobertaTokenizer",
                    "BertTokenizer (vocab.txt)",
                ])
        }
        self.family = family
        vocabulary = try family.isList ? Self.list(checkpoint) : Self.map(checkpoint)
        merges = family.isList ? [] : try Self.merges(checkpoint)
    }

    /// The name of the checkpoint's legacy vocabulary file (`vocab.json` or `vocab.txt`), or nil if
    /// it has none.
    private static func name(in checkpoint: Checkpoint) -> String? {
        [mapName, listName].first { checkpoint.file(named: $0) != nil }
    }

    /// The tokenizer family, such as GPT-2 or BERT, of a checkpoint with a `vocab.json` or
    /// `vocab.txt`. Nil if it has neither or the family is unknown.
    static func family(of checkpoint: Checkpoint, _ configuration: JSONValue?) -> Family? {
        guard let name = name(in: checkpoint) else { return nil }
        let isList = name == listName
        let family =
            if let className = configuration?["tokenizer_class"]?.string {
                Family(className: className)
            } else {
                Family(architecture: checkpoint.architecture, isList: isList)
            }
        return family?.isList == isList ? family : nil
    }

    private static func map(_ checkpoint: Checkpoint) throws(CheckpointError) -> JSONObject {
        let json = try checkpoint.json(named: mapName)
        guard let map = json?.object else {
            throw .metadata(
                file: mapName, key: "the whole file", expected: "an object that maps tokens to IDs",
                found: json?.kind ?? "nothing")
        }
        for (text, value) in zip(map.keys, map.values) {
            guard let id = value.integer, (0..<Limits.vocabularyCount).contains(id) else {
                throw .metadata(
                    file: mapName, key: String(text.prefix(80)),
                    expected: "an ID from 0 to \(Limits.vocabularyCount - 1)", found: value.kind)
            }
        }
        return map
    }

    /// Reads a `vocab.txt` vocabulary: one token per line, with the line's index as its ID. The
    /// last of any duplicates wins.
    private static func list(_ checkpoint: Checkpoint) throws(CheckpointError) -> JSONObject {
        let lines = try lines(of: listName, checkpoint)
        guard lines.count <= Limits.vocabularyCount else {
            throw .malformed(
                file: listName, offset: 0, expected: "at most \(Limits.vocabularyCount) lines",
                found: "\(lines.count)")
        }
        var object = JSONObject()
        for (id, text) in lines.enumerated().reversed() {
            object.add(.integer(Int64(id)), for: text)
        }
        return object
    }

    private static func merges(_ checkpoint: Checkpoint) throws(CheckpointError) -> [JSONValue] {
        var merges: [JSONValue] = []
        for (index, line) in try lines(of: mergesName, checkpoint).enumerated() {
            guard !line.isEmpty, !line.hasPrefix("#version") else { continue }
            guard MergePair(line: line) != nil else {
                throw .metadata(
                    file: mergesName, key: "line \(index + 1)",
                    expected: "two tokens separated by a space",
                    found: "'\(line.prefix(80))'")
            }
            merges.append(.string(line))
        }
        return merges
    }

    private static func lines(of name: String, _ checkpoint: Checkpoint) throws(CheckpointError)
        -> [String]
    {
        guard let region = checkpoint.file(named: name) else {
            throw .missingFile(name: name, wantedBy: mapName)
        }
        var lines = region.bytes.split(
            separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        var texts: [String] = []
        for line in lines {
            let end = line.last == UInt8(ascii: "\r") ? line.dropLast() : line
            guard let text = String(validating: end, as: UTF8.self) else {
                throw .malformed(
                    file: name, offset: line.startIndex, expected: "a line of UTF-8",
                    found: "\(line.count) bytes of invalid UTF-8")
            }
            texts.append(text)
        }
        return texts
    }
}

extension LegacyVocabulary {
    /// Converts a legacy tokenizer (`vocab.json` or `vocab.txt`) to the equivalent `tokenizer.json`
    /// form.
    func file(_ checkpoint: Checkpoint, _ configuration: JSONValue?) throws(CheckpointError)
        -> TokenizerFile
    {
        let map = try checkpoint.json(named: AddedTokens.specialName)
        var special: [String: String] = [:]
        for key in AddedTokens.specialKeys {
            // An explicit null means that there is no such token.
            let said = configuration?[key] ?? map?[key]
            special[key] = said.map(AddedTokens.text) ?? family.specialTexts[key]
        }
        let added = try tokens(special, checkpoint, configuration)
        func id(_ text: String) -> Int? {
            added.first { Array($0.text.utf8) == Array(text.utf8) }?.id
                ?? vocabulary[text]?.integer
        }
        var model: [(String, JSONValue)] = [
            ("type", .string(family.isList ? "WordPiece" : "BPE")), ("vocab", .object(vocabulary)),
        ]
        if family.isList {
            model.append(("unk_token", special["unk_token"].map { .string($0) } ?? .null))
        } else {
            model.append(("merges", .array(merges)))
        }
        let (before, behind) = surroundings(special, configuration)
        let json = Self.object([
            ("model", Self.object(model)), ("normalizer", normalizer(configuration)),
            ("pre_tokenizer", preTokenizer(configuration)),
            ("post_processor", Self.surrounding(before, behind, ids: id)),
            ("decoder", Self.step(family.isList ? "WordPiece" : "ByteLevel")),
        ])
        return TokenizerFile(json, family.isList ? .wordPiece : .bytePairs, added)
    }

    /// Returns the tokens that a legacy tokenizer adds to its base vocabulary, including configured
    /// special tokens that have no ID yet.
    private func tokens(
        _ special: [String: String], _ checkpoint: Checkpoint, _ configuration: JSONValue?
    ) throws(CheckpointError) -> [TokenizerFile.AddedToken] {
        let older = try AddedTokens(checkpoint)
        let decoder = configuration?["added_tokens_decoder"]?.object
        var added = decoder == nil ? older.tokens : []
        if let far = added.first(where: { !(0..<Limits.vocabularyCount).contains($0.id) }) {
            throw older.wrong("\(far.id)", for: far.text)
        }
        TokenizerFile.merge(decoder, into: &added, .object(vocabulary))
        let highest = (added.map(\.id) + vocabulary.values.compactMap(\.integer)).max() ?? -1
        var next = highest + 1
        for text in AddedTokens.specialKeys.compactMap({ special[$0] }) where !text.isEmpty {
            guard !added.contains(where: { Array($0.text.utf8) == Array(text.utf8) }) else {
                continue
            }
            let id = vocabulary[text]?.integer ?? next
            guard id < Limits.vocabularyCount else { continue }
            added.append(
                TokenizerFile.AddedToken(id: id, text: text, isSpecial: true, traits: []))
            next = max(next, id + 1)
        }
        return added
    }

    private func normalizer(_ configuration: JSONValue?) -> JSONValue {
        switch family {
        case .gpt2, .roberta: .null
        case .qwen2: Self.step("NFC")
        case .bert:
            Self.step(
                "BertNormalizer",
                [
                    (
                        "handle_chinese_chars",
                        configuration?["tokenize_chinese_chars"] ?? .bool(true)
                    ),
                    ("strip_accents", configuration?["strip_accents"] ?? .null),
                    ("lowercase", configuration?["do_lower_case"] ?? .bool(true)),
                ])
        }
    }

    private func preTokenizer(_ configuration: JSONValue?) -> JSONValue {
        let prefix = (
            "add_prefix_space", JSONValue.bool(configuration?["add_prefix_space"]?.bool ?? false)
        )
        switch family {
        case .gpt2, .roberta: return Self.step("ByteLevel", [prefix])
        case .bert: return Self.step("BertPreTokenizer")
        case .qwen2:
            let pattern = Self.object([("Regex", .string(PreTokenizerPatterns.qwen2))])
            let steps = [
                Self.step("Split", [("pattern", pattern), ("behavior", .string("Isolated"))]),
                Self.step("ByteLevel", [prefix, ("use_regex", .bool(false))]),
            ]
            return Self.step("Sequence", [("pretokenizers", .array(steps))])
        }
    }

    private func surroundings(_ special: [String: String], _ configuration: JSONValue?)
        -> (before: [String], behind: [String])
    {
        func texts(_ key: String, if isWanted: Bool) -> [String] {
            isWanted ? [special[key]].compactMap { $0 } : []
        }
        switch family {
        case .bert, .roberta:
            return (texts("cls_token", if: true), texts("sep_token", if: true))
        case .gpt2, .qwen2:
            return (
                texts("bos_token", if: configuration?["add_bos_token"]?.bool ?? false),
                texts("eos_token", if: configuration?["add_eos_token"]?.bool ?? false)
            )
        }
    }

    private static func surrounding(
        _ before: [String], _ behind: [String], ids: (String) -> Int?
    ) -> JSONValue {
        func part(_ text: String) -> JSONValue {
            object([("SpecialToken", object([("id", .string(text))]))])
        }
        let sequence = object([("Sequence", object([("id", .string("A"))]))])
        let special = (before + behind).map { text in
            (text, object([("ids", .array(ids(text).map { [.integer(Int64($0))] } ?? []))]))
        }
        return step(
            "TemplateProcessing",
            [
                ("single", .array(before.map(part) + [sequence] + behind.map(part))),
                ("special_tokens", object(special)),
            ])
    }

    private static func step(_ type: String, _ members: [(String, JSONValue)] = []) -> JSONValue {
        object([("type", .string(type))] + members)
    }

    private static func object(_ members: [(String, JSONValue)]) -> JSONValue {
        var object = JSONObject()
        for (name, value) in members { object.add(value, for: name) }
        return .object(object)
    }
}
