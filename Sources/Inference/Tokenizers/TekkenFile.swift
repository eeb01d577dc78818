import Checkpoints
import JSON
import Primitives

/// A `tekken.json`: Mistral's vocabulary in the format of mistral-common. Tokens are bytes, in the
/// order of their merges; special tokens have the ids before them.
///
/// Layout and rules: mistral-common, `tokens/tokenizers/tekken.py`; merging: tiktoken.
struct TekkenFile {
    static let name = "tekken.json"

    /// Versions of the chat format without tokens around the system's text.
    private static let olderVersions = ["v1", "v2", "v3"]
    /// By id: the special tokens of files that don't list them.
    private static let olderSpecials = [
        "<unk>", "<s>", "</s>", "[INST]", "[/INST]", "[AVAILABLE_TOOLS]", "[/AVAILABLE_TOOLS]",
        "[TOOL_RESULTS]", "[/TOOL_RESULTS]", "[TOOL_CALLS]", "[IMG]", "<pad>", "[IMG_BREAK]",
        "[IMG_END]", "[PREFIX]", "[MIDDLE]", "[SUFFIX]", "[SYSTEM_PROMPT]", "[/SYSTEM_PROMPT]",
        "[TOOL_CONTENT]",
    ]

    /// The pre-tokenizer's pattern, not yet translated.
    let pattern: String
    /// By id.
    private(set) var specials: [String]
    /// By id, less the special tokens.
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
        chatTemplate = isOlder ? FallbackTemplates.mistral : FallbackTemplates.mistralWithSystem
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
            throw Self.wrong("vocab", "an array of \(count) tokens or more", list)
        }
        tokens.reserveCapacity(count)
        for (rank, token) in list.prefix(count).enumerated() {
            guard token["rank"]?.integer == rank,
                let bytes = token["token_bytes"]?.string.flatMap(bytes(ofBase64:)), !bytes.isEmpty
            else {
                throw Self.wrong(
                    "vocab", "the rank \(rank) and its token_bytes in base64", token)
            }
            tokens.append(bytes)
        }
    }

    /// Every split of a token into two others, in the order of the tokens. Tokens above a limit are
    /// left out: the work for their splits grows with the square of their length.
    func merges() throws(CheckpointError) -> [TokenizerModel.Merge] {
        var ids: [ArraySlice<UInt8>: Int] = [:]
        ids.reserveCapacity(tokens.count)
        for (rank, token) in tokens.enumerated() {
            guard ids.updateValue(specials.count + rank, forKey: token[...]) == nil else {
                throw .metadata(
                    file: Self.name, key: "vocab", expected: "tokens that differ",
                    found: "the bytes of the rank \(rank) twice")
            }
        }
        var merges: [TokenizerModel.Merge] = []
        for (rank, token) in tokens.enumerated() where token.count <= Limits.mergedTokenByteCount {
            for middle in token.indices.dropFirst() {
                guard let left = ids[token[..<middle]], let right = ids[token[middle...]] else {
                    continue
                }
                merges.append(
                    TokenizerModel.Merge(left: left, right: right, result: specials.count + rank))
            }
        }
        return merges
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
    /// Reads `tekken.json`.
    init(tekken file: TekkenFile, _ metadata: Metadata) throws(CheckpointError) {
        guard let pattern = PatternDialect.translated(file.pattern) else {
            throw .unsupported(
                file: TekkenFile.name, what: "regular expression",
                found: String(file.pattern.prefix(80)), supported: ["those that PCRE2 knows"])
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
