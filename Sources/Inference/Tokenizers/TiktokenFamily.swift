import Checkpoints
import JSON
import Primitives

/// A family of models with a tiktoken vocabulary. That format has neither a pre-tokenizer pattern
/// nor special tokens: each family defines them in its Python tokenizer class.
enum TiktokenFamily {
    /// The tokenizer of Kimi K2 and Moonlight, whose vocabulary is `tiktoken.model`.
    case kimi
    /// Meta's original Llama 3 tokenizer, whose vocabulary is `tokenizer.model`.
    case llama3
    /// The tokenizer of the first GLM-4 models, whose vocabulary is `tokenizer.model`.
    case glm4
    /// The tokenizer of the first Qwen models, whose vocabulary is `qwen.tiktoken`.
    case qwen

    private static let llama3TokenCount = 128_000
    /// The number of IDs after a tiktoken vocabulary that special tokens may have. Some versions of
    /// Kimi's tokenizer have two more than the usual 256.
    private static let specialLimit = 258

    /// Identifies the family of a tiktoken vocabulary. Throws if it is unknown, because a guessed
    /// pattern would give the model other tokens than it was trained on.
    ///
    /// - Parameter tokenCount: the size of the vocabulary, or nil if it has not been read.
    init(of checkpoint: Checkpoint, file: String, tokenCount: Int?) throws(CheckpointError) {
        let configuration = try checkpoint.json(named: AddedTokens.configurationName)
        let className = configuration?["tokenizer_class"]?.string
        let added = configuration?["added_tokens_decoder"]?.object?.values ?? []
        let isLlama3 =
            tokenCount == Self.llama3TokenCount
            || added.contains { $0["content"]?.string == "<|eot_id|>" }
        switch (className, file) {
        case ("TikTokenTokenizer", _), (nil, "tiktoken.model"): self = .kimi
        case ("ChatGLM4Tokenizer", _): self = .glm4
        case ("QWenTokenizer", _), (nil, "qwen.tiktoken"): self = .qwen
        case (_, SentencePieceFile.name) where isLlama3: self = .llama3
        default:
            throw .unsupported(
                file: file, what: "tokenizer_class of a tiktoken vocabulary",
                found: className ?? "none",
                supported: [
                    "TikTokenTokenizer (Kimi)", "ChatGLM4Tokenizer", "QWenTokenizer",
                    "Llama 3's tokenizer.model. For other models, add their tokenizer.json or use "
                        + "a GGUF version",
                ])
        }
    }

    /// The regular expression that splits text into words for a tiktoken vocabulary, in PCRE2
    /// syntax.
    var pattern: String {
        let contraction = "(?i:'s|'t|'re|'ve|'m|'ll|'d)"
        let lead = #"[^\r\n\p{L}\p{N}]?"#
        let words: [String]
        if self == .kimi {
            let upper = #"(?:(?!\p{sc:Han})[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}])"#
            let lower = #"(?:(?!\p{sc:Han})[\p{Ll}\p{Lm}\p{Lo}\p{M}])"#
            words = [
                #"\p{sc:Han}+"#, "\(lead)\(upper)*\(lower)+\(contraction)?",
                "\(lead)\(upper)+\(lower)*\(contraction)?",
            ]
        } else {
            words = [contraction, lead + #"\p{L}+"#]
        }
        // PCRE2's `\s` also matches U+180E, unlike tiktoken's.
        let space = PatternDialect.space
        let rest = [
            self == .qwen ? #"\p{N}"# : #"\p{N}{1,3}"#, #" ?[^\#(space)\p{L}\p{N}]+[\r\n]*"#,
            #"[\#(space)]*[\r\n]+"#, "[\(space)]+(?![^\(space)])", "[\(space)]+",
        ]
        return (words + rest).joined(separator: "|")
    }

    var normalizations: [Normalization] { self == .qwen ? [.composed] : [] }

    /// The special tokens that a tiktoken family puts before a prompt.
    var prefix: [String] {
        switch self {
        case .kimi, .qwen: []
        case .llama3: ["<|begin_of_text|>"]
        case .glm4: ["[gMASK]", "<sop>"]
        }
    }

    /// The special tokens that a tiktoken family defines in code, in ID order from `firstID`.
    private func builtInSpecials(from firstID: Int) -> [String] {
        switch self {
        case .kimi: (firstID..<firstID + 256).map { "<|reserved_token_\($0)|>" }
        case .glm4: []
        case .qwen:
            ["<|endoftext|>", "<|im_start|>", "<|im_end|>"] + (0..<205).map { "<|extra_\($0)|>" }
        case .llama3:
            ([
                "begin_of_text", "end_of_text", "reserved_special_token_0",
                "reserved_special_token_1", "finetune_right_pad_id", "step_id", "start_header_id",
                "end_header_id", "eom_id", "eot_id", "python_tag", "image",
            ] + (2..<246).map { "reserved_special_token_\($0)" }).map { "<|\($0)|>" }
        }
    }

    /// The special tokens that follow a tiktoken vocabulary, in ID order: the added tokens of the
    /// checkpoint's files, and the family's own in the remaining IDs that the model has.
    func specials(after file: TiktokenFile, _ checkpoint: Checkpoint) throws(CheckpointError)
        -> [String]
    {
        guard self != .kimi || checkpoint.file(named: AddedTokens.configurationName) != nil else {
            throw .missingFile(name: AddedTokens.configurationName, wantedBy: file.name)
        }
        let first = file.tokens.count
        let size = try checkpoint.metadata.integer(checkpoint.architecture + ".vocab_size")
        var specials = Array(builtInSpecials(from: first).prefix(max(0, (size ?? .max) - first)))
        for token in try AddedTokens(checkpoint).tokens {
            if file.tokens.indices.contains(token.id),
                file.tokens[token.id].elementsEqual(token.text.utf8)
            {
                continue
            }
            guard (first..<first + Self.specialLimit).contains(token.id) else {
                throw .damaged(
                    file: file.name, line: nil,
                    expected: "a vocabulary that ends just before the added token "
                        + "'\(token.text.prefix(80))', whose ID is \(token.id)",
                    found: "\(first) tokens")
            }
            while first + specials.count <= token.id {
                specials.append("<|reserved_token_\(first + specials.count)|>")
            }
            specials[token.id - first] = token.text
        }
        return specials
    }
}
