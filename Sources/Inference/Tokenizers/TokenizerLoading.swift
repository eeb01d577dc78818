public import Checkpoints
import JSON
import Primitives

extension TokenizerModel {
    /// Loads a model's tokenizer from GGUF metadata or from a Hugging Face directory. Throws if the
    /// tokenizer is missing, invalid or unsupported.
    public init(_ checkpoint: Checkpoint) throws(CheckpointError) {
        switch checkpoint.format {
        case .gguf: self = try GGUFTokenizer(checkpoint.metadata).model()
        case .safetensors:
            try self.init(huggingFace: checkpoint)
            if kind != .wordPiece { try addNamedEnds(checkpoint) }
            try setSentenceRules(checkpoint)
        }
        try setChat(checkpoint)
        try finish(file: checkpoint.metadata.file)
    }

    /// The final step in loading a tokenizer from any format: adds well-known end-of-turn tokens to
    /// the EOS IDs, and throws if the tokenizer is inconsistent.
    mutating func finish(file: String) throws(CheckpointError) {
        if kind != .wordPiece { addEndsOfTurns() }
        do throws(TokenizerError) {
            try check()
        } catch {
            throw .metadata(
                file: file, key: "tokenizer", expected: "a consistent tokenizer",
                found: "\(error)")
        }
    }

    /// Adds to the EOS IDs the end-of-text, end-of-turn and end-of-message tokens that a model's
    /// tokenizer configuration files name. The model's own configuration often has only the EOS ID
    /// from pretraining.
    private mutating func addNamedEnds(_ checkpoint: Checkpoint) throws(CheckpointError) {
        for name in [AddedTokens.configurationName, AddedTokens.specialName] {
            let file = try checkpoint.json(named: name)
            for object in [file, file?["extra_special_tokens"]] {
                for key in ["eos_token", "eot_token", "eom_token"] {
                    guard let text = object?[key].flatMap(AddedTokens.text),
                        let id = specialID(text) ?? tokens.firstIndex(of: Array(text.utf8)),
                        !text.isEmpty, !eosIDs.contains(id), eosIDs.count < 64
                    else { continue }
                    eosIDs.append(id)
                }
            }
        }
    }

    /// Adds control tokens with conventional end-of-turn names, such as `<|im_end|>`, to the EOS
    /// IDs, since model files often list only the end-of-text token.
    private mutating func addEndsOfTurns() {
        let names = Set(SpecialNames.ends.map { Array($0.utf8) })
        for id in tokens.indices where types[id] == .control && names.contains(tokens[id]) {
            if !eosIDs.contains(id), eosIDs.count < 64 { eosIDs.append(id) }
        }
        // In this format, `<|end|>` only separates the reasoning from the final message.
        if specialID("<|return|>") != nil, specialID("<|call|>") != nil,
            let endOfMessage = specialID("<|end|>")
        {
            eosIDs.removeAll { $0 == endOfMessage }
        }
    }
}

extension TokenizerModel {
    /// A regular expression character class for the CJK ideographs that BERT treats as separate
    /// words. It is equivalent to `UnicodeText.isIdeograph`.
    static let ideographs =
        #"[\x{4E00}-\x{9FFF}\x{3400}-\x{4DBF}\x{20000}-\x{2A6DF}\x{2A700}-\x{2B73F}"#
        + #"\x{2B740}-\x{2B81F}\x{2B920}-\x{2CEAF}\x{F900}-\x{FAFF}\x{2F800}-\x{2FA1F}]"#

    /// Sets a byte-level BPE vocabulary from token texts in GPT-2's printable characters,
    /// converting them back to raw bytes.
    mutating func setTokens(fromUnicode texts: [String]) {
        let byteToUnicode = ByteToUnicode()
        tokens = texts.indices.map { id in
            if isSpecial(id) { return Array(texts[id].utf8) }
            return byteToUnicode.decode(texts[id]) ?? Array(texts[id].utf8)
        }
        traits = Array(repeating: [], count: tokens.count)
    }

    /// Sets the tokenizer's BPE merges from lines of the form "left right".
    mutating func setMerges(_ lines: [String], of texts: [String], file: String)
        throws(CheckpointError)
    {
        var pairs: [MergePair] = []
        pairs.reserveCapacity(lines.count)
        for (index, line) in lines.enumerated() {
            guard let pair = MergePair(line: line) else {
                throw .metadata(
                    file: file, key: "merges", expected: "two tokens separated by a space",
                    found: "'\(line.prefix(80))' at index \(index)")
            }
            pairs.append(pair)
        }
        setMerges(pairs, of: texts)
    }

    /// Sets the tokenizer's BPE merges, skipping any whose parts or result are not tokens, since
    /// they can never apply.
    mutating func setMerges(_ pairs: [MergePair], of texts: [String]) {
        var ids: [[UInt8]: Int] = [:]
        ids.reserveCapacity(texts.count)
        for (id, text) in texts.enumerated() where ids[Array(text.utf8)] == nil {
            ids[Array(text.utf8)] = id
        }
        merges.reserveCapacity(pairs.count)
        for pair in pairs {
            guard let left = ids[pair.left], let right = ids[pair.right],
                let result = ids[pair.left + pair.right]
            else { continue }
            merges.append(Merge(left: left, right: right, result: result))
        }
    }
}

/// A BPE merge as tokenizer files write it: the texts of two tokens that merge into one.
struct MergePair {
    let left: [UInt8]
    let right: [UInt8]

    /// Creates a BPE merge from the texts of its two tokens. Returns nil if either is empty.
    init?(_ left: some Sequence<UInt8>, _ right: some Sequence<UInt8>) {
        (self.left, self.right) = (Array(left), Array(right))
        if self.left.isEmpty || self.right.isEmpty { return nil }
    }

    /// Parses a BPE merge written as "left right". The left token may itself start with a space.
    init?(line: String) {
        let bytes = line.utf8
        guard let space = bytes.dropFirst().firstIndex(of: UInt8(ascii: " ")) else { return nil }
        self.init(bytes[..<space], bytes[space...].dropFirst())
    }
}

// MARK: chats

extension TokenizerModel {
    /// Reads a checkpoint's chat template for tool use, and the special token strings that chat
    /// templates refer to, such as `bos_token`. Templates over the size limit are dropped, which
    /// `importWarnings` reports.
    mutating func setChat(_ checkpoint: Checkpoint) throws(CheckpointError) {
        func usable(_ text: String?) -> String? {
            text.flatMap { $0.utf8.count > Limits.chatTemplateByteCount ? nil : $0 }
        }
        chatTemplate = usable(chatTemplate)
        guard chatTemplate != nil else { return }
        toolTemplate = usable(
            try checkpoint.metadata.string("tokenizer.chat_template.tool_use"))
        guard checkpoint.format == .safetensors else { return }
        let texts = try wantedTexts(checkpoint).filter(\.isShort)
        let usual = textsOfIDs.filter { isInTemplates($0.name) }
        guard texts != usual, texts.count <= Limits.templateTextCount else { return }
        templateTexts = texts
    }

    /// The named strings, such as `bos_token`, that a model's chat templates mention and its files
    /// define, sorted by name and before any limit applies.
    func wantedTexts(_ checkpoint: Checkpoint) throws(CheckpointError) -> [TemplateText] {
        let files = [
            try checkpoint.json(named: "tokenizer_config.json"),
            try checkpoint.json(named: "special_tokens_map.json"),
        ].compactMap { $0?.object }
        let said = files.reduce(into: []) { $0 += Self.texts(in: $1) }
        // The first file wins, even if it says that the token is absent.
        var texts: [TemplateText] = []
        for (name, text) in said + textsOfIDs.map({ ($0.name, $0.text) }) where isInTemplates(name)
        {
            guard !texts.contains(where: { $0.name == name }) else { continue }
            texts.append(TemplateText(name: name, text: text ?? ""))
        }
        return texts.filter { !$0.text.isEmpty }.sorted { $0.stands(before: $1) }
    }

    private func isInTemplates(_ name: String) -> Bool {
        [chatTemplate, toolTemplate].contains { $0?.contains(name) ?? false }
    }

    /// Reads `bos_token` and similar keys from a tokenizer configuration file. Each value is a
    /// string, an object with a string, or null.
    private static func texts(in file: JSONObject) -> [(name: String, text: String?)] {
        var texts: [(name: String, text: String?)] = []
        for (name, value) in zip(file.keys, file.values) {
            if name == "extra_special_tokens", let object = value.object {
                texts += Self.texts(in: object)
            } else if name.hasSuffix("_token"), value == .null {
                texts.append((name, nil))
            } else if name.hasSuffix("_token"), let text = AddedTokens.text(of: value) {
                texts.append((name, text))
            }
        }
        return texts
    }
}

// MARK: well-known names

/// The conventional names of special tokens, whose roles tokenizer files often leave unstated.
enum SpecialNames {
    /// The names of tokens that always end a turn or a text, even if the tokenizer's files don't
    /// list them as EOS.
    static let ends = [
        "<|eot_id|>", "<|eot|>", "<|im_end|>", "<|ifm|im_end|>", "[e~[", "<|end|>", "<|return|>",
        "<|call|>", "<|flush|>", "<|calls|>",
        "<end_of_turn>", "<|endoftext|>", "<|eom_id|>", "<EOT>", "_<EOT>", "[EOT]", "[EOS]",
        "<|end_of_text|>", "<end_of_utterance>", "<eos>", "<turn|>", "<|tool_response>",
        "<｜end▁of▁sentence｜>", "</s>", "<|content_model_end_sampling|>",
    ]

    /// The conventional names of each fill-in-the-middle token, with the GGUF metadata keys that
    /// can specify it. `InfillTokens` relies on their order.
    static let fillings: [(keys: [String], names: [String])] = [
        (
            ["fim_pre_token_id", "prefix_token_id"],
            [
                "<|fim_prefix|>", "<fim-prefix>", "<fim_prefix>", "<｜fim▁begin｜>", "<PRE>",
                "▁<PRE>",
                "<|code_prefix|>", "<|prefix|>",
            ]
        ),
        (
            ["fim_suf_token_id", "suffix_token_id"],
            [
                "<|fim_suffix|>", "<fim-suffix>", "<fim_suffix>", "<｜fim▁hole｜>", "<SUF>", "▁<SUF>",
                "<|code_suffix|>", "<|suffix|>",
            ]
        ),
        (
            ["fim_mid_token_id", "middle_token_id"],
            [
                "<|fim_middle|>", "<fim-middle>", "<fim_middle>", "<｜fim▁end｜>", "<MID>", "▁<MID>",
                "<|code_middle|>", "<|middle|>",
            ]
        ),
        (["fim_pad_token_id"], ["<|fim_pad|>", "<fim-pad>", "<fim_pad>", "<PAD>", "[PAD]"]),
        (
            ["fim_rep_token_id"],
            ["<|fim_repo|>", "<|repo_name|>", "<fim-repo>", "<REPO>", "<reponame>"]
        ),
        (["fim_sep_token_id"], ["<|file_sep|>"]),
    ]

    /// The GGUF metadata keys of the fill-in-the-middle tokens that also end generation.
    static let endingFillings = ["fim_pad_token_id", "fim_rep_token_id", "fim_sep_token_id"]

    /// Tokens that structure a response by delimiting reasoning, tool calls, tool names and
    /// arguments. They stay in the output even if they are control tokens, because the response
    /// can't be parsed without them. A group applies if the vocabulary has its first token.
    private static let markGroups = [
        ["<think>", "</think>"],
        // gpt-oss
        ["<|channel|>", "<|message|>", "<|start|>", "<|constrain|>", "<|end|>"],
        // Muse
        ["<|eom|>", "<|start|>", "<|message|>"],
        // Inkling
        [
            "<|message_model|>", "<|content_thinking|>", "<|content_text|>",
            "<|content_invoke_tool_json|>", "<|end_message|>",
        ],
        // Gemma 4
        ["<|channel>", "<channel|>", "<|tool_call>", "<tool_call|>", "<|\"|>"],
        // Kimi
        [
            "<|tool_call_begin|>", "<|tool_call_argument_begin|>", "<|tool_call_end|>",
            "<|tool_calls_section_begin|>", "<|tool_calls_section_end|>",
        ],
        // DeepSeek
        [
            "<｜tool▁call▁begin｜>", "<｜tool▁sep｜>", "<｜tool▁call▁end｜>", "<｜tool▁calls▁begin｜>",
            "<｜tool▁calls▁end｜>", "｜DSML｜",
        ],
        // Mistral
        ["[TOOL_CALLS]", "[CALL_ID]", "[ARGS]"],
        ["[THINK]", "[/THINK]"],
        // Granite 3 and Phi-4 mini
        ["<|tool_call|>", "<|/tool_call|>"],
        // LFM2
        ["<|tool_call_start|>", "<|tool_call_end|>"],
        ["<mm:think>", "</mm:think>"],
        ["<minimax:tool_call>", "</minimax:tool_call>"],
        ["<tool_call>", "</tool_call>", "<arg_key>", "</arg_key>", "<arg_value>", "</arg_value>"],
        // Hunyuan
        [
            "tool_calls", "tool_call", "tool_sep", "arg_key", "arg_value", "think",
        ].flatMap { ["<\($0):opensource>", "</\($0):opensource>"] },
    ]

    static func marks(of texts: some Sequence<String>) -> [String] {
        let firsts = Set(markGroups.map { $0[0] })
        let known = Set(texts.lazy.filter(firsts.contains))
        return markGroups.filter { known.contains($0[0]) }.flatMap { $0 }
    }

    static let all = Set(ends + fillings.flatMap(\.names))
}

/// GPT-2's `bytes_to_unicode` (Radford et al. 2019), which maps each byte to a printable character.
/// Files write byte-level vocabularies in these characters.
struct ByteToUnicode {
    private var bytes: [UInt32: UInt8] = [:]
    /// For each byte value, the UTF-8 encoding of the printable character that stands for it in
    /// GPT-2's byte-level BPE.
    private var characters: [[UInt8]] = []

    init() {
        var next: UInt32 = 256
        for byte in UInt8.min...UInt8.max {
            let isPrintable =
                switch byte {
                case 0x21...0x7E, 0xA1...0xAC, 0xAE...0xFF: true
                default: false
                }
            let code = isPrintable ? UInt32(byte) : next
            if !isPrintable { next += 1 }
            bytes[code] = byte
            characters.append(
                code < 0x80
                    ? [UInt8(code)] : [UInt8(0xC0 | code >> 6), UInt8(0x80 | code & 0x3F)])
        }
    }

    /// Maps raw bytes to the printable characters that stand for them in GPT-2's byte-level BPE, in
    /// UTF-8.
    func encode(_ word: ArraySlice<UInt8>) -> [UInt8] { word.flatMap { characters[Int($0)] } }

    /// Maps the printable characters of GPT-2's byte-level BPE back to raw bytes. Returns nil if
    /// any character stands for no byte.
    func decode(_ text: String) -> [UInt8]? {
        var decoded: [UInt8] = []
        for scalar in text.unicodeScalars {
            guard let byte = bytes[scalar.value] else { return nil }
            decoded.append(byte)
        }
        return decoded
    }
}
