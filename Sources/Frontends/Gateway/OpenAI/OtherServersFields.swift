import JSON

/// Rejects fields of vLLM, SGLang, llama.cpp's server, LM Studio and Ollama that affect sampling or
/// the prompt but are not supported. Ignoring them would silently change the output.
enum OtherServersFields {
    /// Other servers' sampling parameters that this server does not support, each with the values
    /// that disable it. Those values are accepted, because many clients always send them.
    private static let samplers: [(name: String, off: [Double])] = [
        ("typical_p", [1]), ("typ_p", [1]), ("tfs_z", [1]), ("mirostat", [0]),
        ("dynatemp_range", [0]), ("dry_multiplier", [0]), ("xtc_probability", [0]),
        ("top_n_sigma", [-1, 0]), ("top_a", [0]), ("length_penalty", [1]),
    ]
    private static let others: [(name: String, advice: String)] = [
        ("min_tokens", "ask for a longer response in the prompt"),
        ("min_new_tokens", "ask for a longer response in the prompt"),
        ("ignore_eos", "ban the end-of-sequence tokens with 'logit_bias'"),
        ("use_beam_search", "request 'n' completions and choose one"),
        ("stop_token_ids", "pass strings in 'stop'"),
        ("stop_regex", "pass strings in 'stop'"),
        ("include_stop_str_in_output", "append the stop string in the client"),
        ("no_stop_trim", "append the stop string in the client"),
        ("allowed_token_ids", "constrain the output with 'response_format'"),
        ("bad_words", "ban their tokens with 'logit_bias'"),
        ("truncate_prompt_tokens", "shorten the prompt"),
        ("chat_template", "set it with bored serve --chat-template"),
        ("documents", "put them in a message"),
    ]

    static func refuse(in fields: RequestFields) throws(GatewayError) {
        for (name, off) in samplers {
            guard let value = fields[name]?.number, !off.contains(value) else { continue }
            throw .unsupported(
                fields.fullName(name), "use temperature, top_k, top_p and min_p instead")
        }
        for (name, advice) in others {
            guard let value = fields[name], !isOff(value) else { continue }
            throw .unsupported(fields.fullName(name), advice)
        }
    }

    private static func isOff(_ value: JSONValue) -> Bool {
        [.bool(false), .integer(0), .integer(-1), .string(""), .array([])].contains(value)
    }
}
