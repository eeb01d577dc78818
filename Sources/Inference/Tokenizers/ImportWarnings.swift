public import Checkpoints
import JSON
import Primitives

/// Compares a loaded tokenizer with its model's files, to tell the user which of their chat
/// templates and settings have no effect.
extension TokenizerModel {
    private static let templateKey = "tokenizer.chat_template"

    /// One message for each template or tokenizer setting in a checkpoint that the tokenizer loaded
    /// from it omits or overrides. Each message says what applies instead. Further messages name
    /// what the checkpoint has beyond the model.
    public func importWarnings(from checkpoint: Checkpoint) throws(CheckpointError) -> [String] {
        try templateWarnings(checkpoint.metadata) + textWarnings(checkpoint)
            + addedTokenWarnings(checkpoint) + idWarnings(checkpoint.metadata)
            + encodingWarnings(checkpoint) + Self.extraWarnings(checkpoint)
    }

    private static func extraWarnings(_ checkpoint: Checkpoint) -> [String] {
        let start = GGUFTokenizer.key("")
        let keys = checkpoint.metadata.keys.filter {
            $0.hasPrefix(start) && !knownKeys.contains(String($0.dropFirst(start.count)))
                && checkpoint.metadata[$0] != .bool(false)
        }
        let tensors = checkpoint.tensors.filter(\.isForeign).map(\.name)
        return [
            (keys, "key", "the tokenizer has no such setting"),
            (checkpoint.unknownFields, "config.json field", "not a setting of this architecture"),
            (checkpoint.unsupportedSettings, "generation setting", "unsupported, or not valid"),
            (tensors, "tensor", "not a part of this architecture"),
        ].filter { !$0.0.isEmpty }.map { "ignoring the \(some($0, $1)): \($2)" }
    }

    /// The GGUF tokenizer keys that are read, or that only name tokens. Without NFC, a text with
    /// combining marks merely takes more tokens.
    private static let knownKeys = NamePatterns(
        "model pre tokens token_type token_type_count scores merges precompiled_charsmap",
        "*_token_id *_token_ids add_* remove_extra_whitespaces normalizer.lowercase",
        "normalizer.strip_accents normalizer.nfc suppress_tokens")

    /// What chats use, as the end of a sentence.
    public var chatFormat: String {
        guard chatTemplate == nil else { return "the default template" }
        guard let source = effectiveTemplate else { return "plain text without roles" }
        return source == FamilyTemplates.refusal
            ? "no template, and are refused" : "a built-in template for the model's family"
    }

    private func templateWarnings(_ metadata: Metadata) throws(CheckpointError) -> [String] {
        func excess(_ text: String?) -> String? {
            guard let count = text?.utf8.count, count > Limits.chatTemplateByteCount else {
                return nil
            }
            return "it has \(count) bytes, and the limit is \(Limits.chatTemplateByteCount)"
        }
        let instead = chatFormat
        var warnings: [String] = []
        if let excess = excess(try metadata.string(Self.templateKey)) {
            warnings.append("skipping the model's chat template: \(excess); chats use \(instead)")
        }
        if chatTemplate?.isEmpty == true {
            warnings.append("the model's chat template is empty, so only raw prompts work")
        }
        let start = Self.templateKey + "."
        for key in metadata.keys where key.hasPrefix(start) {
            let name = key.dropFirst(start.count)
            let reason: String
            if name != "tool_use" {
                reason = "only 'default' and 'tool_use' are supported"
            } else if toolTemplate == nil {
                reason = excess(try metadata.string(key)) ?? "it needs a default template beside it"
            } else {
                continue
            }
            warnings.append(
                "skipping the chat template '\(name.prefix(80))': \(reason); chats use \(instead)")
        }
        return warnings
    }

    private func textWarnings(_ checkpoint: Checkpoint) throws(CheckpointError) -> [String] {
        let lost = try wantedTexts(checkpoint).filter { !knownTexts.contains($0) }
        guard !lost.isEmpty else { return [] }
        return [
            "skipping the chat template's \(Self.some(lost.map(\.name), "variable")): the limit is "
                + "\(Limits.templateTextCount) variables of \(Limits.tokenByteCount) bytes each"
        ]
    }

    private func addedTokenWarnings(_ checkpoint: Checkpoint) throws(CheckpointError) -> [String] {
        let file = AddedTokens.configurationName
        guard let added = try checkpoint.json(named: file)?["added_tokens_decoder"]?.object else {
            return []
        }
        let lost = zip(added.keys, added.values).compactMap { key, value -> String? in
            guard let text = value["content"]?.string, !text.isEmpty else { return nil }
            let isKept = Int(key).map { id in
                tokens.indices.contains(id) && tokens[id].elementsEqual(text.utf8)
            }
            return isKept == true ? nil : text
        }
        guard !lost.isEmpty else { return [] }
        return [
            "skipping the added \(Self.some(lost, "token")) in \(file): an added token's ID must "
                + "match the vocabulary or directly follow it"
        ]
    }

    private func idWarnings(_ metadata: Metadata) throws(CheckpointError) -> [String] {
        var warnings: [String] = []
        for name in [
            "bos_token_id", "eos_token_id", "eos_token_ids", "eot_token_id", "eom_token_id",
        ] {
            // Files write an absent token as -1, which some store as an unsigned integer.
            let ids = try metadata.integers(GGUFTokenizer.key(name)) ?? []
            guard let id = ids.first(where: { $0 >= tokens.count && $0 != UInt32.max }) else {
                continue
            }
            warnings.append("skipping \(name) \(id): the vocabulary has \(tokens.count) tokens")
        }
        return warnings
    }

    private func encodingWarnings(_ checkpoint: Checkpoint) throws(CheckpointError) -> [String] {
        let metadata = checkpoint.metadata
        var warnings: [String] = []
        let sides = [("add_bos_token", prefixIDs, "before"), ("add_eos_token", suffixIDs, "after")]
        // WordPiece always adds its own two delimiters, which these settings don't describe.
        for (name, ids, side) in sides where kind != .wordPiece {
            guard let isWanted = try metadata.bool(GGUFTokenizer.key(name)), isWanted == ids.isEmpty
            else { continue }
            warnings.append(
                "ignoring \(name) = \(isWanted): the model's tokenizer adds "
                    + "\(isWanted ? "no" : "a") token \(side) a plain-text prompt")
        }
        if checkpoint.format == .gguf, kind == .bytePairs,
            [nil, .string("default")].contains(metadata[GGUFTokenizer.key("pre")])
        {
            warnings.append(
                "the file names no pre-tokenizer, so a generic one is used, which can degrade "
                    + "responses; use a newer GGUF conversion of the model")
        }
        return warnings
    }

    /// Names the first items of a list in a warning, as in `token 'a'` or `tokens 'a', 'b'`.
    private static func some(_ names: [String], _ noun: String) -> String {
        let shown = names.prefix(8).map { "'\($0.prefix(80))'" }
        return "\(noun)\(names.count == 1 ? "" : "s") \(shown.joined(separator: ", "))"
            + (names.count > shown.count ? " and \(names.count - shown.count) more" : "")
    }
}
