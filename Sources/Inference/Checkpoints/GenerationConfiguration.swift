import JSON

/// Accounts for a model's generation settings: each is used, harmless, or reported by name.
extension HuggingFaceConfiguration {
    /// The sampling parameters with their GGUF keys, and transformers' defaults, which it omits.
    fileprivate static let samplingFields: [(field: String, key: String, usual: Double?)] = [
        ("temperature", "temp", 1), ("top_k", "top_k", 50), ("top_p", "top_p", 1),
        ("min_p", "min_p", nil), ("repetition_penalty", "penalty_repeat", nil),
    ]

    private static let harmlessSettings = NamePatterns(
        // Provenance and choices of implementation.
        "_* *_version use_cache cache_* compile_config disable_compile low_memory output_*",
        "return_* *assistant* prompt_lookup_* max_matching_ngram_size *lookbehind",
        "prefill_chunk_size renormalize_logits remove_invalid_values trust_remote_code chat_format",
        // Read with the tokenizer.
        "bos_token_id eos_token_id pad_token_id decoder_start_token_id",
        // Requests decide these.
        "max_length max_new_tokens max_time max_window_size num_return_sequences",
        // Only for a beam search, which is reported.
        "length_penalty early_stopping num_beam_groups diversity_penalty")

    /// The settings that 1 disables. For all others, that is 0, false or an empty list.
    private static let factors = NamePatterns(
        "num_beams typical_p guidance_scale encoder_repetition_penalty")

    /// Reads `generation_config.json`. Throws if its list of suppressed tokens is malformed.
    mutating func readGeneration(_ file: JSONValue) throws(CheckpointError) {
        let fields = TrackedFields(file)
        let isSampled = fields["do_sample"]?.bool == true
        var malformed: [String] = []
        for (field, key, usual) in Self.samplingFields {
            if fields[field] ?? .null != .null, fields[field]?.number == nil {
                malformed.append(field)
            }
            guard let value = fields[field]?.number ?? (isSampled ? usual : nil) else { continue }
            metadata.add(.double(value), for: Checkpoint.samplingPrefix + key)
        }
        var suppressed: [JSONValue] = []
        if let list = fields["suppress_tokens"], list != .null {
            guard let ids = list.array, ids.allSatisfy({ $0.integer != nil }) else {
                throw .metadata(
                    file: "generation_config.json", key: "suppress_tokens",
                    expected: "a list of token IDs", found: list.kind)
            }
            suppressed = ids
        }
        // A forbidden sequence of one token is a suppressed token.
        let words = fields["bad_words_ids"]?.array?.map { $0.array ?? [] } ?? []
        suppressed += words.filter { $0.count == 1 }.joined()
        if !suppressed.isEmpty {
            let ids = suppressed.compactMap(\.integer).map { Int64($0) }
            metadata.add(.integers(ids), for: Checkpoint.suppressedTokensKey)
        }
        unsupportedSettings =
            malformed + (words.contains { $0.count > 1 } ? ["bad_words_ids"] : [])
            + fields.unread.filter { name in
                guard let value = file[name], !Self.harmlessSettings.contains(name) else {
                    return false
                }
                return ![.null, .bool(false), .array([])].contains(value)
                    && value.number != (Self.factors.contains(name) ? 1 : 0)
            }
    }
}

extension Checkpoint {
    fileprivate static let samplingPrefix = "general.sampling."
    package static let suppressedTokensKey = "tokenizer.ggml.suppress_tokens"

    /// The generation settings in a model's files that would change responses, and are not applied.
    public var unsupportedSettings: [String] {
        let used = HuggingFaceConfiguration.samplingFields.map { Self.samplingPrefix + $0.key }
        // A top_k of -1 disables it, as 0 does.
        let outOfRange = HuggingFaceConfiguration.samplingFields.filter { field, key, _ in
            guard let value = try? metadata.double(Self.samplingPrefix + key) else { return false }
            return value < (key == "top_k" ? -1 : 0) || field.hasSuffix("_p") && value > 1
        }
        return unsupportedFields + outOfRange.map(\.field)
            + metadata.keys.filter { key in
                key.hasPrefix(Self.samplingPrefix) && !used.contains(key)
                    && ![.integer(0), .double(0)].contains(metadata[key])
            }
    }
}
