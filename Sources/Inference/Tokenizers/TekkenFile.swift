import Checkpoints
import JSON
import Primitives

/// Parses a `tekken.json`, Mistral's vocabulary format. Tokens are byte strings in merge order, and
/// special tokens take the IDs before them.
///
/// The format follows `tokens/tokenizers/tekken.py` in mistral-common, and merging follows
/// tiktoken.
struct TekkenFile {
    static let name = "tekken.json"

    /// The versions of Mistral's chat format that have no special tokens around the system prompt.
    private static let olderVersions = ["v1", "v2", "v3"]
    /// Mistral's default special tokens in ID order, for `tekken.json` files that don't list them.
    private static let olderSpecials = [
        "<unk>", "<s>", "</s>", "[INST]", "[/INST]", "[AVAILABLE_TOOLS]", "[/AVAILABLE_TOOLS]",
        "[TOOL_RESULTS]", "[/TOOL_RESULTS]", "[TOOL_CALLS]", "[IMG]", "<pad>", "[IMG_BREAK]",
        "[IMG_END]", "[PREFIX]", "[MIDDLE]", "[SUFFIX]", "[SYSTEM_PROMPT]", "[/SYSTEM_PROMPT]",
        "[TOOL_CONTENT]",
    ]

    /// The pre-tokenizer's regular expression in `tekken.json`, before translation to PCRE2.
    let pattern: String
    /// The special tokens of Mistral's Tekken vocabulary, in ID order.
    private(set) var specials: [String]
    /// The regular tokens of Mistral's Tekken vocabulary in ID order, starting after the special
    /// tokens.
    private(set) var tokens: [[UInt8]] = []
    let chatTemplate: String

    init(_ json: JSONValue) throws(CheckpointError) {
        let configuration = json["config"] ?? .null
        guard let pattern = configuration["pattern"]?.string else {
            throw Self.wrong("config.pattern", "a string", configuration["pattern"])
        }
        self.pattern = pattern
        let count = try Self.integer("default_vocab_size", 1...Limits.vocabularyCount, in: json)
        let specialCount = try Self.integer("default_num_special_tokens", 0...count, in: json)
        let isOlder = Self.olderVersions.contains(configuration["version"]?.string ?? "")
        chatTemplate = isOlder ? FamilyTemplates.mistral : FamilyTemplates.mistralWithSystem
        specials = (0..<specialCount).map { "<SPECIAL_\($0)>" }
        try readSpecials(json["special_tokens"])
        try readTokens(json["vocab"], count - specialCount)
    }

    private mutating func readSpecials(_ list: JSONValue?) throws(CheckpointError) {
        guard let list, list != .null else {
            for (id, text) in Self.olderSpecials.enumerated() where id < specials.count {
                specials[id] = text
            }
            return
        }
        for token in list.array ?? [.null] {
            guard let id = token["rank"]?.integer, specials.indices.contains(id),
                let text = token["token_str"]?.string
            else {
                throw Self.wrong(
                    "special_tokens", "a rank below \(specials.count) and a token_str", token)
            }
            specials[id] = text
        }
    }

    private mutating func readTokens(_ list: JSONValue?, _ count: Int) throws(CheckpointError) {
        guard let list = list?.array, list.count >= count else {
            throw Self.wrong("vocab", "an array of at least \(count) tokens", list)
        }
        tokens.reserveCapacity(count)
        for (rank, token) in list.prefix(count).enumerated() {
            guard token["rank"]?.integer == rank,
                let bytes = token["token_bytes"]?.string.flatMap(Base64.bytes(ofCanonical:)),
                !bytes.isEmpty
            else {
                throw Self.wrong(
                    "vocab", "the rank \(rank) and its token_bytes in base64", token)
            }
            tokens.append(bytes)
        }
    }

    /// Derives BPE merges for a Tekken vocabulary, which lists none. Very long tokens are skipped.
    /// Throws if the vocabulary has a token twice.
    func merges() throws(CheckpointError) -> [TokenizerModel.Merge] {
        var seen = Set<[UInt8]>(minimumCapacity: tokens.count)
        if let rank = tokens.firstIndex(where: { !seen.insert($0).inserted }) {
            throw .metadata(
                file: Self.name, key: "vocab", expected: "distinct tokens",
                found: "a duplicate at rank \(rank)")
        }
        return TokenizerModel.Merge.all(
            ofRanked: tokens, firstID: specials.count, byteLimit: Limits.mergedTokenByteCount)
    }

    private static func integer(_ key: String, _ range: ClosedRange<Int>, in json: JSONValue)
        throws(CheckpointError) -> Int
    {
        let value = json["config"]?[key]
        guard let integer = value?.integer, range.contains(integer) else {
            throw wrong(
                "config.\(key)", "an integer from \(range.lowerBound) to \(range.upperBound)",
                value)
        }
        return integer
    }

    private static func wrong(_ key: String, _ expected: String, _ found: JSONValue?)
        -> CheckpointError
    {
        .metadata(file: name, key: key, expected: expected, found: found?.kind ?? "no such key")
    }
}

extension TokenizerModel {
    /// Builds a byte-level BPE tokenizer from Mistral's `tekken.json`.
    init(tekken file: TekkenFile, _ metadata: Metadata) throws(CheckpointError) {
        guard let pattern = PatternDialect.translated(file.pattern) else {
            throw .unsupported(
                file: TekkenFile.name, what: "regular expression",
                found: String(file.pattern.prefix(80)),
                supported: ["patterns that PCRE2 can express"])
        }
        self.init(
            kind: .bytePairs, tokens: file.specials.map { Array($0.utf8) } + file.tokens,
            types: Array(repeating: .control, count: file.specials.count)
                + Array(repeating: .normal, count: file.tokens.count))
        merges = try file.merges()
        splittings = [.isolating(pattern)]
        ignoresMerges = true
        bosID = specialID("<s>")
        prefixIDs = [bosID].compactMap { $0 }
        let ends = try metadata.integers("tokenizer.ggml.eos_token_id")?.map { Int($0) }
        eosIDs = ends ?? [specialID("</s>")].compactMap { $0 }
        try keepEnds(metadata)
        chatTemplate = try metadata.string("tokenizer.chat_template") ?? file.chatTemplate
    }
}
